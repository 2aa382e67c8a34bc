//! Executes client requests on any member: proposals, reads and requests for information about the cluster.
//!
//! Leader-only requests are forwarded to the leader. The gRPC messages and error texts for clients belong to `api`, not
//! here.

mod applied_membership;
mod ask_leader;
mod authorization;
pub mod compactor;
mod contact;
pub mod corruption;
mod failover;
mod forward;
mod forward_stream;
mod hashes;
mod leaderless;
mod lease;
mod lineage;
mod maintenance;
mod membership;
mod meter;
mod move_leader;
pub mod peer;
mod probes;
mod progress;
mod quota;
mod read;
mod read_rounds;
mod settings;
mod versions;
mod watch;
mod write;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use detcd_auth::{LocalTokens, Tokens};
use detcd_config::Config;
use detcd_lease::Lessor;
use detcd_membership::reconfigure::Reconfigurer;
use detcd_raft::leader_ops::{LeaderError, LeaderOps};
use detcd_raft::peers::Peers;
use detcd_raft::read_batching::Readers;
use detcd_raft::{LeaderContact, MemberNode, PeerMeters, Raft, leader_of};
use detcd_runtime::Runtime;
use detcd_state::State;
use futures_util::FutureExt;
use openraft_rt::WatchReceiver;
use tokio::sync::Semaphore;

use self::applied_membership::AppliedMembership;
use self::forward_stream::ForwardStream;
use self::leaderless::Leaderless;
use self::meter::ReplicaMeter;
use self::settings::Settings;

pub use self::authorization::InvalidToken;
pub(crate) use self::hashes::PeerHash;
pub use self::membership::{Member, MembershipError};
pub use self::move_leader::MoveError;
pub use self::progress::MemberProgress;
pub use self::read::RangeError;
pub use detcd_data_dir::snapshot_file::{Piece, SnapshotFile};
pub use detcd_raft::Unavailable;
pub use detcd_state::{Answer, RangeAnswer};

/// A handle to this member for the client API. All clones refer to the same member.
pub struct Replica<R: Runtime> {
    inner: Arc<Inner<R>>,
}

struct Inner<R: Runtime> {
    raft: Raft<R>,
    local: LeaderOps<R>,
    lessor: Lessor<R>,
    peers: Peers<R>,
    state: Arc<State<R>>,
    tokens: Tokens<R>,
    local_tokens: LocalTokens<R>,
    member_id: u64,
    cluster_id: u64,
    settings: Settings,
    reconfigurer: Reconfigurer<R>,
    leader_contact: LeaderContact<R>,
    leaderless: Leaderless,
    forward_stream: ForwardStream,
    /// Readers on a follower that wait for the leader's read index.
    readers: Arc<Readers<Result<u64, LeaderError>>>,
    membership: AppliedMembership,
    leader_changes: AtomicU64,
    meter: ReplicaMeter,
    /// Limits how many snapshot files are sent at the same time.
    snapshots: Arc<Semaphore>,
}

impl<R: Runtime> Clone for Replica<R> {
    fn clone(&self) -> Self {
        Self { inner: self.inner.clone() }
    }
}

impl<R: Runtime> fmt::Debug for Replica<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replica").field("member_id", &self.inner.member_id).finish_non_exhaustive()
    }
}

/// The fields of the header in every response to a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Header {
    pub cluster_id: u64,
    pub member_id: u64,
    pub revision: i64,
    pub raft_term: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct MemberStatus {
    /// The id of the leader; 0 if there is none.
    pub leader: u64,
    pub raft_index: u64,
    pub raft_applied_index: u64,
    pub raft_term: u64,
    pub is_learner: bool,
    /// File size of the database in bytes.
    pub db_size: i64,
    /// Bytes of the file that contain data.
    pub db_size_in_use: i64,
    /// The quota in bytes. A negative value means no limit.
    pub db_size_quota: i64,
}

