//! A B+ tree in which each node knows the number of live entries below it.
//!
//! An entry is dead if its key is deleted but still has history. Counting the live keys in a range takes O(log n)
//! steps. A walk over live keys skips nodes that contain only dead entries.
//!
//! `BTreeMap` would have to visit all entries in a range to count them.

use std::ops::ControlFlow;

use super::node::{Leaf, Node, Updated, WARMED_KEYS_MAX};
use crate::span::Span;

/// A tree with fewer entries mostly stays in the processor's cache.
const COLD_LEN_MIN: usize = 20_000;

pub(crate) trait Liveness {
    /// Whether the entry is counted as live, and visited by walks over live keys.
    fn is_live(&self) -> bool;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Keys {
    Live,
    All,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Ascending,
    Descending,
}

/// Called for each entry; `Break` ends the walk.
pub(crate) type Visitor<'a, 'v, V> = dyn FnMut(&'a [u8], &'a V) -> ControlFlow<()> + 'v;

#[derive(Debug)]
pub(crate) struct Tree<V> {
    root: Node<V>,
    len: usize,
    key_bytes: usize,
}

impl<V: Liveness> Tree<V> {
    pub(crate) fn new() -> Self {
        Self::with_root(Node::Leaf(Leaf::default()), 0, 0)
    }

    pub(super) fn with_root(root: Node<V>, len: usize, key_bytes: usize) -> Self {
        Self { root, len, key_bytes }
    }

    /// Number of entries, including dead entries.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn key_bytes(&self) -> usize {
        self.key_bytes
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&V> {
        self.root.get(key)
    }

    /// Makes the following searches for `keys` faster. Has no other effect.
    pub(crate) fn warm<'k>(&self, keys: impl Iterator<Item = &'k [u8]>) {
        if self.len < COLD_LEN_MIN {
            return;
        }
        let keys: Vec<_> = keys.collect();
        for keys in keys.chunks(WARMED_KEYS_MAX).filter(|keys| keys.len() > 1) {
            self.root.warm(keys);
        }
    }

    pub(crate) fn count_live(&self, span: &Span) -> usize {
        let below_end = match span.end() {
            Some(end) => self.root.live_before(end),
            None => self.root.live(),
        };
        // If the span ends before it starts, the difference can be negative. Such a span has 0 keys.
        below_end.saturating_sub(self.root.live_before(span.start()))
    }

    /// Calls `visit` for the entries in `span`, in order, until `visit` returns `Break`.
    pub(crate) fn walk<'a>(
        &'a self,
        span: &Span,
        keys: Keys,
        direction: Direction,
        visit: &mut Visitor<'a, '_, V>,
    ) -> ControlFlow<()> {
        if span.end().is_some_and(|end| end <= span.start()) {
            return ControlFlow::Continue(());
        }
        self.root.walk(span, keys, direction, visit)
    }

    /// Calls `visit` for all entries in `span`, in ascending order, until `visit` returns `Break`. `visit` must not
    /// change whether an entry is live.
    pub(crate) fn walk_mut(
        &mut self,
        span: &Span,
        mut visit: impl FnMut(&[u8], &mut V) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        self.root.walk_mut(span, &mut visit)
    }

    /// Changes the entry of `key`, after creating it with `V::default()` if it is missing.
    pub(crate) fn update<R>(&mut self, key: &[u8], change: impl FnOnce(&mut V) -> R) -> R
    where
        V: Default,
    {
        let Updated { result, inserted, split, .. } = self.root.update(key, change);
        if inserted {
            self.len += 1;
            self.key_bytes += key.len();
        }
        if let Some(split) = split {
            let left = std::mem::replace(&mut self.root, Node::Leaf(Leaf::default()));
            self.root = Node::parent(left, &split.separator, split.right);
        }
        result
    }

    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<V> {
        let removed = self.root.remove(key)?;
        self.len -= 1;
        self.key_bytes -= key.len();
        if let Some(only) = self.root.take_only_child() {
            self.root = only;
        }
        Some(removed)
    }
}

#[cfg(test)]
impl<V: Liveness> Tree<V> {
    fn height(&self) -> usize {
        self.root.height()
    }

    fn verify(&self) {
        self.root.verify(None, None, true);
    }
}

#[cfg(test)]
#[path = "tree_tests.rs"]
mod tests;
