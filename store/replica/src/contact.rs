//! Determines whether this member has contact with a leader or, as the leader, with a quorum.
//!
//! openraft keeps reporting a lost leader until there is a new one, and a leader without a quorum stays leader until it
//! hears of a new one. Clients must learn earlier that there is no leader. etcd's members notice this within two
//! election timeouts (K12, K26).

use std::time::Duration;

use detcd_raft::quorum_silence;
use detcd_runtime::Runtime;

use super::{Replica, Unavailable};

/// Interval between checks for a leader.
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

impl<R: Runtime> Replica<R> {
    /// Whether the member is leader, or has heard from a leader within an election timeout.
    pub fn has_contact(&self) -> bool {
        let leads = self.leader() == Some(self.inner.member_id);
        leads || self.inner.leader_contact.silence() < self.config().election_timeout()
    }

    /// The leader. `None` if the leader has been silent for two election timeouts, or if this member is the leader and
    /// has not heard from a quorum for that long.
    pub fn present_leader(&self) -> Option<u64> {
        let patience = 2 * self.config().election_timeout();
        let leader = self.leader()?;
        let is_present = if leader == self.inner.member_id {
            quorum_silence(&self.inner.raft).is_none_or(|silence| silence < patience)
        } else {
            self.inner.leader_contact.is_heard_within(patience)
        };
        is_present.then_some(leader)
    }

    /// Waits for a leader for at most two election timeouts. etcd instead waits for the whole request timeout.
    pub(super) async fn await_leader(&self) -> Result<u64, Unavailable> {
        if let Some(leader) = self.present_leader() {
            return Ok(leader);
        }
        let waiting = async {
            loop {
                if let Some(leader) = self.present_leader() {
                    return leader;
                }
                // openraft does not report that a silent leader has become active again, so this must poll.
                R::sleep(LOOK_INTERVAL).await;
            }
        };
        let patience = 2 * self.config().election_timeout();
        Box::pin(R::timeout(patience, waiting)).await.map_err(|_elapsed| Unavailable::NoLeader)
    }

    /// The error for a request that timed out: `Timeout` if this member has a live leader, else `ConnectionLost` (E51).
    pub(super) fn too_late(&self) -> Unavailable {
        match self.present_leader() {
            Some(_) => Unavailable::Timeout,
            None => Unavailable::ConnectionLost,
        }
    }
}
