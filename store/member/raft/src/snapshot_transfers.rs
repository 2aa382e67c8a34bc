//! Keeps the log that follows a snapshot while the snapshot is sent.
//!
//! openraft protects only entries that it is replicating from a purge. Under load, it would purge the entries after the
//! snapshot during the transfer. The follower would then need the next snapshot at once, and might never catch up.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use detcd_runtime::Runtime;
use openraft_rt::Instant;

/// A purge waits this long for the next chunk, or for the installation after the last chunk. The limit keeps a follower
/// whose disk hangs from filling the leader's disk.
const STALL_MAX: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(100);

/// The snapshots that are being sent. Clones share the counts.
#[derive(Debug, Clone, Default)]
pub(super) struct SnapshotTransfers(Arc<Counts>);

#[derive(Debug, Default)]
struct Counts {
    transfers: AtomicU64,
    chunks: AtomicU64,
}

/// A transfer, which ends when this value is dropped.
pub(super) struct Transfer(Arc<Counts>);

impl SnapshotTransfers {
    pub(super) fn begin(&self) -> Transfer {
        self.0.transfers.fetch_add(1, Ordering::Relaxed);
        Transfer(self.0.clone())
    }

    pub(super) fn count_chunk(&self) {
        self.0.chunks.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns when no snapshot is being sent, or when all transfers have stalled.
    pub(super) async fn ended<R: Runtime>(&self) {
        let is_sending = || self.0.transfers.load(Ordering::Relaxed) > 0;
        let (mut chunks, mut progressed_at) = (None, R::Instant::now());
        while is_sending() {
            let now = Some(self.0.chunks.load(Ordering::Relaxed));
            if now != chunks {
                (chunks, progressed_at) = (now, R::Instant::now());
            } else if progressed_at.elapsed() >= STALL_MAX {
                return tracing::warn!("purging the log, because a snapshot transfer has stalled");
            }
            R::sleep(POLL).await;
            if !is_sending() {
                // In this pause, openraft begins to send the next entries, or retries a failed transfer.
                R::sleep(POLL).await;
            }
        }
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        self.0.transfers.fetch_sub(1, Ordering::Relaxed);
    }
}
