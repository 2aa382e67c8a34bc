//! Defines the mistakes of an operator that end a run.

use scenario_language::named;

named! {
    /// An action that breaks Raft's assumptions, so that the history checkers no longer apply.
    pub enum Mistake {
        /// A member is forced to continue alone while the other members live.
        ForceNewCluster = "force-new-cluster",
        /// A snapshot is restored on one member after the other while the remaining members serve.
        RollingRestore = "rolling-restore",
        /// A follower or the leader gets an earlier copy of its disk.
        RollBackDisk = "roll-back-disk",
        /// The only founder of a grown cluster starts with an empty disk and its first flags.
        FoundAgain = "found-again",
        /// A follower loses its database or its log, or gets that of the leader.
        MixUpFiles = "mix-up-files",
        /// A founder with data restarts with the flags of another cluster.
        WrongFlags = "wrong-flags",
        /// A value in a follower's database is changed, and its checksums stay valid.
        EditDatabase = "edit-database",
    }
}

impl Mistake {
    /// The name under which reports count the runs that made this mistake.
    pub(crate) fn description(self) -> String {
        format!("an operator made the mistake {}", self.name())
    }
}
