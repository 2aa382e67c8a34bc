//! Calls the other members while the cluster is incomplete: a leader calls its silent members, and a member that hears
//! from no leader calls all others.
//!
//! A founder that has lost its disk relies on such a call to learn that its cluster exists; see
//! [`listening_time`](detcd_membership::bootstrap::listening_time). Elections are too rare for that, and learners start none.

use std::sync::Arc;
use std::time::Duration;

use detcd_api::peer;
use detcd_raft::peers::{Peers, Purpose};
use detcd_runtime::Runtime;
use futures_util::future::join_all;
use openraft_rt::{Instant, Select2, WatchReceiver};
use tonic::{Response, Status};

use crate::leadership::Leadership;

pub(crate) struct Prober<R: Runtime> {
    pub(crate) leadership: Arc<Leadership<R>>,
    pub(crate) peers: Peers<R>,
}

impl<R: Runtime> Prober<R> {
    /// Runs until the member stops.
    pub(crate) async fn run(&self) {
        let mut metrics = self.leadership.raft.server_metrics();
        loop {
            let stored = metrics.borrow_and_update().membership_config.clone();
            let others =
                stored.nodes().map(|(id, _)| *id).filter(|id| *id != self.leadership.member_id);
            let probing = async {
                join_all(others.map(|id| self.probe(id))).await;
                std::future::pending::<()>().await;
            };
            if let Select2::First(Err(_)) = R::select2(metrics.changed(), Box::pin(probing)).await {
                return;
            }
        }
    }

    async fn probe(&self, id: u64) {
        let (heartbeat, since) = (self.leadership.heartbeat(), R::Instant::now());
        loop {
            let wait = (2 * heartbeat).saturating_sub(self.silence_of(id, since));
            if wait.is_zero() {
                let next = R::Instant::now() + heartbeat;
                self.call(id, heartbeat).await;
                R::sleep_until(next).await;
            } else {
                R::sleep(wait).await;
            }
        }
    }

    /// On the leader, the time since the member `id` answered; on other members, the time since the leader called.
    fn silence_of(&self, id: u64, since: R::Instant) -> Duration {
        if !self.leadership.is_leader() {
            return self.leadership.contact.silence();
        }
        let metrics = self.leadership.raft.metrics();
        let answered = metrics.borrow_watched().heartbeat.as_ref().and_then(|all| *all.get(&id)?);
        answered.map_or(since, |at| *at).elapsed()
    }

    async fn call(&self, id: u64, heartbeat: Duration) {
        if let Ok(Some(Ok(_))) = R::timeout(heartbeat / 4, self.ask(id)).await {
            return;
        }
        // The shared connection may lead to the member's previous process, or wait seconds for TCP's next retry.
        let Some(node) = self.leadership.node(id) else { return };
        let calling = async {
            let mut client = self.peers.new_client(id, &node, heartbeat).await.ok()?;
            let request =
                peer::ProgressRequest { cluster_id: self.peers.cluster_id(), recipient: id };
            client.progress(request).await.ok()
        };
        _ = R::timeout(self.leadership.config().election_timeout(), calling).await;
    }

    /// `None` if there is no connection to the member.
    pub(crate) async fn ask(
        &self,
        id: u64,
    ) -> Option<Result<Response<peer::ProgressReply>, Status>> {
        let mut client =
            self.peers.client(id, &self.leadership.node(id)?, Purpose::Control).await.ok()?;
        let request = peer::ProgressRequest { cluster_id: self.peers.cluster_id(), recipient: id };
        Some(client.progress(request).await)
    }
}
