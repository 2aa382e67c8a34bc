//! Limits the unanswered proposals of a leader.
//!
//! Unanswered proposals stay in memory, so a leader with a stalled disk or without a quorum must refuse new ones at
//! some point. A client that gives up frees no memory, because Raft still holds its proposal. Therefore a proposal
//! counts until Raft has answered it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use detcd_runtime::Runtime;
use openraft::alias::{OneshotReceiverOf, OneshotSenderOf};
use openraft::raft::responder::Responder;
use openraft::type_config::TypeConfigExt as _;
use openraft_rt::OneshotSender as _;

use super::TypeConfig;
use super::lease_grants::Claim;

/// Maximum number of proposals in flight. etcd has the same limit on entries that are committed but not yet applied.
const PROPOSALS_MAX: usize = 5000;
/// Maximum total size of the proposals in flight, in bytes.
const BYTES_MAX: usize = 256 << 20;

/// The proposals in flight. Clones share the count.
#[derive(Debug, Clone, Default)]
pub(super) struct InFlight {
    held: Arc<Mutex<Held>>,
}

#[derive(Debug, Default)]
struct Held {
    proposals: usize,
    bytes: usize,
}

/// Counts a proposal as in flight until this guard is dropped.
#[derive(Debug)]
pub(super) struct Admitted {
    by: InFlight,
    bytes: usize,
}

impl InFlight {
    /// Counts a proposal of this size as in flight; `None` if the leader must refuse the proposal. If no other proposal
    /// is in flight, any size is accepted.
    pub(super) fn admit(&self, bytes: usize) -> Option<Admitted> {
        let mut held = self.held();
        let is_full =
            held.proposals >= PROPOSALS_MAX || held.bytes.saturating_add(bytes) > BYTES_MAX;
        if is_full && held.proposals > 0 {
            return None;
        }
        held.proposals += 1;
        held.bytes += bytes;
        Some(Admitted { by: self.clone(), bytes })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.held().proposals == 0
    }

    fn held(&self) -> MutexGuard<'_, Held> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        let mut held = self.by.held();
        held.proposals -= 1;
        held.bytes -= self.bytes;
        assert!(held.proposals > 0 || held.bytes == 0, "only proposals hold bytes");
    }
}

/// Passes Raft's response to the proposer. After that, the proposal no longer counts as in flight.
pub struct Answering<R: Runtime, T: Send + 'static> {
    answer: OneshotSenderOf<TypeConfig<R>, T>,
    admitted: Option<Admitted>,
    grant: Option<Claim>,
}

impl<R: Runtime, T: Send + 'static> Answering<R, T> {
    /// Creates a responder and its receiver. `admitted` is `None` for the leader's own proposals, which are not
    /// counted.
    pub(super) fn new(
        admitted: Option<Admitted>,
        grant: Option<Claim>,
    ) -> (Self, OneshotReceiverOf<TypeConfig<R>, T>) {
        let (answer, answered) = TypeConfig::<R>::oneshot();
        (Self { answer, admitted, grant }, answered)
    }
}

impl<R: Runtime, T: Send + 'static> Responder<TypeConfig<R>, T> for Answering<R, T> {
    fn on_complete(self, result: T) {
        drop((self.admitted, self.grant));
        // Sending fails if the proposer has stopped waiting.
        let _ = self.answer.send(result);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn g94_proposals_beyond_the_limit_are_refused_until_one_is_answered() {
        let in_flight = InFlight::default();
        let mut held: Vec<Admitted> = (0..PROPOSALS_MAX)
            .map(|number| in_flight.admit(100).unwrap_or_else(|| panic!("{number} is too many")))
            .collect();
        assert!(in_flight.admit(0).is_none());
        held.pop();
        assert!(in_flight.admit(0).is_some());
    }

    #[test]
    fn g94_the_total_size_of_proposals_in_flight_is_limited() {
        let in_flight = InFlight::default();
        let half = in_flight.admit(BYTES_MAX / 2);
        assert!(half.is_some() && in_flight.admit(BYTES_MAX / 2 + 1).is_none());
        let rest = in_flight.admit(BYTES_MAX / 2);
        assert!(rest.is_some() && in_flight.admit(1).is_none());
        drop((half, rest));
        let huge = in_flight.admit(2 * BYTES_MAX);
        assert!(huge.is_some(), "a lone proposal is admitted at any size");
        assert!(in_flight.admit(1).is_none());
    }
}
