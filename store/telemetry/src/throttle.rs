//! Limits a frequent log message to one per minute.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use detcd_runtime::Runtime;
use openraft_rt::{AsyncRuntime, Instant};

pub struct Reminder<R: Runtime>(Option<<R as AsyncRuntime>::Instant>);

impl<R: Runtime> Default for Reminder<R> {
    fn default() -> Self {
        Self(None)
    }
}

impl<R: Runtime> Reminder<R> {
    pub fn is_due(&mut self) -> bool {
        let is_due = self.0.is_none_or(|last| last.elapsed() >= Duration::from_secs(60));
        if is_due {
            self.0 = Some(<R as AsyncRuntime>::Instant::now());
        }
        is_due
    }
}

/// One [`Reminder`] for each kind of message. The number of kinds must be bounded. Clones share the reminders.
pub struct Reminders<R: Runtime, K>(Arc<Mutex<BTreeMap<K, Reminder<R>>>>);

impl<R: Runtime, K> Default for Reminders<R, K> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<R: Runtime, K> Clone for Reminders<R, K> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<R: Runtime, K: Ord> Reminders<R, K> {
    pub fn is_due(&self, kind: K) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(kind).or_default().is_due()
    }
}
