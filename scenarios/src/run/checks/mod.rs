//! The checks of a run that need no history checker, and its verdict.

pub(super) mod accounts;
pub(super) mod alarms;
pub(super) mod allowed_stops;
pub(super) mod audit_logs;
pub(super) mod background_work;
pub(super) mod backups;
pub(super) mod change_site;
mod effective_membership;
pub(super) mod final_membership;
pub(super) mod findings;
pub(super) mod healthy_cluster;
pub(super) mod idle_limits;
pub(super) mod judge;
pub(super) mod liveness;
pub(super) mod monitor;
pub(super) mod needless_refusals;
pub(super) mod panic_verdict;
pub(super) mod prompt_removal;
pub(super) mod properties;
pub(super) mod quorum_recovery;
pub(super) mod recoverable;
pub(super) mod recovered_commits;
pub(super) mod rejoins;
pub(super) mod resource_growth;
pub(super) mod serving_check;
pub(super) mod settled_disk;
mod stored_changes;
