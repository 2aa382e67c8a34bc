//! Runs simulated clusters under faults, and implements the `cargo sim` command.
//!
//! A [`plan`] describes a cluster, a workload and a schedule of [steps](step), such as faults. It is parsed from a
//! script (`scripts/*.txt`; see [`script`]) or drawn from a seed (see [`swarm`]).
//!
//! The members come from `store/`, and the checkers in `jepsen-like` decide whether a history is correct.

mod actor;
pub mod campaign;
pub mod cli;
mod disk_calls;
mod drill;
pub mod explore;
pub mod library;
pub mod minimum;
mod mistake;
pub mod panics;
pub mod plan;
pub mod run;
pub mod script;
pub mod shrink;
pub mod sizes;
pub mod speeds;
pub mod step;
pub mod swarm;
mod tour;
mod turning_point;
pub mod workload;

pub use jepsen_like::dice;
pub use mutation as mutants;

#[deprecated(note = "use `minimum`")]
pub mod floor {
    pub use crate::minimum::*;
}
