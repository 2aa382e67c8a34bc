//! Executes leader-only requests: on this member if it is the leader, otherwise by forwarding them to the leader.

use std::time::Duration;

use detcd_raft::leader_ops::LeaderError;
use detcd_runtime::Runtime;

use super::{Replica, Unavailable};

/// The pause before the leader is asked again (G59).
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Which member must execute the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Leader {
    This,
    Other(u64),
}

/// Whether a request may be executed twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Twice {
    /// A second execution has no further effect.
    Harmless,
    /// A second execution would have an effect. The request is retried only if it was certainly not executed.
    Harmful,
}

impl<R: Runtime> Replica<R> {
    /// Calls `ask` with the current leader, and retries after a leader change. A `Twice::Harmful` request is retried
    /// only if it was certainly not executed.
    pub(super) async fn ask_leader<T, F>(
        &self,
        twice: Twice,
        mut ask: impl FnMut(Leader) -> F,
    ) -> Result<T, Unavailable>
    where
        F: Future<Output = Result<T, LeaderError>>,
    {
        loop {
            let id = self.await_leader().await?;
            let is_this = id == self.inner.member_id;
            let error = match ask(if is_this { Leader::This } else { Leader::Other(id) }).await {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            if let Some(reason) = failure(&error, twice) {
                return Err(reason);
            }
            R::sleep(RETRY_INTERVAL).await;
        }
    }
}

/// The error for the client. `None` means that the request should be retried.
fn failure(error: &LeaderError, twice: Twice) -> Option<Unavailable> {
    match error {
        LeaderError::NotLeader => None,
        LeaderError::LeadershipLost if twice == Twice::Harmless => None,
        LeaderError::LeadershipLost => Some(Unavailable::LeaderChanged),
        LeaderError::NoQuorum => Some(Unavailable::NoQuorum),
        LeaderError::TooManyRequests => Some(Unavailable::TooManyRequests),
        LeaderError::Stopped => Some(Unavailable::Stopped),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_with_an_unknown_outcome_is_retried_only_if_idempotent() {
        assert_eq!(failure(&LeaderError::NotLeader, Twice::Harmful), None);
        assert_eq!(failure(&LeaderError::LeadershipLost, Twice::Harmless), None);
        let changed = Some(Unavailable::LeaderChanged);
        assert_eq!(failure(&LeaderError::LeadershipLost, Twice::Harmful), changed);
    }

    #[test]
    fn a_leader_without_a_quorum_is_not_asked_again() {
        // The error is returned without a retry, so that the client can try another member that may reach a quorum.
        for twice in [Twice::Harmless, Twice::Harmful] {
            assert_eq!(failure(&LeaderError::NoQuorum, twice), Some(Unavailable::NoQuorum));
        }
    }
}
