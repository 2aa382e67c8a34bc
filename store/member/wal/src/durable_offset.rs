//! Reports the file and offset up to which the log is durable. The simulator's checkers compare this with the disk's
//! content.

use std::sync::{Arc, Mutex, PoisonError};

/// The file and offset up to which the WAL is synced. All earlier segment files are synced completely.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DurableEnd {
    pub file: Arc<str>,
    /// The file offset at which the last durable batch ends.
    pub bytes: u64,
}

/// A handle for reading the durable end of the log. It does not keep the log open.
#[derive(Debug, Clone, Default)]
pub struct DurableEndReader(Arc<Mutex<DurableEnd>>);

impl DurableEndReader {
    pub fn now(&self) -> DurableEnd {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn set(&self, reach: DurableEnd) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = reach;
    }
}
