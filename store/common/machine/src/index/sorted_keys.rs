//! The sorted keys of one tree node, in a layout that causes few cache misses.
//!
//! The keys of a node usually share a prefix. A key's head is the eight bytes after that prefix. A search compares the
//! heads as integers, and reads whole keys only where the heads are equal. Short keys share one allocation.

use std::cmp::Ordering;

use thin_vec::ThinVec;

use super::growth::insert_tightly;

const CACHE_LINE_BYTES: usize = 64;

/// Holds at most 256 keys.
#[derive(Debug, Default)]
pub(super) struct SortedKeys {
    /// All keys share this many leading bytes. After a removal, they may share more.
    prefix_len: usize,
    /// One slot for each key, in key order.
    slots: Vec<Slot>,
    /// The keys of at most 255 bytes, in insertion order.
    packed: Vec<u8>,
    /// The longer keys. If they were packed, each insertion could copy megabytes.
    boxed: ThinVec<Box<[u8]>>,
}

#[derive(Debug, Clone, Copy)]
struct Slot {
    /// The alignment of a `u64` would make the slot a third larger.
    head: [u8; 8],
    place: Place,
}

#[derive(Debug, Clone, Copy)]
enum Place {
    Packed { start: u16, len: u8 },
    Boxed { index: u8 },
}

impl SortedKeys {
    /// `keys` must be in ascending order.
    pub(super) fn new<'a>(keys: impl Iterator<Item = &'a [u8]>) -> Self {
        let keys: Vec<_> = keys.collect();
        let (Some(first), Some(last)) = (keys.first(), keys.last()) else { return Self::default() };
        let packed_lens = keys.iter().filter_map(|key| u8::try_from(key.len()).ok());
        let mut sorted = Self {
            prefix_len: common_prefix_len(first, last),
            slots: Vec::with_capacity(keys.len()),
            packed: Vec::with_capacity(packed_lens.map(usize::from).sum()),
            boxed: ThinVec::new(),
        };
        for key in keys {
            let slot = sorted.store(key);
            sorted.slots.push(slot);
        }
        sorted
    }

    pub(super) fn len(&self) -> usize {
        self.slots.len()
    }

    pub(super) fn get(&self, at: usize) -> &[u8] {
        self.key(self.slots[at].place)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.slots.iter().map(|slot| self.key(slot.place))
    }

    /// The position of `key`, or else the position at which it belongs.
    pub(super) fn find(&self, key: &[u8]) -> Result<usize, usize> {
        if self.slots.is_empty() {
            return Err(0);
        }
        match key[..self.prefix_len.min(key.len())].cmp(self.prefix()) {
            Ordering::Less => return Err(0),
            Ordering::Greater => return Err(self.len()),
            Ordering::Equal => {}
        }
        let wanted = u64::from_be_bytes(self.head(key));
        let head = |slot: &Slot| u64::from_be_bytes(slot.head);
        // Unlike a binary search, a scan lets the processor load all cache lines at once.
        let less = self.slots.iter().take_while(|slot| head(slot) < wanted).count();
        let equal = self.slots[less..].iter().take_while(|slot| head(slot) == wanted).count();
        self.slots[less..less + equal]
            .binary_search_by(|slot| self.key(slot.place).cmp(key))
            .map(|at| less + at)
            .map_err(|at| less + at)
    }

    /// Number of keys that are less than `key`.
    pub(super) fn rank(&self, key: &[u8]) -> usize {
        let (Ok(at) | Err(at)) = self.find(key);
        at
    }

    /// Reads from each cache line that a search may need. The result only keeps the compiler from removing the
    /// reads.
    pub(super) fn touch(&self) -> usize {
        let slots = self.slots.iter().step_by(CACHE_LINE_BYTES / size_of::<Slot>());
        let packed = self.packed.iter().step_by(CACHE_LINE_BYTES);
        slots.map(|slot| usize::from(slot.head[0])).sum::<usize>()
            + packed.map(|byte| usize::from(*byte)).sum::<usize>()
    }

    /// `at` must be the position at which `key` belongs.
    pub(super) fn insert(&mut self, at: usize, key: &[u8]) {
        if self.slots.is_empty() {
            self.prefix_len = key.len();
        } else if !key.starts_with(self.prefix()) {
            self.prefix_len = common_prefix_len(self.prefix(), key);
            for at in 0..self.len() {
                self.slots[at].head = self.head(self.get(at));
            }
        }
        let slot = self.store(key);
        insert_tightly(&mut self.slots, at, slot);
    }

    pub(super) fn remove(&mut self, at: usize) {
        let removed = self.slots.remove(at).place;
        match removed {
            Place::Packed { start, len } => {
                self.packed.drain(usize::from(start)..usize::from(start) + usize::from(len));
                self.packed.shrink_to_fit();
            }
            Place::Boxed { index } => drop(self.boxed.remove(usize::from(index))),
        }
        for slot in &mut self.slots {
            slot.place.close_gap(removed);
        }
    }

    fn prefix(&self) -> &[u8] {
        // Every key has the prefix. Reading the first packed key need not wait for a cache miss in `slots`.
        let key = if self.packed.is_empty() { self.get(0) } else { &self.packed };
        &key[..self.prefix_len]
    }

    /// A short head is padded with zeros, so a lesser key never has a greater head.
    fn head(&self, key: &[u8]) -> [u8; 8] {
        let rest = &key[self.prefix_len..];
        let padded = || std::array::from_fn(|at| rest.get(at).copied().unwrap_or(0));
        rest.first_chunk().copied().unwrap_or_else(padded)
    }

    fn key(&self, place: Place) -> &[u8] {
        match place {
            Place::Packed { start, len } => &self.packed[usize::from(start)..][..usize::from(len)],
            Place::Boxed { index } => &self.boxed[usize::from(index)],
        }
    }

    fn store(&mut self, key: &[u8]) -> Slot {
        let place = if let Ok(len) = u8::try_from(key.len()) {
            let start = u16::try_from(self.packed.len()).expect("a node has at most 256 keys");
            self.packed.reserve_exact(key.len());
            self.packed.extend_from_slice(key);
            Place::Packed { start, len }
        } else {
            let index = u8::try_from(self.boxed.len()).expect("a node has at most 256 keys");
            self.boxed.reserve_exact(1);
            self.boxed.push(key.into());
            Place::Boxed { index }
        };
        Slot { head: self.head(key), place }
    }
}

