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

mod cursor;
mod error;
mod parse;
mod print;
mod selection;
mod settings;
mod sizes;
mod speeds;

pub use self::cursor::Cursor;
pub(crate) use self::error::suggestion;
pub use self::error::{ParseError, ParseErrors};
pub(crate) use self::parse::{Parsed, Parser};
pub use self::parse::{RESERVED, parse};
pub use self::print::with_seed;
pub use self::selection::selection_words;
pub(crate) use self::settings::AUTO_COMPACTION_MIN;
pub use self::settings::setting_words;
pub(crate) use self::speeds::bandwidth;

#[cfg(test)]
mod tests;
