//! Runs a plan with one seed: starts a cluster, injects faults, heals them, and checks the recovery.
//!
//! In the safety phase, faults are injected and only wrong responses count. Then a random quorum of members (the core)
//! is healed and must serve, while the other members stay unreachable. Finally everything is healed, and the cluster
//! must serve, converge and complete its watches. Each check has a deadline in simulated time. If members disagree or
//! break a Raft invariant, or a response or watch goes back in time, the run ends two seconds later. A run produces a
//! history, and [`judge`] gives the verdict.
//!
//! The `campaign` module combines runs and builds their reports.

mod allowed_stops;
mod attribution;
mod clock_offsets;
mod cluster_config;
mod data_corruption;
mod discovery;
mod disk_call_faults;
mod disks;
mod fault_log;
mod fault_sites;
mod final_membership;
mod findings;
mod healing;
mod healthy_cluster;
mod idle_limits;
mod inspection;
mod judge;
mod link_faults;
mod links;
mod liveness;
mod machine_faults;
mod maintenance;
mod member_events;
mod members;
mod membership_changes;
mod membership_steps;
mod misdirected_writes;
mod monitor;
mod panic_verdict;
mod partitions;
mod phases;
mod power_loss_in_write;
mod processes;
mod quorum;
mod quorum_recovery;
mod rare_states;
mod recoverable;
mod reload;
mod resource_growth;
mod roster;
mod rules;
mod schedule;
mod script_time;
mod selection;
mod serving_check;
mod shared;
mod step_counts;
mod steps;

pub use self::fault_log::{FaultRecord, Outage, Place};
pub use self::fault_sites::{Calls, sites};
pub use self::inspection::{Inspection, Member, inspect};
pub use self::judge::{Judged, doubts, judge, options as checker_options};
pub use self::members::Members;
pub use self::phases::{Options, Ran, Run, simulate};
pub use self::rare_states::{RARE_STATES, Reached};
pub(crate) use self::rules::rule_of;
pub use self::step_counts::{Spared, Struck};
pub use self::steps::Steps;
