//! The guarantees that a violation can name. For each one, `tests/suite/checkers/guarantees.rs` corrupts a history and
//! expects the checker to report it.

/// The name of a guarantee, and the rule that a correct store follows.
pub type Guarantee = (&'static str, &'static str);

/// The name of each checker, with the guarantees that it checks.
pub const GUARANTEES: &[(&str, &[Guarantee])] = &[
    (
        "strict_serializability",
        &[
            (
                "WELL_FORMED",
                "Each client has one operation at a time, and each operation ends once.",
            ),
            ("UNIQUE", "Each revision has one writer."),
            ("PHANTOM", "Each revision comes from a request that a client sent."),
            ("DUPLICATE_APPLY", "A write takes effect at most once."),
            (
                "STALE_READ",
                "A linearizable read sees every write acknowledged before the read began.",
            ),
            (
                "REAL_TIME",
                "A write gets a higher revision than every write acknowledged before it began.",
            ),
            ("ANSWER", "A response matches the state at its revision."),
            ("LEASE_KEYS", "The end of a lease deletes exactly the keys attached to it."),
            ("REFUSAL", "A request is refused only if the state at that time requires it."),
            ("COMPACTED_READ", "A compacted revision cannot be read."),
        ],
    ),
    (
        "serializable_read",
        &[
            ("STATE", "A serializable read shows a state that the store had."),
            ("AHEAD", "A serializable read shows only committed writes."),
            ("BACKWARDS", "A member never shows a client an older revision than before."),
        ],
    ),
    (
        "watch",
        &[
            ("CREATED_FIRST", "The first response of a watch confirms its creation."),
            ("FILTER", "A watch gets only events that it asked for."),
            ("ORDERED", "A watch gets events in the order of their revisions."),
            ("UNIQUE", "A watch gets each event once."),
            ("ATOMIC", "All events of a revision arrive in one response."),
            ("TXN_ORDER", "Events of a transaction arrive in the order of its operations."),
            ("RELIABLE", "A watch misses no event between two events that it gets."),
            ("RESUMABLE", "A resumed watch continues where it stopped."),
            ("BOOKMARKABLE", "After a progress notification, no earlier event arrives."),
            ("PREV_KV", "An event contains the correct previous key-value."),
            ("FIELDS", "An event contains the correct key-value."),
            ("PHANTOM", "Each event comes from a committed write."),
            ("CANCEL", "The server ends a watch only if its next revision is compacted."),
            ("LIVENESS", "A watch on a healthy cluster gets every event soon."),
            ("AGREEMENT", "All watches get the same event for a revision."),
        ],
    ),
    ("durability", &[("LOST", "An acknowledged write is never lost.")]),
    (
        "convergence",
        &[
            ("SAME_STATE", "Members that have applied the same log entry have the same state."),
            ("MONOTONIC_REVISION", "The revision never decreases along the log."),
            ("SAME_END", "All members of a healthy cluster reach the same state soon."),
        ],
    ),
    (
        "raft",
        &[
            ("MONOTONIC_TERM", "A member's term never decreases."),
            ("VOTE_ONCE", "A member votes for at most one candidate in a term."),
            ("MONOTONIC_VOTE", "A member never votes in an older term than before."),
            ("ELECTION_SAFETY", "A term has at most one leader."),
            ("ELECTED_BY_QUORUM", "A leader has the votes of a quorum."),
            ("LEADER_COMPLETENESS", "A leader's log contains all committed entries."),
            ("LOG_MATCHING", "Members apply the same entry at the same log index."),
            (
                "STATE_MACHINE_SAFETY",
                "Members that have applied the same log index have the same state.",
            ),
            ("COMMITTED_IMMUTABLE", "A committed entry never changes."),
            ("COMMITTED_ON_QUORUM", "A committed entry is durable on a quorum."),
            ("DURABLE_BYTES", "Data that a member reports as durable survives a power loss."),
            (
                "COMMIT_IN_TERM",
                "A leader commits earlier entries only with an entry of its own term.",
            ),
            (
                "VOTE_HAS_CANDIDATE",
                "A stored vote names a member that was a candidate in its term.",
            ),
            (
                "SNAPSHOT_MATCHES_LOG",
                "A member discards a conflicting log before it installs a snapshot.",
            ),
            ("COMMITTED_KEPT", "A member keeps committed entries that it has stored."),
            (
                "CONFIGURATION_MATCHING",
                "Members have the same cluster configuration at the same log index.",
            ),
            ("ONE_CHANGE", "Quorums of consecutive configurations have a common member."),
            ("NEVER_RETURNS", "A removed member never returns under its old id."),
            (
                "SINGLE_STEP_CHANGE",
                "A leader changes the voters in one step only after a commit in its own term.",
            ),
            ("MONOTONIC_COMMIT", "A member's commit index never decreases."),
            ("MONOTONIC_APPLIED", "A member's applied index never decreases while it runs."),
            ("MONOTONIC_SNAPSHOT", "A member never replaces a snapshot by an older one."),
            (
                "STATE_ORDERING",
                "A member applies only committed entries and purges only entries covered by a snapshot.",
            ),
            (
                "READ_INDEX",
                "A confirmed read index covers everything committed before the read began.",
            ),
        ],
    ),
    (
        "lease",
        &[
            ("EARLY", "A lease lives at least as long as its last grant or renewal promised."),
            ("LATE", "A lease ends soon after its time is over."),
            ("KEYS_LEFT", "The end of a lease deletes its keys."),
            ("ATTACHED", "A key can be attached only to an existing lease."),
            ("RENEWED", "A lease can be renewed exactly while it exists."),
            ("TTL", "A renewal grants the original TTL."),
            ("REMAINING", "The reported remaining time of a lease is correct."),
            ("REFUSAL", "A lease request is refused only if the lease's state requires it."),
            ("LISTED", "Only granted leases are listed."),
        ],
    ),
    (
        "lock",
        &[
            ("EXCLUSIVE", "A lock has one owner at a time."),
            ("FENCED", "Writes with an old fencing token are refused."),
        ],
    ),
    (
        "election",
        &[
            ("ORDER", "An observer sees leaders in the order of their elections."),
            ("UNREAL", "An observer sees only values that the leader proclaimed."),
            ("NEVER_LED", "An observer sees only candidates that won."),
        ],
    ),
    ("hashes", &[("SAME_HASH", "Members report the same hash for the same part of the history.")]),
    ("snapshots", &[("SAME_STATE", "A snapshot contains the committed state at its revision.")]),
    (
        "local_state",
        &[
            (
                "LOCAL_READ",
                "A read reflects the revisions and compactions that its member has applied.",
            ),
            ("APPLIED_FIRST", "A member acknowledges a write only after it has applied the write."),
            (
                "FRESH_SNAPSHOT",
                "A snapshot contains all that its member had applied before the request.",
            ),
        ],
    ),
    (
        "audit",
        &[
            ("TRUE", "Each line of an audit log describes a committed change."),
            ("COMPLETE", "An audit log has a line or a gap for each change."),
            ("EXACT", "Only a crash or a snapshot causes a gap, a torn line or a repeated line."),
        ],
    ),
    (
        "alarms",
        &[
            ("REFUSED_WHILE_ACTIVE", "Requests that an active alarm forbids are refused."),
            ("ALLOWED_IS_DONE", "An alarm does not block requests that it allows."),
        ],
    ),
    (
        "access",
        &[
            ("NOT_ADMITTED_UNPERMITTED", "A user without a permission is refused."),
            ("NOT_DENIED_PERMITTED", "A user with a permission is admitted."),
        ],
    ),
    ("linearizability", &[("LINEARIZABLE", "All responses fit one order of the operations.")]),
];

/// Looks up the sentence that describes a guarantee.
pub(super) fn rule(checker: &str, guarantee: &str) -> Option<&'static str> {
    let (_, guarantees) = GUARANTEES.iter().find(|(name, _)| *name == checker)?;
    guarantees.iter().find(|(name, _)| *name == guarantee).map(|(_, rule)| *rule)
}
