//! Builds a tree from sorted keys, without searches and splits.

use super::node::{FANOUT_MAX, FANOUT_MIN, Node, shortest_between};
use super::sorted_keys::SortedKeys;
use super::tree::{Liveness, Tree};

/// The size of new nodes. It leaves room for the entries of a last node that would be too small.
const FANOUT: usize = FANOUT_MAX - FANOUT_MIN;

/// The nodes of one height, each with the separator before it.
type Level<V> = Vec<(Box<[u8]>, Node<V>)>;

#[derive(Debug, Default)]
pub(crate) struct BulkLoad<V> {
    leaves: Level<V>,
    len: usize,
    key_bytes: usize,
    /// The number of calls of `entry`.
    pub(super) rows: usize,
    /// The following fields describe the unfinished leaf. Only the first `values.len()` keys are valid.
    separator: Box<[u8]>,
    keys: [Vec<u8>; FANOUT],
    values: Vec<V>,
}

impl<V: Liveness + Default> BulkLoad<V> {
    /// The value of `key`; `None` if a greater key was already added.
    pub(crate) fn entry(&mut self, key: &[u8]) -> Option<&mut V> {
        self.rows += 1;
        if let Some(last) = self.keys[..self.values.len()].last() {
            let order = key.cmp(last);
            if order.is_le() {
                return self.values.last_mut().filter(|_| order.is_eq());
            }
            if self.values.len() == FANOUT {
                self.end_leaf(shortest_between(last, key));
            }
        }
        key.clone_into(&mut self.keys[self.values.len()]);
        self.values.push(V::default());
        self.len += 1;
        self.key_bytes += key.len();
        self.values.last_mut()
    }

    pub(super) fn finish(mut self) -> Tree<V> {
        self.end_leaf(Box::default());
        let mut level = self.leaves;
        loop {
            let (separator, last) = level.pop().expect("a level has a node");
            match level.last_mut() {
                None => return Tree::with_root(last, self.len, self.key_bytes),
                Some((_, left)) if last.fanout() < FANOUT_MIN => left.append(&separator, last),
                Some(_) => {
                    level.push((separator, last));
                    level = parents(level);
                }
            }
        }
    }

    fn end_leaf(&mut self, next_separator: Box<[u8]>) {
        let keys = SortedKeys::new(self.keys[..self.values.len()].iter().map(Vec::as_slice));
        let values = std::mem::replace(&mut self.values, Vec::with_capacity(FANOUT));
        let separator = std::mem::replace(&mut self.separator, next_separator);
        self.leaves.push((separator, Node::leaf(keys, values)));
    }
}

fn parents<V: Liveness>(level: Level<V>) -> Level<V> {
    let (mut nodes, mut parents) = (level.into_iter(), Vec::new());
    while nodes.len() > 0 {
        let (mut separators, children): (Vec<_>, Vec<_>) = nodes.by_ref().take(FANOUT).unzip();
        let inner = SortedKeys::new(separators[1..].iter().map(AsRef::as_ref));
        parents.push((separators.swap_remove(0), Node::inner(inner, children)));
    }
    parents
}
