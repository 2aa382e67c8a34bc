//! The part of the scenario language that simulated and real clusters share: words, durations, selections of members,
//! and the faults of links.
//!
//! `scenarios` adds settings, checks and the faults of simulated machines. `jepsen-like` adds the faults of real
//! processes. This package depends on neither the store nor the simulator.

mod cursor;
mod error;
mod harm;
mod lines;
mod link_fault;
mod named;
mod scope;
mod selection;
mod span;

pub use self::cursor::Cursor;
pub use self::error::{ParseError, ParseErrors, Parsed, suggestion};
pub use self::harm::Harm;
pub use self::lines::lines;
pub use self::link_fault::{Degradation, LinkFault, LinkFaultKind};
pub use self::scope::{MEMBERS_MAX, Scope, selection_words};
pub use self::selection::{Amount, LinkEnd, Pool, Split, Who};
pub use self::span::Span;
