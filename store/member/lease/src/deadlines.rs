//! Shares the deadlines of leases between the applier, which reports grants and revocations, and the lessor, which
//! revokes expired leases.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use detcd_machine::{LeaseGrant, LeaseOutcome, Outcome};
use detcd_runtime::Runtime;
use detcd_state::Answer;
use openraft_rt::{AsyncRuntime, Instant};
use tokio::sync::Notify;

use super::expiry::ExpiryQueue;

pub(super) type InstantOf<R> = <R as AsyncRuntime>::Instant;

/// The deadlines of all leases on the leader. Clones share the deadlines.
pub struct Deadlines<R: Runtime> {
    inner: Arc<Inner<R>>,
}

struct Inner<R: Runtime> {
    expiry: Mutex<ExpiryQueue<InstantOf<R>>>,
    granted: Notify,
}

impl<R: Runtime> Clone for Deadlines<R> {
    fn clone(&self) -> Self {
        Self { inner: self.inner.clone() }
    }
}

impl<R: Runtime> Deadlines<R> {
    /// Starts without any deadline, because the member does not lead yet.
    pub fn new(checkpoint_interval: Duration) -> Self {
        let expiry = Mutex::new(ExpiryQueue::new(checkpoint_interval));
        Self { inner: Arc::new(Inner { expiry, granted: Notify::new() }) }
    }

    /// Updates the deadlines after a grant or a revocation. Must be called for every applied command, in log order.
    pub fn applied(&self, answer: &Answer) {
        let Ok(Outcome::Lease(outcome)) = &answer.outcome else { return };
        match outcome {
            LeaseOutcome::Granted(LeaseGrant { id, ttl }) => {
                self.expiry().granted(*id, *ttl, InstantOf::<R>::now());
                self.inner.granted.notify_one();
            }
            LeaseOutcome::Revoked { id } => self.expiry().revoked(*id),
            LeaseOutcome::Checkpointed => {}
        }
    }

    pub(super) fn expiry(&self) -> MutexGuard<'_, ExpiryQueue<InstantOf<R>>> {
        self.inner.expiry.lock().expect("no panic happens under the lock")
    }

    /// Waits for a grant. Returns at once if a lease was granted since the last call.
    pub(super) async fn grant(&self) {
        self.inner.granted.notified().await;
    }
}