impl Place {
    fn close_gap(&mut self, removed: Self) {
        match (self, removed) {
            (Self::Packed { start, .. }, Self::Packed { start: gap, len }) if *start > gap => {
                *start -= u16::from(len);
            }
            (Self::Boxed { index }, Self::Boxed { index: gap }) if *index > gap => *index -= 1,
            _ => {}
        }
    }
}

pub(super) fn common_prefix_len(left: &[u8], right: &[u8]) -> usize {
    left.iter().zip(right).take_while(|(a, b)| a == b).count()
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::{Index, select};

    use super::*;

    /// A run of zeros and a short tail. Such keys are often prefixes of each other, and look like a head's padding.
    fn key() -> impl Strategy<Value = Vec<u8>> {
        (select(vec![0, 1, 7, 8, 15, 254, 300]), vec(select(vec![0, 1, 0xff]), 0..4))
            .prop_map(|(zeros, tail)| [vec![0; zeros], tail].concat())
    }

    proptest! {
        #[test]
        fn keys_behave_like_a_sorted_vector(
            steps in vec((key(), any::<Option<Index>>(), proptest::bool::weighted(0.1)), 1..60),
        ) {
            let mut keys = SortedKeys::default();
            let mut model: Vec<Vec<u8>> = Vec::new();
            for (key, removal, rebuilds) in steps {
                prop_assert_eq!(keys.find(&key), model.binary_search(&key));
                if let Err(at) = keys.find(&key) {
                    keys.insert(at, &key);
                    model.insert(at, key);
                }
                if let Some(at) = removal.map(|removal| removal.index(model.len())) {
                    keys.remove(at);
                    model.remove(at);
                }
                if rebuilds {
                    keys = SortedKeys::new(keys.iter());
                }
                prop_assert!(keys.iter().eq(model.iter().map(Vec::as_slice)));
                for (at, key) in model.iter().enumerate() {
                    prop_assert_eq!(keys.find(key), Ok(at));
                }
                let stored = keys.packed.len() + keys.boxed.concat().len();
                prop_assert_eq!(stored, model.concat().len());
            }
        }
    }
}
