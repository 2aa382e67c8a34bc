//! The in-memory index, which maps every key to its revisions.
//!
//! The index holds no values; values are only in the stored rows. The modules `write` and `reader` use the index to
//! execute writes and range requests.

mod bulk_load;
mod growth;
mod history;
mod node;
mod page_counts;
mod puts;
mod recent_changes;
mod sorted_keys;
mod tree;

use std::ops::ControlFlow;

use bytes::Bytes;

pub(crate) use bulk_load::BulkLoad;
pub(crate) use history::{History, Seen};
pub(crate) use tree::{Direction, Keys};

use self::page_counts::PageCounts;
use self::recent_changes::Recent;
use self::tree::{Tree, Visitor};
use crate::row::Revision;
use crate::span::Span;

/// The approximate memory of a key besides its bytes, and of each of its revisions.
const KEY_BYTES: usize = 48;
const REVISION_BYTES: usize = 24;

#[derive(Debug)]
pub(crate) struct Index {
    tree: Tree<History>,
    /// The number of revisions of all keys.
    rows: usize,
    recent: Recent,
    page_counts: PageCounts,
    /// Main revision of the newest change.
    newest: i64,
}

impl Index {
    pub(crate) fn new(revision: i64) -> Self {
        Self {
            tree: Tree::new(),
            rows: 0,
            recent: Recent::since(revision),
            page_counts: PageCounts::default(),
            newest: revision,
        }
    }

    pub(crate) fn loaded(revision: i64, keys: BulkLoad<History>) -> Self {
        Self { rows: keys.rows, tree: keys.finish(), ..Self::new(revision) }
    }

    pub(crate) fn newest(&self) -> i64 {
        self.newest
    }

    /// Number of keys, including deleted keys whose history is not compacted yet.
    pub(crate) fn len(&self) -> usize {
        self.tree.len()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.tree.len() * KEY_BYTES + self.tree.key_bytes() + self.rows * REVISION_BYTES
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&History> {
        self.tree.get(key)
    }

    /// Makes the following lookups and changes of `keys` faster. Has no other effect.
    pub(crate) fn warm<'k>(&self, keys: impl Iterator<Item = &'k [u8]>) {
        self.tree.warm(keys);
    }

    pub(crate) fn latest(&self, key: &[u8]) -> Option<Seen> {
        self.tree.get(key)?.latest()
    }

    /// The metadata of the live keys that etcd's `key` and `range_end` select, in key order.
    pub(crate) fn latest_in(&self, key: &Bytes, range_end: &Bytes) -> Vec<Seen> {
        if range_end.is_empty() {
            return Vec::from_iter(self.latest(key));
        }
        let span = Span::new(key, range_end);
        let mut found = Vec::new();
        let _ = self.walk(&span, Keys::Live, Direction::Ascending, &mut |_, history| {
            found.extend(history.latest());
            ControlFlow::Continue(())
        });
        found
    }

    pub(crate) fn count(&self, span: &Span) -> usize {
        self.tree.count_live(span)
    }

    /// Number of live keys in `span` at an older revision. `None` if the list of recent changes does not reach back
    /// that far; the caller must then count by scanning.
    pub(crate) fn count_at(&self, revision: i64, span: &Span) -> Option<i64> {
        let growth = self.recent.growth_since(revision, span)?;
        Some(i64::try_from(self.count(span)).expect("a count fits in i64") - growth)
    }

    pub(crate) fn page_counts(&self) -> &PageCounts {
        &self.page_counts
    }

    /// Calls `visit` for the keys in `span`, in order, until `visit` returns `Break`.
    pub(crate) fn walk<'a>(
        &'a self,
        span: &Span,
        keys: Keys,
        direction: Direction,
        visit: &mut Visitor<'a, '_, History>,
    ) -> ControlFlow<()> {
        self.tree.walk(span, keys, direction, visit)
    }

    /// Returns the key's metadata before and after the put. If `lease` is `None`, the key keeps its lease.
    pub(crate) fn put(
        &mut self,
        key: &[u8],
        revision: Revision,
        lease: Option<i64>,
    ) -> (Option<Seen>, Seen) {
        let (before, seen) = self.tree.update(key, |history| {
            let before = history.latest();
            let lease = lease.or_else(|| before?.lease).unwrap_or(0);
            (before, history.put(revision, lease))
        });
        if seen.version == 1 {
            self.recent.born(revision.main, key);
        }
        self.rows += 1;
        self.newest = revision.main;
        (before, seen)
    }

    pub(crate) fn delete(&mut self, key: &[u8], revision: Revision) {
        let last = self.tree.update(key, |history| history.delete(revision));
        assert!(last.is_some(), "deleting a key that is not alive at {revision:?}");
        self.recent.died(revision.main, key);
        self.rows += 1;
        self.newest = revision.main;
    }

    /// Adds a row to the history of a key during a restore. Unlike `put`, it does not update the list of recent changes.
    pub(crate) fn restore<R>(&mut self, key: &[u8], change: impl FnOnce(&mut History) -> R) -> R {
        self.rows += 1;
        self.tree.update(key, change)
    }

    /// Compacts the next keys of `span`. Visits at most `keys_max` keys and drops at most `keys_max` revisions. Returns
    /// the dropped revisions and the part of `span` that is left; `None` means that `span` is finished.
    pub(crate) fn compact(
        &mut self,
        span: Span,
        bound: i64,
        keys_max: usize,
    ) -> (Vec<Revision>, Option<Span>) {
        self.recent.compact(bound);
        self.page_counts.compact(bound);
        let mut looked_at = 0;
        let mut removed = Vec::new();
        let mut emptied: Vec<Box<[u8]>> = Vec::new();
        let mut rest = span.clone();
        let walked = self.tree.walk_mut(&span, |key, history| {
            if looked_at == keys_max {
                return ControlFlow::Break(());
            }
            looked_at += 1;
            if history.is_compactable(bound)
                && !history.compact(bound, keys_max - removed.len(), &mut removed)
            {
                rest = span.clone().from(key);
                return ControlFlow::Break(());
            }
            if history.is_empty() {
                emptied.push(key.into());
            }
            if looked_at == keys_max {
                rest = span.clone().after(key);
            }
            ControlFlow::Continue(())
        });
        assert!(looked_at.max(removed.len()) <= keys_max, "a step exceeds {keys_max} keys");
        self.rows -= removed.len();
        for key in emptied {
            self.tree.remove(&key);
        }
        (removed, walked.is_break().then_some(rest))
    }
}
