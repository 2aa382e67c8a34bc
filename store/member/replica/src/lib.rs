//! Executes client requests on any member, and serves the calls of other members.
//!
//! [`Replica`] is the entry point. It hands each request to the part that owns it: `proposals`, `reads`, or the
//! `forwarder` for other leader-only requests. `leader_tracker` tells these parts where the leader is. The gRPC
//! messages and error texts for clients belong to `detcd-server`.
//!
//! The replica itself reads and writes keys. Its parts do the rest: [`Authorization`], [`Cluster`], [`Fencing`],
//! [`Leadership`], [`Leases`], [`Maintenance`], [`Quota`] and [`Versions`].

mod applied_membership;
mod authorization;
pub mod compactor;
pub mod corruption;
mod deprecated;
pub mod evidence;
mod failover;
mod fence;
mod forward_stream;
mod forwarder;
mod kv;
mod leader_tracker;
mod leaderless;
mod leadership;
mod lease;
mod lineage;
mod maintenance;
mod member_progress;
mod membership;
mod meter;
pub mod peer;
mod probes;
mod proposals;
mod quota;
mod read_proof;
mod reads;
mod settings;
mod versions;
mod watch;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use detcd_auth::{LocalTokens, Tokens};
use detcd_budget::Budget;
use detcd_config::Config;
use detcd_lease::Lessor;
use detcd_membership::reconfigure::Reconfigurer;
use detcd_raft::leader_ops::LeaderOps;
use detcd_raft::observer::Observer;
use detcd_raft::peers::Peers;
use detcd_raft::{LeaderContact, Raft};
use detcd_runtime::Runtime;
use detcd_runtime::tasks::Tasks;
use detcd_state::State;
use openraft_rt::WatchReceiver;
use tokio::sync::Semaphore;

use self::applied_membership::AppliedMembership;
use self::evidence::Evidence;
use self::failover::Failover;
use self::fence::FenceState;
use self::forwarder::Forwarder;
use self::leader_tracker::LeaderTracker;
use self::leaderless::Leaderless;
use self::meter::ReplicaMeter;
use self::probes::Prober;
use self::proposals::Proposals;
use self::reads::Reads;

pub use detcd_data_dir::snapshot_file::{Piece, SnapshotFile};
pub use detcd_raft::Unavailable;
pub use detcd_state::{Answer, RangeAnswer};

pub use self::authorization::{Authorization, InvalidToken};
pub use self::fence::{Exclusion, Fence, Fencing};
pub use self::kv::RangeError;
pub use self::leadership::{Leadership, MoveError};
pub use self::lease::Leases;
pub use self::maintenance::Maintenance;
pub use self::member_progress::{MemberProgress, cluster_progress};
pub use self::membership::{Cluster, Member, MembershipError};
pub use self::quota::Quota;
pub use self::settings::Settings;
pub use self::versions::Versions;

/// A handle to this member for the client API. All clones refer to the same member.
pub struct Replica<R: Runtime> {
    inner: Arc<Inner<R>>,
}

struct Inner<R: Runtime> {
    leadership: Arc<LeaderTracker<R>>,
    proposals: Proposals<R>,
    reads: Arc<Reads<R>>,
    forwarder: Arc<Forwarder<R>>,
    failover: Arc<Failover<R>>,
    prober: Arc<Prober<R>>,
    leaderless: Leaderless,
    lessor: Lessor<R>,
    reconfigurer: Reconfigurer<R>,
    peers: Peers<R>,
    state: Arc<State<R>>,
    tokens: Tokens<R>,
    local_tokens: LocalTokens<R>,
    membership: AppliedMembership,
    /// Limits how many snapshot files are sent at the same time.
    snapshots: Arc<Semaphore>,
    budget: Budget,
    fencing: FenceState,
}

impl<R: Runtime> Clone for Replica<R> {
    fn clone(&self) -> Self {
        Self { inner: self.inner.clone() }
    }
}

