//! Transfers the leadership of a stopping member, so that clients need not wait for an election.

use std::time::Duration;

use detcd_raft::leads;
use detcd_runtime::Runtime;
use openraft_rt::WatchReceiver;

use super::Node;

/// How long the leader waits for a quorum of the other voters to catch up.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(1);
/// Timeout for each of two steps: transferring leadership, and answering requests that other members have forwarded.
const STEP_LIMIT: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(10);

async fn until<R: Runtime>(limit: Duration, is_so: impl Fn() -> bool + Send + Sync) {
    let polling = async {
        while !is_so() {
            R::sleep(POLL).await;
        }
    };
    _ = R::timeout(limit, polling).await;
}

impl<R: Runtime> Node<R> {
    /// Returns whether this member was the leader and has been replaced.
    pub(super) async fn hand_over(&self) -> bool {
        if !leads(&self.raft.server_metrics().borrow_watched()) {
            return false;
        }
        // Until a restarted voter has caught up, the others may need this member to commit anything.
        let committed = self.replica.status().raft_index;
        let quorum =
            self.raft.server_metrics().borrow_watched().membership_config.voter_ids().count() / 2
                + 1;
        let have_caught_up =
            || self.successors().iter().take(quorum).all(|(matched, _)| *matched >= committed);
        until::<R>(CATCH_UP_LIMIT, have_caught_up).await;
        let Some(&(_, successor)) = self.successors().first() else { return false };
        if self.raft.trigger().transfer_leader(successor).await.is_err() {
            return false;
        }
        // This member stops leading when the successor asks for its vote, which is before the successor leads.
        let is_replaced =
            || self.replica.leadership().leader().is_some_and(|id| id != self.replica.member_id());
        until::<R>(STEP_LIMIT, || is_replaced() || !self.replica.peers().is_connected(successor))
            .await;
        if !is_replaced() {
            tracing::warn!(successor = format!("{successor:x}"), "leadership transfer timed out");
        }
        is_replaced()
    }

    /// Answers the commands that other members have forwarded to this former leader.
    pub(super) async fn answer_forwarded(&self) {
        // Followers forward commands to this member until they hear from the new leader. They can repeat a command that
        // is refused, but not one whose connection breaks.
        R::sleep(2 * self.replica.heartbeat()).await;
        _ = R::timeout(STEP_LIMIT, self.replica.leadership().settled()).await;
    }

    /// The other connected voters as (last replicated index, id), with the longest log first.
    fn successors(&self) -> Vec<(u64, u64)> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let replication = metrics.replication.unwrap_or_default();
        let matched =
            |id: u64| replication.get(&id).copied().flatten().map_or(0, |last| last.index);
        let others = metrics.membership_config.voter_ids().filter(|id| *id != metrics.id);
        let connected = others.filter(|id| self.replica.peers().is_connected(*id));
        let mut successors: Vec<_> = connected.map(|id| (matched(id), id)).collect();
        successors.sort_unstable_by(|one, other| other.cmp(one));
        successors
    }
}
