//! Limits a frequent log message to one per minute.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use detcd_runtime::Runtime;
use openraft_rt::{AsyncRuntime, Instant};

pub struct Throttle<R: Runtime>(Option<<R as AsyncRuntime>::Instant>);

impl<R: Runtime> Default for Throttle<R> {
    fn default() -> Self {
        Self(None)
    }
}

impl<R: Runtime> Throttle<R> {
    pub fn is_due(&mut self) -> bool {
        let is_due = self.0.is_none_or(|last| last.elapsed() >= Duration::from_secs(60));
        if is_due {
            self.0 = Some(<R as AsyncRuntime>::Instant::now());
        }
        is_due
    }
}

/// One [`Throttle`] for each kind of message. The number of kinds must be bounded. Clones share the throttles.
pub struct KeyedThrottle<R: Runtime, K>(Arc<Mutex<BTreeMap<K, Throttle<R>>>>);

impl<R: Runtime, K> Default for KeyedThrottle<R, K> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<R: Runtime, K> Clone for KeyedThrottle<R, K> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<R: Runtime, K: Ord> KeyedThrottle<R, K> {
    pub fn is_due(&self, kind: K) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(kind).or_default().is_due()
    }
}
