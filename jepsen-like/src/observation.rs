//! Facts that a simulated member reports about itself, as plain data.
//!
//! Members of a real cluster report nothing; checkers that need observations are then inconclusive.
//! The facts use no openraft types, so the checkers are independent of that library. Terms and
//! indexes have the meaning that the Raft paper gives them.

use serde::{Deserialize, Serialize};

use crate::history::{MemberId, Micros};

/// Identifies a log entry. Ids are ordered by term and then by index, as Raft compares logs.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct LogId {
    /// The term of the leader that created the entry.
    pub term: u64,
    pub index: u64,
}

/// A durable vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Vote {
    /// The candidate that received the vote; 0 if the member voted for nobody and can no longer
    /// vote in this term.
    pub candidate: MemberId,
    /// Whether the member knows that `candidate` won the election. If so, `candidate` is the leader, even if this
    /// member originally voted for another candidate.
    pub is_committed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    Leader,
    Candidate,
    Follower,
    /// Receives the log, but has no vote.
    Learner,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Observation {
    pub time: Micros,
    /// The member's number in the run.
    pub member: MemberId,
    pub fact: Fact,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fact {
    /// The member started with this state on its disk.
    Started {
        term: u64,
        /// The member's stored vote in `term`.
        #[serde(default)]
        vote: Option<Vote>,
        last_log: LogId,
        applied: u64,
    },
    /// The member starts on a damaged or replaced disk, so durable data may be gone. Reported
    /// before every `Started` on this disk.
    Damaged,
    /// The member stopped or crashed.
    Stopped,
    Role {
        role: Role,
        term: u64,
    },
    /// The member's vote is durable.
    Voted {
        term: u64,
        candidate: MemberId,
    },
    /// The member has durably stored that `leader` won the election of `term`.
    Acknowledged {
        term: u64,
        leader: MemberId,
    },
    /// The member appended entries that are not durable yet. They replaced any older entries from
    /// `from` on.
    Appended {
        from: LogId,
        last: LogId,
    },
    /// The member deleted all log entries after `last`.
    Truncated {
        last: LogId,
    },
    Durable {
        last: LogId,
    },
    /// Reported by the simulated disk: the member claims that its log is durable up to `last`, but a power loss could
    /// still damage it.
    AtRisk {
        last: LogId,
        /// The file that a power loss would change.
        file: String,
        /// The offset of the first byte that a power loss may change; 0 if the file's directory
        /// entry may be lost.
        from: u64,
    },
    Committed {
        last: LogId,
    },
    Applied {
        entry: LogId,
        /// A hash of the whole replicated state after the entry.
        digest: u64,
    },
    /// A built or received snapshot is durable.
    Snapshot {
        last: LogId,
        /// Whether another member sent the snapshot.
        installed: bool,
    },
    Purged {
        last: LogId,
    },
    /// A leader starts a ReadIndex round for its pending reads.
    ReadBegun,
    /// The ReadIndex round succeeded: the reads may be served once `last` is applied.
    ReadGranted {
        /// The leader's term, and the read index.
        last: LogId,
    },
    /// A follower requests a read index from the leader.
    ReadAsked,
    /// The follower received its read index: the reads may be served once `last` is applied.
    ReadAnswered {
        /// The leader's term, and the read index.
        last: LogId,
    },
    /// The member uses this membership from now on.
    Membership {
        /// The log index of the membership entry; 0 for the initial membership.
        #[serde(default)]
        index: u64,
        /// The voters: normally one set, but the old and the new set during joint consensus.
        voters: Vec<Vec<MemberId>>,
        learners: Vec<MemberId>,
    },
}
