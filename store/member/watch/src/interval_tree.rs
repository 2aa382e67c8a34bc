//! An interval tree: it maps key ranges to values, and finds all ranges that contain a given key.

use std::cmp::Ordering;

use super::range::{End, Span};

/// A treap ordered by range. Each node also stores the greatest end in its subtree.
///
/// A search skips every subtree whose ranges cannot contain the key. It takes O(log n) steps, plus O(log n) for each
/// range found. (The simpler alternative, a table of disjoint key segments, would need quadratic space for nested
/// ranges.) Node priorities are not random but a hash of an insertion counter. So the tree has the same shape in every
/// run, and inserting ranges in sorted order does not unbalance it.
#[derive(Debug)]
pub(super) struct IntervalTree<V> {
    root: Link<V>,
    insertions: u64,
}

type Link<V> = Option<Box<Node<V>>>;

#[derive(Debug)]
struct Node<V> {
    span: Span,
    value: V,
    priority: u64,
    end_max: End,
    left: Link<V>,
    right: Link<V>,
}

impl<V> Default for IntervalTree<V> {
    fn default() -> Self {
        Self { root: None, insertions: 0 }
    }
}

impl<V: Default> IntervalTree<V> {
    /// The value of `span`, created if it is missing.
    pub(super) fn entry(&mut self, span: &Span) -> &mut V {
        if self.get_mut(span).is_none() {
            self.insertions += 1;
            let node = Node {
                span: span.clone(),
                value: V::default(),
                priority: scatter(self.insertions),
                end_max: span.end.clone(),
                left: None,
                right: None,
            };
            let (left, right) = split(self.root.take(), span);
            self.root = merge(merge(left, Some(Box::new(node))), right);
        }
        self.get_mut(span).expect("a missing span was just inserted")
    }

    pub(super) fn get_mut(&mut self, span: &Span) -> Option<&mut V> {
        let mut link = self.root.as_mut();
        while let Some(node) = link {
            link = match span.cmp(&node.span) {
                Ordering::Less => node.left.as_mut(),
                Ordering::Greater => node.right.as_mut(),
                Ordering::Equal => return Some(&mut node.value),
            };
        }
        None
    }

    pub(super) fn remove(&mut self, span: &Span) {
        remove(&mut self.root, span);
    }

    /// Calls `found` with the value of each range that contains `key`, in the order of the ranges.
    pub(super) fn around<'a>(&'a self, key: &[u8], found: &mut impl FnMut(&'a V)) {
        around(self.root.as_deref(), key, found);
    }

    #[cfg(test)]
    pub(super) fn depth(&self) -> usize {
        fn depth<V>(link: Option<&Node<V>>) -> usize {
            link.map_or(0, |node| 1 + depth(node.left.as_deref()).max(depth(node.right.as_deref())))
        }
        depth(self.root.as_deref())
    }
}

impl<V> Node<V> {
    fn refresh(&mut self) {
        let mut children = [&self.left, &self.right].into_iter().flatten();
        // `scatter` gives each node a different priority. Equal priorities would turn the tree into a list.
        assert!(children.all(|child| child.priority < self.priority), "a treap is a heap");
        let below = [&self.left, &self.right].into_iter().flatten().map(|node| &node.end_max);
        self.end_max = below
            .chain([&self.span.end])
            .max()
            .expect("the iterator contains the node's own end")
            .clone();
    }
}

fn around<'a, V>(link: Option<&'a Node<V>>, key: &[u8], found: &mut impl FnMut(&'a V)) {
    let Some(node) = link else { return };
    if !node.end_max.is_after(key) {
        return;
    }
    around(node.left.as_deref(), key, found);
    if node.span.start.as_ref() > key {
        return;
    }
    if node.span.ends_after(key) {
        found(&node.value);
    }
    around(node.right.as_deref(), key, found);
}

/// Splits a tree into the ranges before `span` and all others.
fn split<V>(link: Link<V>, span: &Span) -> (Link<V>, Link<V>) {
    let Some(mut node) = link else { return (None, None) };
    if node.span < *span {
        let (left, right) = split(node.right.take(), span);
        node.right = left;
        node.refresh();
        (Some(node), right)
    } else {
        let (left, right) = split(node.left.take(), span);
        node.left = right;
        node.refresh();
        (left, Some(node))
    }
}

/// Joins two trees. All ranges of `left` must come before those of `right`.
fn merge<V>(left: Link<V>, right: Link<V>) -> Link<V> {
    let (mut left, mut right) = match (left, right) {
        (None, link) | (link, None) => return link,
        (Some(left), Some(right)) => (left, right),
    };
    if left.priority >= right.priority {
        left.right = merge(left.right.take(), Some(right));
        left.refresh();
        Some(left)
    } else {
        right.left = merge(Some(left), right.left.take());
        right.refresh();
        Some(right)
    }
}

fn remove<V>(link: &mut Link<V>, span: &Span) {
    let Some(node) = link else { return };
    match span.cmp(&node.span) {
        Ordering::Less => remove(&mut node.left, span),
        Ordering::Greater => remove(&mut node.right, span),
        Ordering::Equal => {
            *link = merge(node.left.take(), node.right.take());
            return;
        }
    }
    node.refresh();
}

/// Spreads consecutive numbers over all 64 bits (the finalizer of `SplitMix64`).
fn scatter(number: u64) -> u64 {
    let mut bits = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;

    fn span(start: u16, end: Option<u16>) -> Span {
        let key = |number: u16| Bytes::copy_from_slice(&number.to_be_bytes());
        Span { start: key(start), end: end.map_or(End::Unbounded, |end| End::Before(key(end))) }
    }

    proptest! {
        #[test]
        fn finds_exactly_the_spans_that_contain_a_key(
            steps in prop::collection::vec((0..40_u16, prop::option::of(1..40_u16), prop::bool::ANY), 1..60)
        ) {
            let mut spans = IntervalTree::<Vec<Span>>::default();
            let mut model = Vec::<Span>::new();
            for (start, length, insert) in steps {
                let span = span(start, length.map(|length| start + length));
                model.retain(|other| *other != span);
                if insert {
                    *spans.entry(&span) = vec![span.clone()];
                    model.push(span);
                    model.sort();
                } else {
                    spans.remove(&span);
                }
                for key in 0..80_u16 {
                    let key = key.to_be_bytes();
                    let mut found = Vec::new();
                    spans.around(&key, &mut |value| found.extend(value.iter().cloned()));
                    let around = |span: &&Span| span.start.as_ref() <= &key[..] && span.ends_after(&key);
                    prop_assert_eq!(found, model.iter().filter(around).cloned().collect::<Vec<_>>());
                }
            }
        }
    }

    #[test]
    fn stays_shallow_when_spans_arrive_in_order() {
        let mut spans = IntervalTree::<()>::default();
        for start in 0..10_000 {
            spans.entry(&span(start, Some(start + 1)));
        }
        assert!(spans.depth() < 60, "depth {} for 10,000 spans", spans.depth());
    }
}
