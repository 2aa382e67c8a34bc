//! Defines the events inside members that a script can wait for.

use scenario_language::named;

named! {
    pub enum Trigger {
        /// A member has read its disk after a start.
        Start = "start",
        Candidacy = "candidacy",
        /// A member has stored its vote, and has not sent it yet.
        Vote = "vote",
        Election = "election",
        /// A member has appended entries, which are not durable yet.
        Append = "append",
        Commit = "commit",
        /// A member begins to delete entries that conflict with the leader's log.
        Truncation = "truncation",
        /// A member has appended a membership with two sets of voters.
        JointConsensus = "joint-consensus",
        Snapshot = "snapshot",
        Installation = "installation",
        Purge = "purge",
        /// A leader begins to confirm reads.
        ReadRound = "read-round",
        /// A member begins to read past events for a lagging watcher.
        HistoryRead = "history-read",
        Compaction = "compaction",
        /// A member has applied the revocation or expiry of a lease.
        LeaseEnd = "lease-end",
    }
}
