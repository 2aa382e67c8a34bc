//! Reports up to which position on the disk a log is durable. Observers compare this with the disk's content.

use std::sync::{Arc, Mutex, PoisonError};

/// All bytes before this position, and all earlier files of the log, are durable.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Reach {
    pub file: Arc<str>,
    /// The end of the last durable batch.
    pub bytes: u64,
}

/// Gives access to the current position without keeping the log open.
#[derive(Debug, Clone, Default)]
pub struct Reached(Arc<Mutex<Reach>>);

impl Reached {
    pub fn now(&self) -> Reach {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn set(&self, reach: Reach) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = reach;
    }
}
