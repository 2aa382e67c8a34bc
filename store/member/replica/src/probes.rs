//! Calls the other members while the cluster is incomplete: a leader calls its silent members, and a member that hears
//! from no leader calls all others.
//!
//! A founder that has lost its disk relies on such a call to learn that its cluster exists.
//! Elections are too rare for that, and learners start none. The answers also tell a removed member of its removal, and
//! a leader without a quorum when its heartbeats are of use again.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use detcd_api::peer;
use detcd_raft::MemberNode;
use detcd_raft::peers::{Peers, Purpose};
use detcd_runtime::Runtime;
use futures_util::future::{join_all, ready};
use futures_util::stream::{self, StreamExt};
use openraft_rt::{Instant, Select2, WatchReceiver};
use tonic::{Response, Status};

use crate::leader_tracker::LeaderTracker;

/// Maximum number of concurrent connection attempts per URL. An attempt may outlast a heartbeat interval.
const ATTEMPTS_MAX: u8 = 4;

pub(crate) struct Prober<R: Runtime> {
    leadership: Arc<LeaderTracker<R>>,
    peers: Peers<R>,
    /// When each member last accepted a call.
    accepted: Mutex<BTreeMap<u64, R::Instant>>,
}

impl<R: Runtime> Prober<R> {
    pub(crate) fn new(leadership: Arc<LeaderTracker<R>>, peers: Peers<R>) -> Self {
        Self { leadership, peers, accepted: Mutex::default() }
    }

    fn accepted(&self) -> MutexGuard<'_, BTreeMap<u64, R::Instant>> {
        self.accepted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a quorum has recently answered this leader's heartbeats or probes.
    pub(crate) fn reaches_quorum(&self) -> bool {
        let patience = 2 * self.leadership.config().election_timeout();
        let metrics = self.leadership.raft.metrics();
        let (metrics, accepted) = (metrics.borrow_watched(), self.accepted());
        let is_reached = |id: &&u64| {
            let heartbeat = metrics.heartbeat.as_ref().and_then(|all| *all.get(id)?);
            let last = accepted.get(id).copied().max(heartbeat.map(|at| *at));
            **id == metrics.id || last.is_some_and(|at| at.elapsed() < patience)
        };
        let sets = metrics.membership_config.membership().get_joint_config();
        sets.iter().all(|voters| 2 * voters.iter().filter(is_reached).count() > voters.len())
    }

    fn note<T>(&self, id: u64, answer: &Result<T, Status>) {
        match answer {
            Ok(_) => _ = self.accepted().insert(id, R::Instant::now()),
            Err(status) => self.peers.note_refusal(status),
        }
    }

    /// Runs until the member stops.
    pub(crate) async fn run(&self) {
        let mut metrics = self.leadership.raft.server_metrics();
        loop {
            let stored = metrics.borrow_and_update().membership_config.clone();
            self.accepted().retain(|id, _| stored.membership().get_node(id).is_some());
            let others = stored.nodes().filter(|(id, _)| **id != self.leadership.member_id);
            let probing = async {
                join_all(others.map(|(id, node)| self.probe(*id, node))).await;
                std::future::pending::<()>().await;
            };
            // An election must not abort the calls, because they take long on a slow link.
            let changing = async {
                while metrics.borrow_and_update().membership_config == stored {
                    metrics.changed().await.ok()?;
                }
                Some(())
            };
            if let Select2::First(None) = R::select2(Box::pin(changing), Box::pin(probing)).await {
                return;
            }
        }
    }

    async fn probe(&self, id: u64, node: &MemberNode) {
        let (heartbeat, since) = (self.leadership.heartbeat(), R::Instant::now());
        let until_due = || (2 * heartbeat).saturating_sub(self.silence_of(id, since));
        let mut answered: Option<R::Instant> = None;
        loop {
            let wait = until_due();
            if !wait.is_zero() {
                R::sleep(wait).await;
                continue;
            }
            let next = R::Instant::now() + heartbeat;
            let shared = async {
                while until_due().is_zero() {
                    let retry = R::Instant::now() + heartbeat;
                    // A call on a connection to the member's previous process fails, and only closes that connection.
                    let answer = match self.ask(id).await {
                        Some(Err(_)) => self.ask(id).await,
                        answer => answer,
                    };
                    if let Some(answer) = answer {
                        return answer.is_ok();
                    }
                    R::sleep_until(retry).await;
                }
                false
            };
            // While the member answers, the link is at worst slow, and new connections would only add load.
            let recent = answered.map(|at| (2 * heartbeat).saturating_sub(at.elapsed()));
            let anew = async {
                R::sleep(recent.unwrap_or_default().max(heartbeat / 4)).await;
                self.call_on_new_connections(id, node).await;
            };
            if !matches!(R::select2(Box::pin(shared), Box::pin(anew)).await, Select2::First(false))
            {
                answered = Some(R::Instant::now());
            }
            R::sleep_until(next).await;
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

    /// Returns when the member has accepted a call. The shared connection may wait seconds for TCP's next retry, so
    /// another attempt begins at each URL in each heartbeat interval.
    async fn call_on_new_connections(&self, id: u64, node: &MemberNode) {
        let heartbeat = self.leadership.heartbeat();
        let request = peer::ProgressRequest { cluster_id: self.peers.cluster_id(), recipient: id };
        let accept_timeout = heartbeat * u32::from(ATTEMPTS_MAX);
        let attempt = |url: &String| {
            let node = MemberNode { peer_urls: vec![url.clone()], ..node.clone() };
            R::timeout(self.leadership.config().election_timeout(), async move {
                let mut client = self.peers.new_client(id, &node, accept_timeout).await.ok()?;
                Some(client.progress(request).await).inspect(|it| self.note(id, it))?.ok()
            })
        };
        let of_each_url = node.peer_urls.iter().map(|url| {
            let ticks = stream::unfold(R::Instant::now(), move |next| async move {
                R::sleep_until(next).await;
                Some(((), R::Instant::now() + heartbeat))
            });
            Box::pin(ticks.map(move |()| attempt(url)).buffer_unordered(ATTEMPTS_MAX.into()))
        });
        // A refusal may come from another member that has taken over one of the URLs.
        if !stream::select_all(of_each_url).any(|it| ready(matches!(it, Ok(Some(_))))).await {
            std::future::pending().await
        }
    }

    /// `None` if there is no connection to the member.
    pub(crate) async fn ask(
        &self,
        id: u64,
    ) -> Option<Result<Response<peer::ProgressReply>, Status>> {
        assert_ne!(id, self.leadership.member_id, "a member never probes itself");
        let mut client =
            self.peers.client(id, &self.leadership.node(id)?, Purpose::Control).await.ok()?;
        let request = peer::ProgressRequest { cluster_id: self.peers.cluster_id(), recipient: id };
        Some(client.progress(request).await).inspect(|answer| self.note(id, answer))
    }
}
