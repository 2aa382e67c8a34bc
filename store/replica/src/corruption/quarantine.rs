//! Keeps wrong data from spreading. One snapshot from a wrong leader could create a majority for that data.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Mutex, MutexGuard, PoisonError};

use detcd_runtime::Runtime;

use crate::Replica;

#[derive(Default)]
pub(crate) struct Quarantine {
    is_active: AtomicBool,
    suspects: Mutex<BTreeSet<u64>>,
}

impl<R: Runtime> Replica<R> {
    /// A quarantined member takes no part in Raft.
    pub fn set_quarantined(&self, is_quarantined: bool) {
        self.inner.quarantine.is_active.store(is_quarantined, SeqCst);
        self.inner.leadership.raft.runtime_config().elect(!is_quarantined);
    }

    pub(crate) fn is_quarantined(&self) -> bool {
        self.inner.quarantine.is_active.load(SeqCst)
    }

    /// The members that differed from a majority when this member started. Their snapshots are refused.
    pub(crate) fn suspects(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.inner.quarantine.suspects.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
