//! The startup steps of a founder: a member of `--initial-cluster` that has no vote and no log entry yet.
//! A voter that joins only abstains from the current term. For any other member, these steps do nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use detcd_config::{ClusterState, Config, InitialCluster};
use detcd_membership::bootstrap::{self, BootstrapError, Origin};
use detcd_raft::{MemberNode, Raft};
use detcd_runtime::Runtime;
use detcd_tls::Dialer;

use super::listen::PeerPort;
use super::recover::Recovered;
use crate::node::{Environment, StartError};

pub(super) struct Founding<'a> {
    config: &'a Config,
    environment: &'a Environment,
    dialer: &'a Dialer,
    origin: Origin,
    flag: Arc<AtomicBool>,
    /// The highest term that the other initial members have reported. This member must not vote in that term: it may
    /// already have voted in it, and then lost the vote with its disk.
    reached: u64,
}

impl<'a> Founding<'a> {
    pub(super) fn new(
        config: &'a Config,
        environment: &'a Environment,
        dialer: &'a Dialer,
        (origin, reached): (Origin, u64),
    ) -> Self {
        let flag = Arc::new(AtomicBool::new(origin.founders.is_some()));
        Self { config, environment, dialer, origin, flag, reached }
    }

    pub(super) fn ids(&self) -> (u64, u64) {
        (self.origin.cluster_id, self.origin.member_id)
    }

    /// Whether the member began this start without data, although its log may have a vote by now.
    pub(super) fn is_new(&self) -> bool {
        self.is_founder() || self.reached > 0
    }

    fn is_founder(&self) -> bool {
        self.origin.founders.is_some()
    }

    /// A shared flag that is true if this member is bootstrapping a new cluster. The peer service uses it to answer the
    /// other initial members before this member has started.
    pub(super) fn flag(&self) -> Arc<AtomicBool> {
        self.flag.clone()
    }

    /// Waits until the other members confirm that this member may start without data.
    pub(super) async fn confirm<R: Runtime>(&mut self, port: &PeerPort) -> Result<(), StartError> {
        if let Some(founders) = &self.origin.founders {
            let is_alone = founders.members.len() == 1;
            let duration = bootstrap::listening_time(self.config, is_alone);
            tracing::info!(?duration, "listening for calls from an existing cluster");
            R::sleep(duration).await;
            let stranger = || port.callers.find_early(|id| !founders.members.contains_key(&id));
            // On a slow link, a peer may have connected but not called yet.
            let settling = async {
                while is_alone && stranger().is_none() && port.server.has_connections() {
                    R::sleep(Duration::from_millis(self.config.heartbeat_interval_ms)).await;
                }
            };
            _ = R::timeout(self.config.election_timeout(), settling).await;
            let confirming = bootstrap::confirm_new_unless_called::<R>(
                self.config,
                founders,
                self.dialer,
                stranger,
            );
            self.reached = confirming.await?;
        }
        Ok(())
    }

    /// If the other initial members have already begun a term, writes the first log entry and an abstention for that
    /// term. This member may have voted in the term before it lost its disk, so it must not vote again.
    pub(super) async fn prepare_log<R: Runtime>(
        &mut self,
        Recovered { log, log_store, .. }: &mut Recovered<R>,
        port: &PeerPort,
    ) -> Result<(), StartError> {
        let is_blank = log.last().is_none() && log_store.found_vote().is_none();
        let wants_to_found = self.config.initial_cluster_state == ClusterState::New;
        if is_blank && wants_to_found && !self.is_founder() {
            self.resume::<R>(port).await?;
        }
        let opened = match (&self.origin.founders, self.reached) {
            (_, 0) => Ok(()),
            (Some(founders), reached) => log_store.begin_late(nodes(founders), reached).await,
            (None, reached) => log_store.abstain(reached).await,
        };
        opened.map_err(|error| StartError::Raft(error.to_string()))
    }

    /// Restarts bootstrapping after the member's first start was interrupted and left only an empty log.
    async fn resume<R: Runtime>(&mut self, port: &PeerPort) -> Result<(), StartError> {
        let Environment { network, disk, .. } = self.environment;
        let config = bootstrap::discover::<R>(self.config, network, disk).await?;
        let flags = config.cluster().map_err(BootstrapError::Flags)?;
        let Origin { cluster_id, member_id, .. } = self.origin;
        if (flags.id, flags.local) != (cluster_id, member_id) {
            return Err(StartError::Config(vec![format!(
                "the data directory was created for member {member_id:x} of cluster {cluster_id:x}, \
                 which was never founded, and the flags describe member {:x} of cluster {:x}: \
                 correct the flags, or remove the data directory",
                flags.local, flags.id
            )]));
        }
        self.origin.founders = Some(flags);
        self.flag.store(true, Ordering::Relaxed);
        self.confirm::<R>(port).await
    }

    /// Writes the first log entry: the initial membership, which is the same on all initial members. Does nothing if
    /// [`Self::prepare_log`] has already written that entry.
    pub(super) async fn initialize<R: Runtime>(&self, raft: &Raft<R>) -> Result<(), StartError> {
        let (Some(founders), 0) = (&self.origin.founders, self.reached) else { return Ok(()) };
        raft.initialize(nodes(founders)).await.map_err(|error| StartError::Raft(error.to_string()))
    }
}

fn nodes(founders: &InitialCluster) -> BTreeMap<u64, MemberNode> {
    let node =
        |peer_urls: &Vec<String>| MemberNode { peer_urls: peer_urls.clone(), awaits_vote: false };
    founders.members.values().map(|member| (member.id, node(&member.peer_urls))).collect()
}
