//! Starts an election without waiting for the election timeout when the leader's process has died.
//!
//! The leader's kernel then closes its connections and refuses new ones. A follower that sees both ends its leader
//! lease and starts a pre-vote. One mistaken follower cannot depose a live leader, because a quorum must grant the
//! pre-vote. Safety does not depend on leader leases: every read is confirmed by a quorum.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use detcd_raft::peers::{Peers, Purpose};
use detcd_runtime::Runtime;
use openraft::raft::TransferLeaderRequest;
use openraft_rt::WatchReceiver;

use crate::leader_tracker::LeaderTracker;

/// A dying process closes its sockets one by one, so its port may still be open at the first probe.
const PROBES: usize = 4;
const PROBE_PAUSE: Duration = Duration::from_millis(5);

pub(crate) struct Failover<R: Runtime> {
    pub(crate) leadership: Arc<LeaderTracker<R>>,
    pub(crate) peers: Peers<R>,
}

impl<R: Runtime> Failover<R> {
    /// Runs until the member stops.
    pub(crate) async fn run(&self) {
        loop {
            self.leadership.contact.stream_ended().await;
            if let Some(leader) = self.leadership.remote_leader() {
                R::select2(self.leadership.until_replaced(leader), self.replace_if_dead(leader))
                    .await;
            }
        }
    }

    /// Whether this member has ended the lease of a leader that is still sending. openraft does not renew such a lease
    /// within the term, so the caller must refuse pre-votes in its place.
    pub(crate) fn suspected_leader_is_alive(&self) -> bool {
        let lease = Duration::from_millis(self.leadership.raft.config().election_timeout_max);
        let contact = &self.leadership.contact;
        contact.is_suspicion_refuted() && contact.is_heard_within(lease)
    }

    /// Delays the answer to a pre-vote that would split the vote. A refusal could block the only member that can win.
    pub(crate) async fn finish_campaign_before(&self, rival: u64) {
        let finished = async {
            while self.peers.campaigns_before(rival) {
                R::sleep(PROBE_PAUSE).await;
            }
        };
        _ = R::timeout(self.leadership.config().election_timeout() / 2, finished).await;
    }

    async fn replace_if_dead(&self, leader: u64) {
        assert_ne!(leader, self.leadership.member_id, "only a follower ends a leader's lease");
        let raft = &self.leadership.raft;
        let metrics = raft.server_metrics().borrow_watched().clone();
        if metrics.current_leader != Some(leader) || !self.refuses_connections(leader).await {
            return;
        }
        tracing::debug!(leader = format!("{leader:x}"), "the leader refuses connections");
        self.leadership.contact.suspect(metrics.vote.leader_id.term);
        // openraft has no call to end a leader lease. But it ends the lease when it learns of a leadership transfer,
        // and does nothing more unless this member is the target.
        let transfer = TransferLeaderRequest::new(metrics.vote, leader, None);
        if raft.handle_transfer_leader(transfer).await.is_err() {
            return;
        }
        // The other followers need a moment to end their leases, too.
        R::sleep(2 * PROBE_PAUSE).await;
        // Voters take turns in the order of their ids, so that they do not split the vote.
        let earlier = metrics
            .membership_config
            .voter_ids()
            .filter(|id| *id != leader && *id < metrics.id)
            .count();
        R::sleep(Duration::from_millis(
            earlier as u64 * self.leadership.config().heartbeat_interval_ms,
        ))
        .await;
        // Triggering fails only if Raft has stopped.
        _ = raft.trigger().elect(true).await;
    }

    async fn refuses_connections(&self, member: u64) -> bool {
        let Some(node) = self.leadership.node(member) else { return false };
        for _ in 0..PROBES {
            let connected = self.peers.client(member, &node, Purpose::Control).await;
            if connected.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused) {
                return true;
            }
            R::sleep(PROBE_PAUSE).await;
        }
        false
    }
}
