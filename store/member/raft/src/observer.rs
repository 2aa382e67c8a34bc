//! Observations that a member reports while it runs, for checkers in the simulation, traces and the audit log.

use bytes::Bytes;
use detcd_machine::{Applied, Command, Requester};
use detcd_wal::DurableEnd;

/// A vote as stored on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Vote {
    pub term: u64,
    /// The id of the member that got the vote. 0 means that this member abstains for the whole term.
    pub candidate: u64,
    /// Whether `candidate` is known to have won the election. If so, this record only names the leader; in the
    /// election, this member may have voted for another candidate.
    pub committed: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// The member has recovered its state and joins the cluster.
    Started {
        /// The last applied index in the database; 0 for none.
        applied: u64,
        /// The last index in the log; 0 for none.
        last_log: u64,
        last_term: u64,
        /// Size of the torn batch that recovery cut from the end of the log.
        torn_tail_bytes: u64,
        /// The vote in the log; `None` if the member has never voted.
        vote: Option<Vote>,
        /// The highest commit index in the log; 0 for none. The database may contain later entries.
        committed: u64,
        committed_term: u64,
    },
    /// The member has loaded its state from the database. Reported after `Started`, unless the state contains only the
    /// initial membership.
    Restored { index: u64, term: u64, revision: i64, digest: u64 },
    /// The term, the role or the known leader changed.
    Role {
        term: u64,
        /// The leader of that term, if it is known; this member itself if it is leader.
        leader: Option<u64>,
        is_leader: bool,
        /// Whether the member is currently campaigning in `term`.
        is_candidate: bool,
    },
    /// Log entries were appended and are readable, but they are not durable yet.
    Appended { from: u64, from_term: u64, last: u64, last_term: u64 },
    /// All entries after `index` are about to be deleted, because they conflict with the leader's log.
    Truncated { index: u64, term: u64 },
    /// Entries up to `index` are durable on this member. Reported before they count towards a quorum.
    Durable {
        index: u64,
        term: u64,
        /// The position on the disk after the last durable entry.
        reach: DurableEnd,
    },
    /// Raft considers entries up to `index` committed. Reported before any of them is applied.
    Committed { index: u64, term: u64 },
    /// An entry was applied.
    Applied {
        index: u64,
        term: u64,
        revision: i64,
        digest: u64,
        /// The command as it was proposed (`detcd.peer.v1.Command`); empty for other entries.
        command: Bytes,
    },
    /// A snapshot was built, so earlier log entries can be purged.
    SnapshotBuilt { index: u64, term: u64 },
    /// A snapshot from the leader replaced the state.
    SnapshotInstalled { index: u64, term: u64, revision: i64, digest: u64 },
    /// Log entries up to `index` were purged.
    Purged { index: u64, term: u64 },
    /// The effective membership changed. It is the latest one in the log or snapshot, and determines quorums from now
    /// on.
    Membership {
        /// The log index of the membership; 0 for the initial membership.
        index: u64,
        /// The set of voters. During joint consensus there are two sets, and a quorum needs a majority of each.
        voters: Vec<Vec<u64>>,
        learners: Vec<u64>,
    },
    /// The member has stored its vote and will vote for no other candidate in that term. Reported before the candidate
    /// receives the vote.
    Voted {
        term: u64,
        /// The id of the member that got the vote, which may be this member.
        candidate: u64,
    },
    /// The member has persisted `leader` as the elected leader of `term`. Reported before it replies to that leader.
    Acknowledged {
        term: u64,
        /// The id of the leader, which may be this member.
        leader: u64,
    },
    /// On the leader: a read-index round begins for all waiting readers.
    ReadBegun,
    /// On the leader: a read-index round is complete. Its reads may be served once `index` is applied.
    ReadGranted { index: u64, term: u64 },
    /// On a follower: a read index is requested from the leader for all waiting readers.
    ReadAsked,
    /// On a follower: the leader returned a read index. The reads may be served once `index` is applied.
    ReadAnswered {
        index: u64,
        /// The leader's term.
        term: u64,
    },
    /// The member has failed and stops.
    Failed { reason: String },
}

/// Receives observations. Called from the member's tasks, so it must not block.
pub trait Observer: Send + Sync + 'static {
    fn observe(&self, observation: Observation);

    /// Called for each applied command in log order, including the commands that a member replays after a crash.
    fn command_applied(&self, _by: &Requester, _command: &Command, _applied: &Applied) {}

    /// Called when the member begins to read past events for a lagging watcher.
    fn history_read(&self) {}

    /// Called when the member `peer` has broken one of Raft's rules. This member goes on.
    /// A panic of the observer counts as a panic of the calling member.
    #[track_caller]
    fn peer_violated_raft(&self, _peer: u64, _reason: &str) {}

    /// Called when a client's gRPC call begins. The returned callback, if any, runs when the call ends.
    fn begin_call(&self, _path: &str, _headers: &http::HeaderMap) -> Option<EndCall> {
        None
    }
}

/// Receives the status with which a gRPC call ends.
pub type EndCall = Box<dyn FnOnce(tonic::Code) + Send + Sync>;

#[derive(Debug, Clone, Copy, Default)]
pub struct NoObserver;

impl Observer for NoObserver {
    fn observe(&self, _observation: Observation) {}
}
