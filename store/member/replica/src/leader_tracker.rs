//! Tracks the leader, and directs leader-only requests to it.
//!
//! openraft keeps reporting a lost leader until there is a new one, and a leader without a quorum stays leader until it
//! hears of a new one. Clients must learn earlier that there is no leader. etcd's members notice this within two
//! election timeouts.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use detcd_config::Config;
use detcd_raft::leader_ops::LeaderError;
use detcd_raft::{
    LeaderContact, MemberNode, Raft, Unavailable, is_only_voter, leader_of, quorum_silence,
};
use detcd_runtime::Runtime;
use futures_util::FutureExt;
use openraft_rt::{Instant as _, WatchReceiver};

use crate::Settings;

/// Interval between checks for a leader.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The pause before the leader is asked again.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Which member must execute the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Leader {
    This,
    Other(u64),
}

/// Whether a request may be executed twice. If not, it is retried only if it was certainly not executed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Idempotent {
    Yes,
    No,
}

pub(crate) struct LeaderTracker<R: Runtime> {
    pub(crate) raft: Raft<R>,
    pub(crate) member_id: u64,
    pub(crate) settings: Settings,
    pub(crate) contact: LeaderContact<R>,
    /// The number of leaders that this member has seen since its start.
    pub(crate) changes: AtomicU64,
    /// The latest term in which this member led without an answer from a quorum, and when it first noticed that.
    pub(crate) unanswered: Mutex<Option<(u64, R::Instant)>>,
}

impl<R: Runtime> LeaderTracker<R> {
    pub(crate) fn config(&self) -> Arc<Config> {
        self.settings.current()
    }

    pub(crate) fn heartbeat(&self) -> Duration {
        Duration::from_millis(self.config().heartbeat_interval_ms)
    }

    pub(crate) fn leader(&self) -> Option<u64> {
        leader_of(&self.raft.server_metrics().borrow_watched())
    }

    pub(crate) fn term(&self) -> u64 {
        self.raft.server_metrics().borrow_watched().vote.leader_id.term
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.leader() == Some(self.member_id)
    }

    /// The leader, unless it is this member.
    pub(crate) fn remote_leader(&self) -> Option<u64> {
        self.leader().filter(|leader| *leader != self.member_id)
    }

    pub(crate) fn node(&self, id: u64) -> Option<MemberNode> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().get_node(&id).cloned()
    }

    pub(crate) fn present_leader(&self) -> Option<u64> {
        let patience = 2 * self.config().election_timeout();
        let leader = self.leader()?;
        let is_present = if leader == self.member_id {
            self.silence() < patience
        } else {
            self.contact.is_heard_within(patience)
        };
        is_present.then_some(leader)
    }

    /// How long this leader has waited for an answer of a quorum. Zero if it is the only voter.
    fn silence(&self) -> Duration {
        let known = quorum_silence(&self.raft);
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let mut unanswered = self.unanswered.lock().unwrap_or_else(PoisonError::into_inner);
        if known.is_some() || is_only_voter(&metrics.membership_config, self.member_id) {
            // After a membership change, the same term may need the first answer of another quorum.
            *unanswered = None;
            return known.unwrap_or_default();
        }
        let term = metrics.vote.leader_id.term;
        unanswered.take_if(|(known, _)| *known != term);
        unanswered.get_or_insert_with(|| (term, R::Instant::now())).1.elapsed()
    }

    /// Calls `ask` with the current leader, and retries after a leader change. The caller limits the time.
    pub(crate) async fn ask_leader<T, F>(
        &self,
        idempotent: Idempotent,
        mut ask: impl FnMut(Leader) -> F,
    ) -> Result<T, Unavailable>
    where
        F: Future<Output = Result<T, LeaderError>>,
    {
        loop {
            let id = self.await_leader().await;
            let is_this = id == self.member_id;
            let error = match ask(if is_this { Leader::This } else { Leader::Other(id) }).await {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            if let Some(reason) = failure(&error, idempotent) {
                return Err(reason);
            }
            R::sleep(RETRY_INTERVAL).await;
        }
    }

    async fn await_leader(&self) -> u64 {
        loop {
            if let Some(leader) = self.present_leader() {
                return leader;
            }
            // openraft does not report that a silent leader has become active again, so this must poll.
            Box::pin(R::sleep(POLL_INTERVAL)).await;
        }
    }

    /// Fails a request that does not finish within the request timeout.
    // An `async fn` would store `request` twice in its future.
    pub(crate) fn bounded<T>(
        &self,
        request: impl Future<Output = Result<T, Unavailable>> + Send,
    ) -> impl Future<Output = Result<T, Unavailable>> + Send {
        let limited = R::timeout(self.config().request_timeout(), request);
        limited.map(|result| result.unwrap_or_else(|_elapsed| Err(self.timeout_error())))
    }

    /// The error for a request that timed out: `Timeout` if this member has a live leader, else `NoLeader`.
    pub(crate) fn timeout_error(&self) -> Unavailable {
        match self.present_leader() {
            Some(_) => Unavailable::Timeout,
            None => Unavailable::NoLeader,
        }
    }

    /// Waits until this member no longer follows `leader`.
    pub(crate) async fn until_replaced(&self, leader: u64) {
        let mut metrics = self.raft.server_metrics();
        while leader_of(&metrics.borrow_and_update()) == Some(leader) {
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns once this member has gone an election timeout without hearing from a leader.
    pub(crate) async fn until_silent(&self) {
        let patience: Duration = self.config().election_timeout();
        loop {
            let silence = self.contact.silence();
            if silence >= patience {
                return;
            }
            R::sleep(patience - silence).await;
        }
    }
}

/// The error for the client. `None` means that the request should be retried.
fn failure(error: &LeaderError, idempotent: Idempotent) -> Option<Unavailable> {
    match error {
        LeaderError::NotLeader | LeaderError::NoQuorum => None,
        LeaderError::LeadershipLost if idempotent == Idempotent::Yes => None,
        LeaderError::LeadershipLost => Some(Unavailable::LeaderChanged),
        LeaderError::TooManyRequests => Some(Unavailable::TooManyRequests),
        LeaderError::Stopped => Some(Unavailable::Stopped),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_with_an_unknown_outcome_is_retried_only_if_idempotent() {
        assert_eq!(failure(&LeaderError::NotLeader, Idempotent::No), None);
        assert_eq!(failure(&LeaderError::LeadershipLost, Idempotent::Yes), None);
        let changed = Some(Unavailable::LeaderChanged);
        assert_eq!(failure(&LeaderError::LeadershipLost, Idempotent::No), changed);
    }
}
