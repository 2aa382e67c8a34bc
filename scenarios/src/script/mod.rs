//! Parses and prints the scenario language, which has one setting or step per line.
//!
//! `docs/reference/scenario-language.md` describes the whole language. An example:
//!
//! ```text
//! # The first comment describes the scenario.
//! members 3
//! snapshot-count 200
//! workload writes
//! duration 10s
//!
//! at 2s      remember leader as old
//! at 2s..3s  kill old                   # the seed chooses the time
//! at 6s      restart old
//! at 7s      check serves within 5s
//!
//! check crashes >= 1
//! ```
//!
//! This module handles only the syntax; the `run` module executes the steps.

mod parse;
mod print;
mod settings;
mod sizes;
mod speeds;

pub use scenario_language::{Cursor, ParseError, ParseErrors, selection_words};
pub(crate) use scenario_language::{Parsed, suggestion};

pub use self::parse::{RESERVED, parse};
pub use self::print::with_seed;
pub(crate) use self::settings::AUTO_COMPACTION_MIN;
pub use self::settings::setting_words;

#[cfg(test)]
mod tests;
