//! Keeps the newest entries in memory: all entries that are not durable yet, and earlier entries up to a size limit.

use std::collections::VecDeque;
use std::ops::Range;

use super::Entry;

/// Estimated memory of an entry in addition to its payload, in bytes.
const ENTRY_BYTES: usize = 64;
/// A follower that keeps up is never this far behind, so more small entries would only take memory.
const ENTRIES_MAX: usize = 6_000;

/// Consecutive entries up to the end of the log.
#[derive(Debug, Default)]
pub(super) struct Cache {
    first: u64,
    entries: VecDeque<Entry>,
    bytes: usize,
    bytes_max: usize,
}

fn cost(entry: &Entry) -> usize {
    ENTRY_BYTES + entry.payload.len()
}

impl Cache {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, ..Self::default() }
    }

    /// The indexes of the entries.
    pub(super) fn indexes(&self) -> Range<u64> {
        self.first..self.first + self.entries.len() as u64
    }

    pub(super) fn get(&self, index: u64) -> Option<&Entry> {
        let skipped = usize::try_from(index.checked_sub(self.first)?).ok()?;
        self.entries.get(skipped)
    }

    pub(super) fn push(&mut self, entry: Entry) {
        let next = self.indexes().end;
        assert_eq!(entry.position.index, next, "the cache has no gaps");
        self.bytes += cost(&entry);
        self.entries.push_back(entry);
    }

    /// Drops the entries from `end` on.
    pub(super) fn truncate(&mut self, end: u64) {
        while self.entries.back().is_some_and(|entry| entry.position.index >= end) {
            let entry = self.entries.pop_back().expect("the cache is not empty");
            self.bytes -= cost(&entry);
        }
        if self.entries.is_empty() {
            self.first = end;
        }
    }

    /// Drops the entries before `first`.
    pub(super) fn purge(&mut self, first: u64) {
        while self.first < first && !self.entries.is_empty() {
            self.pop();
        }
        self.first = self.first.max(first);
    }

    /// Drops all entries. The next entry has index `next`.
    pub(super) fn reset(&mut self, next: u64) {
        *self = Self { first: next, ..Self::new(self.bytes_max) };
    }

    /// Evicts the oldest entries until the cache is within its limit. Entries from index `durable` on are never
    /// evicted, because they are not on disk yet.
    pub(super) fn shrink(&mut self, durable: u64) {
        while (self.bytes > self.bytes_max || self.entries.len() > ENTRIES_MAX)
            && self.first < durable
            && !self.entries.is_empty()
        {
            self.pop();
        }
    }

    fn pop(&mut self) {
        let entry = self.entries.pop_front().expect("the cache is not empty");
        self.bytes -= cost(&entry);
        self.first += 1;
    }
}
