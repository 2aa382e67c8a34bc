//! A point-in-time view of a member's Raft state: role, vote, log indexes and membership.

use std::collections::BTreeSet;

use detcd_runtime::Runtime;
use openraft::ServerState;
use openraft_rt::WatchReceiver;

use super::Raft;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Leader,
    Candidate,
    Follower,
    Learner,
    Stopped,
}

impl Role {
    pub fn word(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Candidate => "candidate",
            Self::Follower => "follower",
            Self::Learner => "learner",
            Self::Stopped => "stopped",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftStatus {
    pub role: Role,
    pub term: u64,
    /// The candidate for which the member has voted in its current term.
    pub voted_for: u64,
    /// Whether the candidate in `voted_for` was elected.
    pub is_vote_committed: bool,
    pub leader: Option<u64>,
    pub last: Option<u64>,
    pub committed: Option<u64>,
    pub applied: Option<u64>,
    /// The last log index that the newest snapshot covers.
    pub snapshot: Option<u64>,
    pub purged: Option<u64>,
    /// The log index of the current membership.
    pub membership_index: Option<u64>,
    /// The set of voters. During joint consensus there are two sets, and a quorum needs a majority of each.
    pub voters: Vec<BTreeSet<u64>>,
    pub learners: BTreeSet<u64>,
}

impl RaftStatus {
    /// Reads the state from openraft's latest metrics.
    pub fn of<R: Runtime>(raft: &Raft<R>) -> Self {
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        let stored = &metrics.membership_config;
        let membership = stored.membership();
        let voters: Vec<BTreeSet<u64>> = membership.get_joint_config().clone();
        let has_vote = |id: &u64| voters.iter().any(|set| set.contains(id));
        let learners = membership.nodes().map(|(id, _)| *id).filter(|id| !has_vote(id)).collect();
        Self {
            role: match metrics.state {
                ServerState::Leader => Role::Leader,
                ServerState::Candidate => Role::Candidate,
                ServerState::Follower => Role::Follower,
                ServerState::Learner => Role::Learner,
                ServerState::Shutdown => Role::Stopped,
            },
            term: metrics.vote.leader_id.term,
            voted_for: metrics.vote.leader_id.voted_for,
            is_vote_committed: metrics.vote.committed,
            leader: metrics.current_leader,
            last: metrics.last_log_index,
            committed: metrics.local_committed.map(|id| id.index),
            applied: metrics.last_applied.map(|id| id.index),
            snapshot: metrics.snapshot.map(|id| id.index),
            purged: metrics.purged.map(|id| id.index),
            membership_index: stored.log_id().map(|id| id.index),
            voters,
            learners,
        }
    }
}

#[deprecated(note = "use `RaftStatus`")]
pub type Standing = RaftStatus;
