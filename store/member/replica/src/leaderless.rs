//! When the cluster has had no leader for some time, closes the client streams that require one.
//!
//! One task checks for all streams, because thousands of separate timers would be expensive.

use std::sync::{Mutex, PoisonError};

use detcd_runtime::Runtime;
use detcd_runtime::stop::Stop;
use openraft_rt::{AsyncRuntime, Instant};

use crate::leader_tracker::LeaderTracker;

/// Streams that require a leader are closed after this many election timeouts without one.
const PATIENCE: u32 = 3;

/// Number of leader checks per election timeout.
const CHECKS: u32 = 4;

/// Holds the signal that closes the client streams that require a leader. A signal fires only once, so it is replaced
/// when there is a leader again.
#[derive(Debug, Default)]
pub(super) struct Leaderless {
    signal: Mutex<Stop>,
}

impl Leaderless {
    fn signal(&self) -> Stop {
        self.signal.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn renew(&self) {
        assert!(self.signal().is_stopped(), "a signal wakes its streams before it is replaced");
        *self.signal.lock().unwrap_or_else(PoisonError::into_inner) = Stop::default();
    }

    /// Returns when there has been no leader for three election timeouts.
    pub(crate) async fn wait(&self) {
        self.signal().stopped().await;
    }

    /// Checks periodically whether there is a leader. Wakes the callers of `wait` after `PATIENCE`
    /// election timeouts without one.
    pub(crate) async fn run<R: Runtime>(&self, leadership: &LeaderTracker<R>) {
        let timeout = leadership.config().election_timeout();
        let mut led_at = <R as AsyncRuntime>::Instant::now();
        loop {
            R::sleep(timeout / CHECKS).await;
            let signal = self.signal();
            if leadership.present_leader().is_some() {
                led_at = Instant::now();
                if signal.is_stopped() {
                    self.renew();
                }
            } else if led_at.elapsed() >= PATIENCE * timeout {
                signal.stop();
            }
        }
    }
}
