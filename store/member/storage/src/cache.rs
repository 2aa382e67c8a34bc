//! Caches rows that are likely to be read again.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use detcd_machine::{KeyValue, Revision, Row, RowRef};

/// Estimated bytes that a row takes besides its key and value.
pub(super) const ROW_OVERHEAD: usize = 96;

/// An eviction takes the last of this many rows even if it was read, because the storage is locked meanwhile.
const PASSED_ROWS_MAX: usize = 64;

/// Estimated size of a row in bytes. Used to limit how much one scan returns and how much data waits for a commit.
pub(super) fn row_size(row: RowRef<'_>) -> usize {
    ROW_OVERHEAD + content_size(row)
}

fn content_size(row: RowRef<'_>) -> usize {
    row.key.len() + row.value.map_or(0, |(_, value)| value.len())
}

/// Estimated memory of a cached row in addition to its key and value:
///
/// - its entry in the map, whose nodes are half full after ordered insertions
/// - its `KeyValue` with the two counters of the `Arc`
/// - the three words that `Bytes` allocates for a buffer that the key and the value share
const SLOT_BYTES: usize = (size_of::<Revision>() + size_of::<Slot>()) * 2
    + size_of::<KeyValue>()
    + 5 * size_of::<usize>();

/// Estimated memory of a cached row in bytes.
fn slot_size(row: &Row) -> usize {
    SLOT_BYTES + content_size(row.into())
}

/// A size-limited row cache with clock (second-chance) eviction. A row that was read since the clock hand last passed
/// it survives one more round. Eviction is deterministic.
#[derive(Debug)]
pub(super) struct Cache {
    rows: BTreeMap<Revision, Slot>,
    /// The clock hand passes the rows in revision order, and continues here.
    hand: Revision,
    bytes: usize,
    bytes_max: usize,
}

#[derive(Debug)]
struct Slot {
    row: Row,
    touched: bool,
}

impl Cache {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { rows: BTreeMap::new(), hand: Revision::default(), bytes: 0, bytes_max }
    }

    pub(super) fn is_mostly_empty(&self) -> bool {
        self.bytes < self.bytes_max / 4
    }

    pub(super) fn get(&mut self, revision: Revision) -> Option<Row> {
        let slot = self.rows.get_mut(&revision)?;
        slot.touched = true;
        Some(slot.row.clone())
    }

    pub(super) fn insert(&mut self, revision: Revision, row: Row) {
        let size = slot_size(&row);
        if size > self.bytes_max {
            return;
        }
        let Entry::Vacant(slot) = self.rows.entry(revision) else { return };
        self.bytes += size;
        slot.insert(Slot { row, touched: false });
        while self.bytes > self.bytes_max {
            self.evict();
        }
        assert!(self.rows.len() * SLOT_BYTES <= self.bytes, "a cached row is not counted");
    }

    pub(super) fn remove(&mut self, revision: Revision) {
        let Some(slot) = self.rows.remove(&revision) else { return };
        self.bytes -= slot_size(&slot.row);
        assert!(!self.rows.is_empty() || self.bytes == 0, "an empty cache has no bytes");
    }

    /// Returns the rows as another cache, so that the caller can free them without a lock.
    pub(super) fn take(&mut self) -> Self {
        std::mem::replace(self, Self::new(self.bytes_max))
    }

    /// Advances the clock hand to a row that was not read recently, and evicts it.
    fn evict(&mut self) {
        let mut victim = None;
        for (revision, slot) in self.rows.range_mut(self.hand..).take(PASSED_ROWS_MAX) {
            victim = Some(*revision);
            if !std::mem::take(&mut slot.touched) {
                break;
            }
        }
        // After the last row, the hand returns to the first.
        self.hand = victim.unwrap_or_default();
        if let Some(victim) = victim {
            self.remove(victim);
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn row(len: usize) -> Row {
        Row::Tombstone { key: Bytes::from(vec![b'k'; len]) }
    }

    fn at(main: i64) -> Revision {
        Revision { main, sub: 0 }
    }

    #[test]
    fn a_row_that_was_read_outlives_one_that_was_not() {
        let mut cache = Cache::new(3 * (SLOT_BYTES + 10));
        for main in 1..=3 {
            cache.insert(at(main), row(10));
        }
        assert!(cache.get(at(1)).is_some());
        cache.insert(at(4), row(10));
        assert!(cache.get(at(1)).is_some());
        assert!(cache.get(at(2)).is_none());
    }

    #[test]
    fn an_eviction_passes_few_rows_even_if_all_were_read() {
        let mut cache = Cache::new(1_000 * (SLOT_BYTES + 10));
        for main in 1..=1_001 {
            cache.insert(at(main), row(10));
            assert!(cache.get(at(main)).is_some());
        }
        let passed = cache.rows.values().filter(|slot| !slot.touched).count();
        assert_eq!((cache.rows.len(), passed), (1_000, PASSED_ROWS_MAX - 1));
    }

    #[test]
    fn the_cache_stays_within_its_limit_and_skips_oversized_rows() {
        let mut cache = Cache::new(10_000);
        for main in 0..5_000 {
            cache.insert(at(main), row((main % 700) as usize));
            if main % 3 == 0 {
                cache.remove(at(main - 1));
            }
            assert!(cache.bytes <= 10_000);
        }
        cache.insert(at(9_999), row(20_000));
        assert!(cache.get(at(9_999)).is_none());
        let bytes: usize = cache.rows.values().map(|slot| slot_size(&slot.row)).sum();
        assert_eq!(cache.bytes, bytes);
    }
}