impl<R: Runtime> fmt::Debug for Replica<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replica").field("member_id", &self.member_id()).finish_non_exhaustive()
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
        assert_eq!(cluster_id, peers.cluster_id(), "the peers belong to this member's cluster");
        assert_eq!(
            member_id,
            raft.server_metrics().borrow_watched().id,
            "Raft has this member's id"
        );
        let (local, meter) = (lessor.local().clone(), ReplicaMeter::default());
        let reconfigurer =
            Reconfigurer::new(raft.clone(), local.clone(), peers.clone(), state.clone(), &config);
        let budget = match config.memory_budget_bytes {
            0 => Budget::of_free_memory::<R>(config.client_memory_bytes::<R>()),
            _ => Budget::new::<R>(config.client_memory_bytes::<R>()),
        };
        let (settings, contact) = (Settings::new(config), LeaderContact::default());
        let changes = AtomicU64::default();
        let unanswered = std::sync::Mutex::default();
        let leadership =
            Arc::new(LeaderTracker { raft, member_id, settings, contact, changes, unanswered });
        let forwarder = Arc::new(Forwarder::new(leadership.clone(), peers.clone()));
        let inner = Inner {
            budget,
            fencing: FenceState::default(),
            proposals: Proposals {
                leadership: leadership.clone(),
                local: local.clone(),
                forwarder: forwarder.clone(),
                state: state.clone(),
                meter: meter.clone(),
            },
            reads: Arc::new(Reads {
                leadership: leadership.clone(),
                local,
                forwarder: forwarder.clone(),
                state: state.clone(),
                meter,
                readers: Arc::default(),
                evidence: Evidence::default(),
            }),
            failover: Arc::new(Failover { leadership: leadership.clone(), peers: peers.clone() }),
            prober: Arc::new(Prober::new(leadership.clone(), peers.clone())),
            leadership,
            forwarder,
            lessor,
            reconfigurer,
            peers,
            state,
            tokens,
            local_tokens: LocalTokens::default(),
            leaderless: Leaderless::default(),
            membership: AppliedMembership::default(),
            snapshots: Arc::new(Semaphore::new(maintenance::STREAMS_MAX)),
        };
        Self { inner: Arc::new(inner) }
    }

    pub fn evidence(&self) -> &Evidence {
        &self.inner.reads.evidence
    }

    pub fn budget(&self) -> &Budget {
        &self.inner.budget
    }

    /// Starts the tasks that requests need. They run until the member stops.
    pub fn spawn_replication(&self, tasks: &Tasks<R>, observer: Arc<dyn Observer>) {
        let replica = self.clone();
        tasks.until_stop(async move { lineage::found(&replica).await });
        let prober = self.inner.prober.clone();
        tasks.until_stop(async move { prober.run().await });
        let inner = self.inner.clone();
        tasks.until_stop(async move { inner.leaderless.run(&inner.leadership).await });
        let failover = self.inner.failover.clone();
        tasks.until_stop(async move { failover.run().await });
        let forwarder = self.inner.forwarder.clone();
        tasks.until_stop(async move { forwarder.keep_stream().await });
        tasks.until_stop(self.inner.reads.clone().serve_rounds(observer));
    }

    /// Starts the tasks that watch the quota and the leader's timers.
    pub fn spawn_monitors(&self, tasks: &Tasks<R>) {
        let replica = self.clone();
        tasks.until_stop(async move { replica.quota().clear_no_space_alarm().await });
        let replica = self.clone();
        tasks.until_stop(async move { replica.quota().remember_client_alarm().await });
        let replica = self.clone();
        tasks.until_stop(async move { replica.quota().watch_growth().await });
        let replica = self.clone();
        tasks.until_stop(async move { meter::count_late_heartbeats(&replica).await });
    }

    pub fn settings(&self) -> &Settings {
        &self.inner.leadership.settings
    }

    pub fn config(&self) -> Arc<Config> {
        self.settings().current()
    }

    pub fn leader_ops(&self) -> &LeaderOps<R> {
        self.inner.lessor.local()
    }

    pub fn reconfigurer(&self) -> &Reconfigurer<R> {
        &self.inner.reconfigurer
    }

    pub fn meter(&self) -> &ReplicaMeter {
        &self.inner.proposals.meter
    }

    pub fn peers(&self) -> &Peers<R> {
        &self.inner.peers
    }

    pub fn heartbeat(&self) -> Duration {
        self.inner.leadership.heartbeat()
    }

    pub fn member_id(&self) -> u64 {
        self.inner.leadership.member_id
    }

    pub fn state(&self) -> &Arc<State<R>> {
        &self.inner.state
    }

    pub fn header(&self) -> Header {
        let revision = self.inner.state.with_machine(|machine| machine.revision());
        let raft_term = self.inner.leadership.term();
        Header {
            cluster_id: self.inner.peers.cluster_id(),
            member_id: self.member_id(),
            revision,
            raft_term,
        }
    }

    pub fn status(&self) -> MemberStatus {
        let leader = self.leadership().present_leader();
        let metrics = self.inner.leadership.raft.metrics();
        let metrics = metrics.borrow_watched();
        let (db_size, db_size_in_use) = self.inner.state.storage().size_like_etcd();
        let applied = self.inner.state.applied_index();
        MemberStatus {
            leader: leader.unwrap_or(0),
            raft_index: metrics.local_committed.map_or(applied, |id| id.index).max(applied),
            raft_applied_index: applied,
            raft_term: metrics.current_term,
            is_learner: self.cluster().is_learner(),
            db_size: i64::try_from(db_size).unwrap_or(i64::MAX),
            db_size_in_use: i64::try_from(db_size_in_use).unwrap_or(i64::MAX),
            db_size_quota: self.config().quota(),
        }
    }
}
