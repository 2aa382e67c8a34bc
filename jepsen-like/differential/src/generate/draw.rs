//! Makes the random choices for one program (a generated list of requests), including the keys that its requests share.

use bytes::Bytes;
use rand::RngExt;
use rand::rngs::StdRng;

use super::key;
use crate::symbol::Symbol;

pub(super) struct Draw {
    random: StdRng,
    keys: Vec<Bytes>,
    /// If true, no inverted ranges are generated: every range ends after its start.
    pub(super) forward: bool,
}

impl Draw {
    pub(super) fn new(random: StdRng) -> Self {
        let mut draw = Self { random, keys: Vec::new(), forward: false };
        draw.keys = key::pool(&mut draw);
        draw
    }

    pub(super) fn below(&mut self, end: usize) -> usize {
        self.random.random_range(0..end)
    }

    pub(super) fn chance(&mut self, percent: usize) -> bool {
        self.below(100) < percent
    }

    pub(super) fn one<T: Clone>(&mut self, from: &[T]) -> T {
        from[self.below(from.len())].clone()
    }

    /// Picks a key: usually one of the few that the requests share, sometimes an edge case such as an empty or very
    /// long key.
    pub(super) fn key(&mut self) -> Bytes {
        if self.chance(4) {
            return key::strange(self);
        }
        let place = self.below(self.keys.len());
        self.keys[place].clone()
    }

    pub(super) fn range_end(&mut self, key: &Bytes) -> Bytes {
        let end = key::range_end(self, key);
        let ends_early = !end.is_empty() && *end != [0] && end <= *key;
        if self.forward && ends_early { Bytes::new() } else { end }
    }

    /// Picks a revision. A third of the results are 0, which means the latest revision. Most of the rest are near the
    /// latest or the compacted revision.
    pub(super) fn revision(&mut self) -> i64 {
        match self.below(12) {
            0..4 => 0,
            4..8 => Symbol::Current(-(self.below(30) as i64)).number(),
            8 => Symbol::Current(1).number(),
            9 => Symbol::Compacted(self.one(&[-1, 0, 0, 1, 2])).number(),
            10 => self.one(&[-1, 1, 2, i64::MIN, i64::MAX]),
            _ => Symbol::Current(self.one(&[0, 2, 100])).number(),
        }
    }

    pub(super) fn value(&mut self) -> Bytes {
        match self.below(12) {
            0 => Bytes::new(),
            1 => Bytes::from(vec![self.one(&[0_u8, 0xff]); self.below(4)]),
            2 => Bytes::from(vec![b'v'; self.below(3000)]),
            _ => Bytes::from(format!("v{}", self.below(8))),
        }
    }

    /// Picks a lease id: usually 0, which means no lease, and otherwise the id of a lease that may
    /// exist.
    pub(super) fn lease(&mut self) -> i64 {
        match self.below(20) {
            0..15 => 0,
            15..18 => Symbol::Lease(self.below(3) as i64).number(),
            _ => self.one(&[-1, 1, 77, i64::MAX, i64::MIN]),
        }
    }
}