impl<R: Runtime> Replica<R> {
    pub fn new(
        raft: Raft<R>,
        lessor: Lessor<R>,
        peers: Peers<R>,
        state: Arc<State<R>>,
        tokens: Tokens<R>,
        ids: (u64, u64),
        config: Config,
    ) -> Self {
        let (cluster_id, member_id) = ids;
        let local = lessor.local().clone();
        let reconfigurer =
            Reconfigurer::new(raft.clone(), local.clone(), peers.clone(), state.clone(), &config);
        let inner = Inner {
            raft,
            local,
            lessor,
            peers,
            state,
            tokens,
            local_tokens: LocalTokens::default(),
            member_id,
            cluster_id,
            settings: Settings::new(config),
            reconfigurer,
            leader_contact: LeaderContact::default(),
            forward_stream: ForwardStream::default(),
            leaderless: Leaderless::default(),
            readers: Arc::default(),
            membership: AppliedMembership::default(),
            leader_changes: AtomicU64::default(),
            meter: ReplicaMeter::default(),
            snapshots: Arc::new(Semaphore::new(maintenance::STREAMS_MAX)),
        };
        Self { inner: Arc::new(inner) }
    }

    pub fn reconfigurer(&self) -> &Reconfigurer<R> {
        &self.inner.reconfigurer
    }

    pub fn meter(&self) -> &ReplicaMeter {
        &self.inner.meter
    }

    pub fn peers(&self) -> &Peers<R> {
        &self.inner.peers
    }

    pub fn peer_meters(&self) -> &PeerMeters {
        self.inner.peers.meters()
    }

    pub fn is_connected(&self, id: u64) -> bool {
        self.inner.peers.is_connected(id)
    }

    pub fn heartbeat(&self) -> Duration {
        Duration::from_millis(self.config().heartbeat_interval_ms)
    }

    pub fn member_id(&self) -> u64 {
        self.inner.member_id
    }

    /// Measures the time since the leader's last message.
    pub fn leader_contact(&self) -> &LeaderContact<R> {
        &self.inner.leader_contact
    }

    pub fn state(&self) -> &Arc<State<R>> {
        &self.inner.state
    }

    pub fn header(&self) -> Header {
        let revision = self.inner.state.with_machine(|machine| machine.revision());
        let raft_term = self.inner.raft.server_metrics().borrow_watched().vote.leader_id.term;
        Header {
            cluster_id: self.inner.cluster_id,
            member_id: self.inner.member_id,
            revision,
            raft_term,
        }
    }

    /// The leader that this member follows, or this member's own id if it is the leader. The leader may be unreachable;
    /// see [`present_leader`](Self::present_leader).
    pub fn leader(&self) -> Option<u64> {
        leader_of(&self.inner.raft.server_metrics().borrow_watched())
    }

    /// The number of leaders that this member has seen since its start.
    pub fn leader_changes(&self) -> u64 {
        self.inner.leader_changes.load(Ordering::Relaxed)
    }

    pub fn count_leader_change(&self) {
        self.inner.leader_changes.fetch_add(1, Ordering::Relaxed);
    }

    pub fn status(&self) -> MemberStatus {
        let leader = self.present_leader();
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let (db_size, db_size_in_use) = self.inner.state.storage().size_like_etcd();
        let applied = self.inner.state.applied_index();
        MemberStatus {
            leader: leader.unwrap_or(0),
            raft_index: metrics.local_committed.map_or(applied, |id| id.index).max(applied),
            raft_applied_index: applied,
            raft_term: metrics.current_term,
            is_learner: self.is_learner(),
            db_size: i64::try_from(db_size).unwrap_or(i64::MAX),
            db_size_in_use: i64::try_from(db_size_in_use).unwrap_or(i64::MAX),
            db_size_quota: self.config().quota(),
        }
    }

    fn node(&self, id: u64) -> Option<MemberNode> {
        let metrics = self.inner.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().get_node(&id).cloned()
    }

    /// Fails a request that does not finish within the request timeout (G18).
    // An `async fn` would store `request` twice in its future.
    fn bounded<T>(
        &self,
        request: impl Future<Output = Result<T, Unavailable>> + Send,
    ) -> impl Future<Output = Result<T, Unavailable>> + Send {
        let limited = R::timeout(self.config().request_timeout(), request);
        limited.map(|result| result.unwrap_or_else(|_elapsed| Err(self.too_late())))
    }
}
