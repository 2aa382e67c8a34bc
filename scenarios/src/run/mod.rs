//! Runs a plan with one seed: starts a cluster, injects faults, heals them, and checks the recovery.
//!
//! In the safety phase, faults are injected and only wrong responses count. Then a random quorum of members (the core)
//! is healed and must serve, while the other members stay unreachable. Finally everything is healed, and the cluster
//! must serve, converge and complete its watches. Each check has a deadline in simulated time. If members disagree or
//! break a Raft invariant, or a response or watch goes back in time, the run ends two seconds later. A run produces a
//! history, and [`judge`] gives the verdict.
//!
//! The `campaign` module combines runs and builds their reports.

mod accidents;
mod actors;
mod background;
mod checks;
mod cluster;
mod faults;
mod inspection;
mod model_log;
mod operator;
mod phases;
mod rare_states;
mod schedule;
mod script_time;
mod selection;
mod shared;
mod step_counts;
mod steps;
#[cfg(test)]
mod test_records;
mod triggers;

pub(crate) use self::actors::callers::Callers;
pub use self::checks::judge::{Judged, doubts, judge, options as checker_options};
pub(crate) use self::checks::properties::rule_of;
pub use self::cluster::members::Members;
pub use self::faults::fault_log::{FaultRecord, Outage, Place};
pub use self::faults::fault_sites::{Calls, sites};
pub use self::inspection::{Inspection, Member, inspect};
pub use self::phases::{Branch, Options, Ran, Run, simulate};
pub use self::rare_states::{RARE_STATES, Reached};
pub use self::step_counts::{Spared, Struck};
pub use self::steps::Steps;
pub(crate) use checks::findings::DETAILS;
