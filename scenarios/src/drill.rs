//! Defines the drills that end a run.

use scenario_language::named;

named! {
    /// A task for the healed cluster. No other fault is active, so the outcome and its time are predictable.
    pub enum Drill {
        /// The leader is killed.
        Failover = "failover",
        /// The leader hands over to a follower.
        Transfer = "transfer",
        /// A member is cut off from the others.
        Isolation = "isolation",
        /// Many clients read and write at once.
        Crowd = "crowd",
        /// A learner that never starts is added, changed and removed.
        Learner = "learner",
        /// A downgrade is enabled and cancelled.
        Downgrade = "downgrade",
    }
}

impl Drill {
    /// The name under which reports count the runs with this drill.
    pub(crate) fn description(self) -> String {
        format!("the cluster did the drill {}", self.name())
    }
}
