//! Records calls which show that this member has run before and lost its data.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use detcd_runtime::stop::Stop;

/// Maximum number of recorded callers. No cluster has that many members.
const EARLY_MAX: usize = 256;

/// Clones share the records.
#[derive(Debug, Clone, Default)]
pub struct Callers {
    early: Arc<Mutex<BTreeSet<u64>>>,
    former_peer: Arc<OnceLock<u64>>,
    has_former_peer: Stop,
}

impl Callers {
    fn early(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.early.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn note_early(&self, sender: u64) {
        let mut early = self.early();
        if early.len() < EARLY_MAX {
            early.insert(sender);
        }
    }

    /// Finds a member that has called this member by its ids before it had started.
    pub fn find_early(&self, is_wanted: impl Fn(u64) -> bool) -> Option<u64> {
        self.early().iter().copied().find(|sender| is_wanted(*sender))
    }

    pub(super) fn note_former_peer(&self, sender: u64) {
        self.former_peer.get_or_init(|| sender);
        self.has_former_peer.stop();
    }

    /// Waits until a member of another cluster calls this member by its ids, although this member has founded its
    /// cluster alone and is still its only voter.
    pub async fn former_peer(&self) -> u64 {
        self.has_former_peer.stopped().await;
        *self.former_peer.get().expect("the id is set before the signal")
    }
}
