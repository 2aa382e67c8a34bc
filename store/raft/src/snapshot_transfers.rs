//! Keeps the log that follows a snapshot while the snapshot is sent.
//!
//! openraft protects only entries that it is replicating from a purge. Under load, it would purge the entries after the
//! snapshot during the transfer. The follower would then need the next snapshot at once, and might never catch up.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use detcd_runtime::Runtime;

/// The longest delay of a purge. It limits the log if a follower's disk hangs during a transfer.
const DELAY_MAX: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(100);

/// Counts the snapshots that are being sent. Clones share the count.
#[derive(Debug, Clone, Default)]
pub(super) struct SnapshotTransfers(Arc<AtomicUsize>);

/// A transfer, which ends when this value is dropped.
pub(super) struct Transfer(SnapshotTransfers);

impl SnapshotTransfers {
    pub(super) fn begin(&self) -> Transfer {
        self.0.fetch_add(1, Ordering::Relaxed);
        Transfer(self.clone())
    }

    /// Returns when no snapshot is being sent, or after [`DELAY_MAX`].
    pub(super) async fn ended<R: Runtime>(&self) {
        let is_sending = || self.0.load(Ordering::Relaxed) > 0;
        if !is_sending() {
            return;
        }
        let waiting = async {
            while is_sending() {
                R::sleep(POLL).await;
            }
            // openraft needs a moment to begin replicating the entries after the snapshot.
            R::sleep(POLL).await;
        };
        if R::timeout(DELAY_MAX, waiting).await.is_err() {
            tracing::warn!("purging the log although a snapshot is still being sent");
        }
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}
