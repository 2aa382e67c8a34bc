//! Tuning parameters for batches and caches. They matter only for large stores.

use std::time::Duration;

/// Sizes of batches and caches.
///
/// The defaults suit stores of any size. Tests and simulations set tiny values, so that a dozen keys exercise the code
/// for large stores: chunked reads, cache eviction, and database copies with several fsyncs. The member lets other
/// tasks run between two chunks. See also [`Config::wal_segment_bytes`], [`Config::flush_interval`] and
/// [`Config::lease_checkpoint_interval`].
///
/// [`Config::wal_segment_bytes`]: super::Config::wal_segment_bytes
/// [`Config::flush_interval`]: super::Config::flush_interval
/// [`Config::lease_checkpoint_interval`]: super::Config::lease_checkpoint_interval
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sizes {
    /// Maximum number of keys or rows in a chunk; at least 1. Range reads, compactions, hashes of the key space,
    /// defragmentations, restarts and lagging watchers read the database in chunks. A read of more than half a chunk
    /// is not cached.
    pub chunk_rows: usize,
    /// A chunk ends when its rows reach this size in bytes, even if it has fewer than `chunk_rows` rows. Also limits
    /// the messages of a snapshot transfer, and the queue of a watch stream.
    pub chunk_bytes: usize,
    /// `--compaction-batch-limit`: maximum number of keys or rows in one step of a compaction. With 0, a step visits
    /// one chunk of the index, or removes five chunks of rows.
    pub compaction_rows: usize,
    /// `--compaction-sleep-interval`: pause between two steps that remove rows, so that a large compaction does not
    /// block other work.
    pub compaction_pause: Duration,
    /// Maximum number of attempts to run a read-only transaction locally. Another attempt is needed if concurrent
    /// writes change its keys while their rows are loaded. After the last attempt, it goes through the Raft log.
    pub txn_attempts: usize,
    /// Number of bytes that the database writes between two fsyncs. A segment holds eight times as many, up to 64 MiB.
    pub unsynced_bytes: usize,
    /// `--cache-bytes`: size of the row cache in bytes. 0 means no cache, so every read goes to the disk.
    pub row_cache_bytes: usize,
    /// Size of redb's page cache in bytes, while the directory has data format 1. 0 means no cache.
    pub page_cache_bytes: usize,
    /// Size of the cache for durable log entries in bytes. 0 means no cache, so lagging followers are served from the
    /// disk. The decoded entries have a second cache of this size, and one read of the log returns a sixteenth of it.
    pub log_cache_bytes: usize,
    /// Number of pending changes that triggers a database commit before
    /// [`flush_interval`](super::Config::flush_interval) has elapsed; at least 1. A compaction waits when twice as many
    /// of its removals are pending.
    pub flush_changes: usize,
    /// Maximum size in bytes of the changes that wait for a database commit. Above it, the member stops applying
    /// entries until some changes are committed. Also limits the entries that wait for the log's writer, and the
    /// revisions that a compaction sorts together.
    pub pending_bytes: usize,
}

impl Default for Sizes {
    fn default() -> Self {
        Self {
            chunk_rows: 1000,
            chunk_bytes: 1 << 20,
            compaction_rows: 0,
            compaction_pause: Duration::from_millis(10),
            txn_attempts: 10,
            unsynced_bytes: 8 << 20,
            // A value equal to the default shrinks with the memory, so it is not one that operators often type.
            row_cache_bytes: 1_000 << 20,
            page_cache_bytes: 8 << 20,
            log_cache_bytes: 8 << 20,
            flush_changes: 10_000,
            pending_bytes: 64 << 20,
        }
    }
}

impl Sizes {
    /// Returns an error message for each invalid size.
    pub(super) fn problems(&self) -> impl Iterator<Item = String> {
        [("chunk_rows", self.chunk_rows), ("flush_changes", self.flush_changes)]
            .into_iter()
            .filter(|(_, size)| *size == 0)
            .map(|(name, _)| format!("{name} must be >0"))
    }
}
