//! Overrides a member's size limits, so that even a short run reaches limits that normally take a lot of data.

use std::time::Duration;

use detcd_node::config::Config;

/// The default size of a log segment in simulations. It is small, so that a run fills several segments.
const SEGMENT_BYTES: u64 = 64 << 10;
/// Log segments up to this size count as small: a few entries fill them.
const SMALL_SEGMENT_BYTES: u64 = 8 << 10;
/// A chunk may hold this many bytes per row, as with the member's default limits.
const BYTES_PER_ROW: usize = 1 << 10;
/// With tiny sizes, a member syncs after each chunk of a snapshot, or several times per entry of its backlog.
const EXTRA_SYNCS: u32 = 1_000;

/// Overrides for a member's size limits. A field that is `None` keeps the member's default, except that `segment_bytes`
/// defaults to `SEGMENT_BYTES`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sizes {
    /// The number of keys or rows that a member processes before it lets other tasks run.
    pub chunk_rows: Option<usize>,
    /// The size of each cache (for rows, database pages and log entries), in bytes.
    pub cache_bytes: Option<usize>,
    /// The size of the changes that may wait for a database commit before the member stops applying entries.
    pub pending_bytes: Option<usize>,
    /// The size of a log segment in bytes.
    pub segment_bytes: Option<u64>,
    /// The time between two checkpoints of a lease's remaining time.
    pub checkpoint_interval: Option<Duration>,
}

impl Sizes {
    /// How many more syncs a recovery may need than with the default sizes.
    pub(crate) fn extra_syncs(&self) -> u32 {
        let syncs_snapshot_chunks = self.chunk_rows.is_some() && self.cache_bytes.is_some();
        let commits_single_entries = self.pending_bytes.is_some();
        if syncs_snapshot_chunks || commits_single_entries { EXTRA_SYNCS } else { 0 }
    }

    /// How many more times a write may wait for a busy disk than with the default sizes.
    pub(crate) fn extra_disk_waits(&self) -> u32 {
        let starts_segment = self.segment_bytes.is_some_and(|bytes| bytes <= SMALL_SEGMENT_BYTES);
        let reads_log = self.cache_bytes.is_some();
        let awaits_commit = self.pending_bytes.is_some();
        [starts_segment, reads_log, awaits_commit].into_iter().map(u32::from).sum()
    }

    pub(crate) fn apply(&self, config: &mut Config) {
        config.wal_segment_bytes = self.segment_bytes.unwrap_or(SEGMENT_BYTES);
        if let Some(interval) = self.checkpoint_interval {
            config.lease_checkpoint_interval = interval;
        }
        let sizes = &mut config.sizes;
        if let Some(rows) = self.chunk_rows {
            sizes.chunk_rows = rows;
            sizes.chunk_bytes = rows.saturating_mul(BYTES_PER_ROW);
            sizes.txn_attempts = sizes.txn_attempts.min(rows);
            // Commits several changes at once, because one commit per change would take most of the run's time.
            sizes.flush_changes = 5 * rows;
        }
        if let Some(bytes) = self.pending_bytes {
            sizes.pending_bytes = bytes;
        }
        if let Some(bytes) = self.cache_bytes {
            (sizes.row_cache_bytes, sizes.page_cache_bytes) = (bytes, bytes);
            (sizes.log_cache_bytes, sizes.unsynced_bytes) = (bytes, bytes);
        }
    }
}
