//! Tells who leads, and transfers leadership on request.

use detcd_raft::LeaderContact;
use detcd_raft::{is_voter, leader_of, leads};
use detcd_runtime::Runtime;
use openraft_rt::WatchReceiver;
use std::sync::atomic::Ordering;

use crate::{Replica, Unavailable};

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MoveError {
    #[error("not the leader")]
    NotLeader,
    /// The target is not a voter.
    #[error("bad leader transferee")]
    BadTransferee,
    /// The target did not become leader in time.
    #[error("leader transfer took too long")]
    Timeout,
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

/// Who leads, and whether this member is in contact with the leader.
#[derive(Debug, Clone, Copy)]
pub struct Leadership<'a, R: Runtime> {
    replica: &'a Replica<R>,
}

impl<R: Runtime> Replica<R> {
    pub fn leadership(&self) -> Leadership<'_, R> {
        Leadership { replica: self }
    }
}

impl<'a, R: Runtime> Leadership<'a, R> {
    /// Whether this leader has recently heard from a quorum, inside or outside of Raft.
    pub fn reaches_quorum(self) -> bool {
        self.present_leader().is_some() || self.replica.inner.prober.reaches_quorum()
    }

    /// Measures the time since the leader's last message.
    pub fn leader_contact(self) -> &'a LeaderContact<R> {
        &self.replica.inner.leadership.contact
    }

    /// The leader that this member follows, or this member's own id if it is the leader. The leader may be unreachable;
    /// see [`present_leader`](Self::present_leader).
    pub fn leader(self) -> Option<u64> {
        self.replica.inner.leadership.leader()
    }

    /// The leader. `None` if the leader has been silent for two election timeouts, or if this member is the leader and
    /// has not heard from a quorum for that long.
    pub fn present_leader(self) -> Option<u64> {
        self.replica.inner.leadership.present_leader()
    }

    /// Whether the member is leader, or has heard from a leader within an election timeout.
    pub fn has_contact(self) -> bool {
        let leadership = &self.replica.inner.leadership;
        leadership.is_leader()
            || leadership.contact.silence() < self.replica.config().election_timeout()
    }

    /// Returns when there has been no leader for three election timeouts.
    pub async fn wait_until_leaderless(self) {
        self.replica.inner.leaderless.wait().await;
    }

    /// The number of leaders that this member has seen since its start.
    pub fn leader_changes(self) -> u64 {
        self.replica.inner.leadership.changes.load(Ordering::Relaxed)
    }

    pub fn count_leader_change(self) {
        self.replica.inner.leadership.changes.fetch_add(1, Ordering::Relaxed);
    }

    /// Waits until all proposals of this leader are answered.
    pub async fn settled(self) {
        self.replica.inner.lessor.local().settled().await;
    }

    /// Transfers leadership to `target` and returns when a quorum has confirmed it as the leader.
    pub async fn move_leader(self, target: u64) -> Result<(), MoveError> {
        let mut metrics = self.replica.inner.leadership.raft.server_metrics();
        {
            let now = metrics.borrow_and_update();
            if !leads(&now) {
                return Err(MoveError::NotLeader);
            }
            if !is_voter(&now.membership_config, target) {
                return Err(MoveError::BadTransferee);
            }
            if now.id == target {
                return Ok(());
            }
        }
        let stopped = |_| MoveError::Unavailable(Unavailable::Stopped);
        self.replica
            .inner
            .leadership
            .raft
            .trigger()
            .transfer_leader(target)
            .await
            .map_err(stopped)?;
        let moved = async {
            loop {
                // This report may be outdated, so ask for a read index. Only a leader with a quorum can give one.
                if leader_of(&metrics.borrow_and_update()) == Some(target) {
                    self.replica.inner.reads.read_index().await?;
                    if self.leader() == Some(target) {
                        return Ok(());
                    }
                }
                if metrics.changed().await.is_err() {
                    return Err(MoveError::Unavailable(Unavailable::Stopped));
                }
            }
        };
        let limit = self.replica.config().request_timeout();
        R::timeout(limit, moved).await.unwrap_or(Err(MoveError::Timeout))
    }
}
