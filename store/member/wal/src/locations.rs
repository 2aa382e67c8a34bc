//! Remembers where each durable entry is stored in the files. This takes 16 bytes of memory per entry.

use std::collections::VecDeque;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Location {
    pub segment: u64,
    pub offset: u32,
    pub payload_bytes: u32,
}

/// The file locations of consecutive entries, in ascending order.
#[derive(Debug, Default)]
pub(super) struct Locations {
    first: u64,
    entries: VecDeque<Location>,
}

impl Locations {
    pub(super) fn starting_at(first: u64) -> Self {
        Self { first, entries: VecDeque::new() }
    }

    /// The log index of the first stored location, or of the next entry if none is stored.
    pub(super) fn first(&self) -> u64 {
        self.first
    }

    /// The log index after the last entry whose location is stored.
    pub(super) fn next(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    pub(super) fn get(&self, index: u64) -> Option<Location> {
        let skipped = usize::try_from(index.checked_sub(self.first)?).ok()?;
        self.entries.get(skipped).copied()
    }

    pub(super) fn push(&mut self, index: u64, location: Location) {
        let next = self.next();
        assert_eq!(index, next, "locations have no gaps");
        if let Some(last) = self.entries.back() {
            assert!(
                (last.segment, last.offset) < (location.segment, location.offset),
                "entry {index} was written at {location:?}, before its predecessor at {last:?}"
            );
        }
        self.entries.push_back(location);
    }

    /// Drops the entries from `end` on.
    pub(super) fn truncate(&mut self, end: u64) {
        let kept = end.saturating_sub(self.first);
        self.entries.truncate(usize::try_from(kept).unwrap_or(usize::MAX));
        self.first = self.first.min(end);
    }

    /// Drops the entries before `first`.
    pub(super) fn purge(&mut self, first: u64) {
        while self.first < first && self.entries.pop_front().is_some() {
            self.first += 1;
        }
        self.first = self.first.max(first);
    }

    pub(super) fn last_before_segments(&self, count: u64) -> Option<u64> {
        let oldest_kept = self.entries.back()?.segment.checked_sub(count)?;
        let before = self.entries.partition_point(|location| location.segment < oldest_kept);
        Some(self.first + before.checked_sub(1)? as u64)
    }

    /// The sequence number of the oldest segment that contains any of these entries.
    pub(super) fn oldest_segment(&self) -> Option<u64> {
        self.entries.front().map(|location| location.segment)
    }
}
