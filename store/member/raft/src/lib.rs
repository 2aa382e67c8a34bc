//! Connects a member to openraft, which handles elections, commitment and replication.
//!
//! This package provides openraft's log ([`log_store`], on [`wal`](detcd_wal)), its state machine ([`applier`], on
//! [`detcd_machine`] and [`storage`](detcd_storage)) and its network ([`network`] as client and [`inbound`] as server,
//! with gRPC on the peer address). [`codec`] defines all messages and stored formats. openraft's own types are never
//! serialised, because they change between its releases.
//!
//! The client API is built on top of this package and is never used here.

pub mod applier;
pub mod caller;
pub mod codec;
mod config;
mod during_term;
mod effective_membership;
mod election_timing;
mod generations;
mod heartbeats;
pub mod inbound;
mod leader_commit;
mod leader_contact;
mod leader_of;
pub mod leader_ops;
mod lease_grants;
mod liveness_probe;
pub mod log_store;
mod metered;
pub mod network;
pub mod observer;
mod outage_log;
mod peer_meter;
pub mod peers;
mod pending_votes;
pub mod plausibility;
pub mod proposal;
mod proposal_limit;
pub mod raft_status;
pub mod read_batching;
mod read_index;
mod responses;
mod revocable;
mod revoke_watchers;
mod runtime;
mod send_snapshot;
mod slot;
mod snapshot_transfers;
mod sole_member;
mod stored_vote;
mod stream_pool;
mod ticks;

use std::marker::PhantomData;

use detcd_runtime::Runtime;
use openraft::impls::InlineBatch;
use openraft::vote::leader_id_std;
use openraft::{EntryPayload, RaftTypeConfig, Vote};

pub use self::applier::Applier;
pub use self::config::config;
pub use self::generations::CallGenerations;
pub use self::leader_contact::{LeaderContact, LeaderStream};
pub use self::leader_of::{leader_of, leads};
pub use self::peer_meter::{PeerMeter, PeerMeters};
pub use self::proposal::{Proposal, Reply};
pub use self::read_index::quorum_silence;
pub use self::send_snapshot::snapshot_chunks;
pub use self::ticks::{pace_ticks, pace_ticks_while};
pub use detcd_state::Unavailable;

/// What a membership entry contains about one member.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MemberNode {
    pub peer_urls: Vec<String>,
    /// Whether the member was added as a voter but is still a Raft learner, because it must catch up with the log
    /// first. Ignored once the member is a voter.
    pub awaits_vote: bool,
}

/// openraft's types for detcd, with standard leader ids (one leader per term).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TypeConfig<R> {
    runtime: PhantomData<R>,
}

impl<R: Runtime> RaftTypeConfig for TypeConfig<R> {
    type D = Proposal;
    type R = Reply;
    type NodeId = u64;
    type Node = MemberNode;
    type Term = u64;
    type LeaderId = leader_id_std::LeaderId<u64, u64>;
    type Vote = Vote<Self::LeaderId>;
    type Payload = EntryPayload<Proposal, Membership>;
    type Membership = Membership;
    type MembershipEdit = openraft::ChangeMembers<u64, MemberNode>;
    type Entry = openraft::impls::Entry<leader_id_std::CommittedLeaderId<u64>, Self::Payload>;
    type AsyncRuntime = runtime::RaftRuntime<R>;
    type Responder<T>
        = proposal_limit::Answering<R, T>
    where
        T: Send + 'static;
    type Batch<T>
        = InlineBatch<T>
    where
        T: Send + 'static;
    type ErrorSource = openraft::AnyError;
}

pub type Raft<R> = openraft::Raft<TypeConfig<R>, Applier<R>>;
pub type Entry<R> = openraft::alias::EntryOf<TypeConfig<R>>;
pub type LogId = openraft::LogId<leader_id_std::CommittedLeaderId<u64>>;
pub type RaftVote = Vote<leader_id_std::LeaderId<u64, u64>>;
/// A membership with the log id of its entry.
pub type StoredMembership =
    openraft::StoredMembership<leader_id_std::CommittedLeaderId<u64>, Membership>;
/// Whether `id` is a voter. During joint consensus, either voter set counts.
pub fn is_voter(stored: &StoredMembership, id: u64) -> bool {
    stored.membership().get_joint_config().iter().any(|voters| voters.contains(&id))
}

/// Whether `id` is a quorum by itself. Unlike openraft's `voter_ids`, this allocates nothing.
pub fn is_only_voter(stored: &StoredMembership, id: u64) -> bool {
    let mut voters = stored.membership().get_joint_config().iter().flatten();
    is_voter(stored, id) && voters.all(|voter| *voter == id)
}

pub type Membership = openraft::Membership<u64, MemberNode>;
pub type SnapshotMeta = openraft::SnapshotMeta<leader_id_std::CommittedLeaderId<u64>, Membership>;
pub type Snapshot<R> = openraft::alias::SnapshotOf<TypeConfig<R>, applier::SnapshotData<R>>;
