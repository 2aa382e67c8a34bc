//! Transfers leadership on request.

use detcd_raft::{is_voter, leader_of, leads};
use detcd_runtime::Runtime;
use openraft_rt::WatchReceiver;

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

impl<R: Runtime> Replica<R> {
    /// Waits until all proposals of this leader are answered.
    pub async fn settled(&self) {
        self.inner.lessor.local().settled().await;
    }

    /// Transfers leadership to `target` and returns when `target` is the leader.
    pub async fn move_leader(&self, target: u64) -> Result<(), MoveError> {
        let mut metrics = self.inner.leadership.raft.server_metrics();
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
        self.inner.leadership.raft.trigger().transfer_leader(target).await.map_err(stopped)?;
        let moved = async {
            while leader_of(&metrics.borrow_and_update()) != Some(target) {
                if metrics.changed().await.is_err() {
                    return Err(MoveError::Unavailable(Unavailable::Stopped));
                }
            }
            Ok(())
        };
        let limit = self.config().request_timeout();
        R::timeout(limit, moved).await.unwrap_or(Err(MoveError::Timeout))
    }
}
