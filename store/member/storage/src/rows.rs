//! Keeps rows in memory: changes that are not durable yet, and a cache.

use std::collections::BTreeMap;

use detcd_machine::{Change, Revision, Row};

use super::cache::Cache;
use super::delta::Delta;

const CHEAP_READS_PER_SAMPLE: u64 = 17;

/// What is known in memory about the row at a revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Lookup {
    Row(Row),
    /// The row was removed, although the database may still contain it.
    Removed,
    /// Only the database can tell whether the row exists.
    Unknown,
}

/// Rows changed since the last durable commit, and a cache of durable rows.
///
/// A change stays here until its commit is durable, so a reader always finds every staged row in memory or in the
/// database.
#[derive(Debug)]
pub(super) struct Rows {
    pending: BTreeMap<Revision, Pending>,
    cache: Cache,
    /// Incremented when a row is removed or the database is replaced. A database read that overlaps an increment must
    /// not add its rows to the cache, because they may no longer exist.
    epoch: u64,
    cheap_reads: u64,
}

#[derive(Debug)]
struct Pending {
    /// The sequence number of the last batch that changed the row.
    sequence: u64,
    row: Option<Row>,
}

impl Rows {
    pub(super) fn new(cache_bytes_max: usize) -> Self {
        Self {
            pending: BTreeMap::new(),
            cache: Cache::new(cache_bytes_max),
            epoch: 0,
            cheap_reads: 0,
        }
    }

    /// Adds the changes of batch `sequence`.
    pub(super) fn stage(&mut self, sequence: u64, changes: &[Change]) {
        for change in changes {
            let (revision, row) = match change {
                Change::Put { revision, row } => (*revision, Some(row.clone())),
                Change::Remove { revision } => {
                    self.epoch += 1;
                    self.cache.remove(*revision);
                    (*revision, None)
                }
                Change::SetMeta { .. } | Change::RemoveMeta { .. } => continue,
            };
            let is_put = row.is_some();
            let earlier = self.pending.insert(revision, Pending { sequence, row });
            assert!(!is_put || earlier.is_none(), "the row at {revision:?} is written twice");
        }
    }

    /// Records that the batches up to `sequence` are durable. Their rows do not enter the cache, because most rows are
    /// never read.
    pub(super) fn settle(&mut self, sequence: u64, delta: &Delta) {
        let pending = std::mem::take(&mut self.pending).into_iter();
        self.pending = pending.filter(|(_, pending)| pending.sequence > sequence).collect();
        delta.removals().into_iter().for_each(|revision| self.cache.remove(revision));
    }

    pub(super) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    pub(super) fn lookup(&mut self, revision: Revision) -> Lookup {
        match self.pending.get(&revision) {
            Some(Pending { row: Some(row), .. }) => Lookup::Row(row.clone()),
            Some(Pending { row: None, .. }) => Lookup::Removed,
            None => self.cache.get(revision).map_or(Lookup::Unknown, Lookup::Row),
        }
    }

    /// A counter that changes when rows are removed. Get it before reading from the database, and pass it to
    /// [`Self::keep`].
    pub(super) fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Caches rows that were read from the database. `epoch` is the value of [`Self::epoch`] before that read. If it
    /// has changed since, the rows may have been removed, and nothing is cached.
    pub(super) fn keep(&mut self, epoch: u64, rows: impl IntoIterator<Item = (Revision, Row)>) {
        if epoch != self.epoch {
            return;
        }
        for (revision, row) in rows {
            self.cache.insert(revision, row);
        }
    }

    /// Whether to cache rows that were read without the disk. An eviction costs about as much as such a read, so a
    /// well-filled cache takes only a sample. Rows that are read often still enter soon.
    pub(super) fn admits_cheap_read(&mut self) -> bool {
        self.cheap_reads += 1;
        self.cache.is_mostly_empty() || self.cheap_reads.is_multiple_of(CHEAP_READS_PER_SAMPLE)
    }

    /// Returns the pending changes in `from..to`. Stops after the first row for which `full` returns true.
    pub(super) fn pending(
        &self,
        from: Revision,
        to: Revision,
        mut full: impl FnMut(&Row) -> bool,
    ) -> Vec<(Revision, Option<Row>)> {
        let mut found = Vec::new();
        for (revision, pending) in self.pending.range(from..to) {
            found.push((*revision, pending.row.clone()));
            if pending.row.as_ref().is_some_and(&mut full) {
                break;
            }
        }
        found
    }

    /// Drops everything after a snapshot replaced the database. Returns the old cache, which takes long to free.
    pub(super) fn clear(&mut self) -> Cache {
        self.pending.clear();
        self.epoch += 1;
        self.cache.take()
    }
}
