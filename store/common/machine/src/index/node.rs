//! The nodes of the B+ tree: splitting, merging and counting.

use std::hint::black_box;
use std::ops::{ControlFlow, Range};

use super::growth::{insert_tightly, split_tightly};
use super::sorted_keys::{SortedKeys, common_prefix_len};
use super::tree::{Direction, Keys, Liveness, Visitor};
use crate::span::Span;

/// Maximum number of entries of a leaf and of children of an inner node.
pub(super) const FANOUT_MAX: usize = 32;
/// A node with fewer entries or children is merged with a neighbour.
pub(super) const FANOUT_MIN: usize = FANOUT_MAX / 4;
/// Maximum number of keys for one call of [`Node::warm`].
pub(super) const WARMED_KEYS_MAX: usize = 16;

#[derive(Debug)]
pub(super) enum Node<V> {
    Leaf(Leaf<V>),
    Inner(Inner<V>),
}

#[derive(Debug)]
pub(super) struct Leaf<V> {
    keys: SortedKeys,
    values: Vec<V>,
    live: usize,
}

/// Child nodes in key order. `separators[i]` is greater than every key of `children[i]` and at most the first key of
/// `children[i + 1]`.
#[derive(Debug)]
pub(super) struct Inner<V> {
    separators: SortedKeys,
    children: Vec<Node<V>>,
    live: usize,
}

pub(super) struct Updated<V, R> {
    pub(super) result: R,
    pub(super) inserted: bool,
    /// The change in the number of live entries.
    pub(super) live_change: isize,
    /// Boxed, because splits are rare and each level of the tree moves this field.
    pub(super) split: Option<Box<Split<V>>>,
}

/// The right half of a split node.
pub(super) struct Split<V> {
    pub(super) separator: Box<[u8]>,
    pub(super) right: Node<V>,
}

impl<V> Default for Leaf<V> {
    fn default() -> Self {
        Self { keys: SortedKeys::default(), values: Vec::new(), live: 0 }
    }
}

impl<V: Liveness> Node<V> {
    pub(super) fn parent(left: Self, separator: &[u8], right: Self) -> Self {
        Self::Inner(Inner::new(SortedKeys::new(std::iter::once(separator)), vec![left, right]))
    }

    pub(super) fn leaf(keys: SortedKeys, values: Vec<V>) -> Self {
        Self::Leaf(Leaf { live: count_live(&values), keys, values })
    }

    pub(super) fn inner(separators: SortedKeys, children: Vec<Self>) -> Self {
        Self::Inner(Inner::new(separators, children))
    }

    /// Number of live entries below this node.
    pub(super) fn live(&self) -> usize {
        match self {
            Self::Leaf(leaf) => leaf.live,
            Self::Inner(inner) => inner.live,
        }
    }

    pub(super) fn fanout(&self) -> usize {
        match self {
            Self::Leaf(leaf) => leaf.keys.len(),
            Self::Inner(inner) => inner.children.len(),
        }
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&V> {
        match self {
            Self::Leaf(leaf) => leaf.keys.find(key).ok().map(|at| &leaf.values[at]),
            Self::Inner(inner) => inner.children[inner.child_of(key)].get(key),
        }
    }

    /// Loads the paths to `keys` into the processor's cache, one level for all keys at a time. Their cache misses then
    /// overlap, whereas separate searches would wait for each miss. All leaves have the same depth.
    pub(super) fn warm(&self, keys: &[&[u8]]) {
        let mut nodes = [self; WARMED_KEYS_MAX];
        let nodes = &mut nodes[..keys.len()];
        let mut is_leaf = keys.is_empty();
        while !is_leaf {
            black_box(nodes.iter().map(|node| node.live() + node.fanout()).sum::<usize>());
            black_box(nodes.iter().map(|node| node.keys().touch()).sum::<usize>());
            for (node, key) in nodes.iter_mut().zip(keys) {
                match node {
                    Self::Inner(inner) => *node = &inner.children[inner.child_of(key)],
                    Self::Leaf(leaf) => {
                        // An insertion moves the values after the key.
                        black_box(count_live(&leaf.values[leaf.keys.rank(key)..]));
                        is_leaf = true;
                    }
                }
            }
        }
    }

    fn keys(&self) -> &SortedKeys {
        match self {
            Self::Leaf(leaf) => &leaf.keys,
            Self::Inner(inner) => &inner.separators,
        }
    }

    /// Number of live entries with keys less than `key`.
    pub(super) fn live_before(&self, key: &[u8]) -> usize {
        match self {
            Self::Leaf(leaf) => count_live(&leaf.values[..leaf.keys.rank(key)]),
            Self::Inner(inner) => {
                let at = inner.child_of(key);
                let left: usize = inner.children[..at].iter().map(Self::live).sum();
                left + inner.children[at].live_before(key)
            }
        }
    }

    pub(super) fn walk<'a>(
        &'a self,
        span: &Span,
        keys: Keys,
        direction: Direction,
        visit: &mut Visitor<'a, '_, V>,
    ) -> ControlFlow<()> {
        if keys == Keys::Live && self.live() == 0 {
            return ControlFlow::Continue(());
        }
        match self {
            Self::Leaf(leaf) => {
                let mut wanted =
                    leaf.within(span).filter(|at| keys == Keys::All || leaf.values[*at].is_live());
                let mut step = |at| visit(leaf.keys.get(at), &leaf.values[at]);
                match direction {
                    Direction::Ascending => wanted.try_for_each(&mut step),
                    Direction::Descending => wanted.rev().try_for_each(&mut step),
                }
            }
            Self::Inner(inner) => {
                let mut step = |child: &'a Self| child.walk(span, keys, direction, visit);
                let children = inner.children[inner.within(span)].iter();
                match direction {
                    Direction::Ascending => children.into_iter().try_for_each(&mut step),
                    Direction::Descending => children.rev().try_for_each(&mut step),
                }
            }
        }
    }

    pub(super) fn walk_mut(
        &mut self,
        span: &Span,
        visit: &mut impl FnMut(&[u8], &mut V) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        match self {
            Self::Leaf(leaf) => leaf.within(span).try_for_each(|at| {
                let value = &mut leaf.values[at];
                let was_live = value.is_live();
                let flow = visit(leaf.keys.get(at), value);
                assert_eq!(value.is_live(), was_live, "a walk changed the number of live entries");
                flow
            }),
            Self::Inner(inner) => {
                inner.within(span).try_for_each(|at| inner.children[at].walk_mut(span, visit))
            }
        }
    }

    pub(super) fn update<R>(
        &mut self,
        key: &[u8],
        change: impl FnOnce(&mut V) -> R,
    ) -> Updated<V, R>
    where
        V: Default,
    {
        match self {
            Self::Leaf(leaf) => leaf.update(key, change),
            Self::Inner(inner) => inner.update(key, change),
        }
    }

    pub(super) fn remove(&mut self, key: &[u8]) -> Option<V> {
        match self {
            Self::Leaf(leaf) => leaf.remove(key),
            Self::Inner(inner) => inner.remove(key),
        }
    }

    /// Removes and returns the only child. `None` if the node is a leaf or has several children.
    pub(super) fn take_only_child(&mut self) -> Option<Self> {
        match self {
            Self::Inner(inner) if inner.children.len() == 1 => inner.children.pop(),
            Self::Inner(_) | Self::Leaf(_) => None,
        }
    }

    /// Appends the entries or children of `right`, the right sibling. `separator` is the key between both nodes in
    /// their parent.
    pub(super) fn append(&mut self, separator: &[u8], right: Self) {
        match (self, right) {
            (Self::Leaf(left), Self::Leaf(right)) => {
                left.keys = SortedKeys::new(left.keys.iter().chain(right.keys.iter()));
                left.values.extend(right.values);
                left.live += right.live;
            }
            (Self::Inner(left), Self::Inner(right)) => {
                let all = left.separators.iter().chain([separator]).chain(right.separators.iter());
                left.separators = SortedKeys::new(all);
                left.children.extend(right.children);
                left.live += right.live;
            }
            (Self::Leaf(_), Self::Inner(_)) | (Self::Inner(_), Self::Leaf(_)) => {
                unreachable!("neighbours are of the same height")
            }
        }
    }

    fn split_if_full(&mut self) -> Option<Split<V>> {
        if self.fanout() <= FANOUT_MAX {
            return None;
        }
        match self {
            Self::Leaf(leaf) => Some(leaf.split()),
            Self::Inner(inner) => Some(inner.split()),
        }
    }
}

impl<V: Liveness> Leaf<V> {
    fn within(&self, span: &Span) -> Range<usize> {
        self.keys.rank(span.start())..span.end().map_or(self.keys.len(), |end| self.keys.rank(end))
    }

    fn update<R>(&mut self, key: &[u8], change: impl FnOnce(&mut V) -> R) -> Updated<V, R>
    where
        V: Default,
    {
        let found = self.keys.find(key);
        let (Ok(at) | Err(at)) = found;
        if found.is_err() {
            self.keys.insert(at, key);
            insert_tightly(&mut self.values, at, V::default());
        }
        let value = &mut self.values[at];
        let was_live = found.is_ok() && value.is_live();
        let result = change(value);
        let live_change = isize::from(value.is_live()) - isize::from(was_live);
        self.live = self.live.strict_add_signed(live_change);
        let split = (self.keys.len() > FANOUT_MAX).then(|| Box::new(self.split()));
        Updated { result, inserted: found.is_err(), live_change, split }
    }

    fn remove(&mut self, key: &[u8]) -> Option<V> {
        let at = self.keys.find(key).ok()?;
        self.keys.remove(at);
        let value = self.values.remove(at);
        self.live -= usize::from(value.is_live());
        Some(value)
    }

    fn split(&mut self) -> Split<V> {
        let middle = self.keys.len() / 2;
        let separator = shortest_between(self.keys.get(middle - 1), self.keys.get(middle));
        let keys = SortedKeys::new(self.keys.iter().skip(middle));
        self.keys = SortedKeys::new(self.keys.iter().take(middle));
        let values = split_tightly(&mut self.values, middle);
        let right = Self { live: count_live(&values), keys, values };
        self.live -= right.live;
        Split { separator, right: Node::Leaf(right) }
    }
}

impl<V: Liveness> Inner<V> {
    fn new(separators: SortedKeys, children: Vec<Node<V>>) -> Self {
        let live = children.iter().map(Node::live).sum();
        Self { separators, children, live }
    }

    /// The position of the child that may contain `key`.
    fn child_of(&self, key: &[u8]) -> usize {
        match self.separators.find(key) {
            Ok(at) => at + 1,
            Err(at) => at,
        }
    }

    fn within(&self, span: &Span) -> Range<usize> {
        let from = self.child_of(span.start());
        let to = span.end().map_or(self.children.len() - 1, |end| self.child_of(end));
        from..to + 1
    }

    /// Adds the right half of `children[at]`.
    fn adopt(&mut self, at: usize, split: Split<V>) {
        self.separators.insert(at, &split.separator);
        insert_tightly(&mut self.children, at + 1, split.right);
    }

    fn update<R>(&mut self, key: &[u8], change: impl FnOnce(&mut V) -> R) -> Updated<V, R>
    where
        V: Default,
    {
        let at = self.child_of(key);
        let mut updated = self.children[at].update(key, change);
        self.live = self.live.strict_add_signed(updated.live_change);
        if let Some(split) = updated.split.take() {
            self.adopt(at, *split);
        }
        updated.split = (self.children.len() > FANOUT_MAX).then(|| Box::new(self.split()));
        updated
    }

    fn remove(&mut self, key: &[u8]) -> Option<V> {
        let at = self.child_of(key);
        let removed = self.children[at].remove(key)?;
        self.live -= usize::from(removed.is_live());
        if self.children[at].fanout() < FANOUT_MIN && self.children.len() > 1 {
            self.join(at.min(self.children.len() - 2));
        }
        let fanout = self.children[at.min(self.children.len() - 1)].fanout();
        assert!((FANOUT_MIN..=FANOUT_MAX).contains(&fanout), "a node has {fanout} entries");
        Some(removed)
    }

    /// Merges `children[left]` with its right neighbour, and splits the result if it is too large.
    fn join(&mut self, left: usize) {
        let right = self.children.remove(left + 1);
        self.children[left].append(self.separators.get(left), right);
        self.separators.remove(left);
        if let Some(split) = self.children[left].split_if_full() {
            self.adopt(left, split);
        }
    }

    fn split(&mut self) -> Split<V> {
        let middle = self.children.len() / 2;
        let children = split_tightly(&mut self.children, middle);
        let separator = self.separators.get(middle - 1).into();
        let separators = SortedKeys::new(self.separators.iter().skip(middle));
        self.separators = SortedKeys::new(self.separators.iter().take(middle - 1));
        let right = Self::new(separators, children);
        self.live -= right.live;
        Split { separator, right: Node::Inner(right) }
    }
}

fn count_live<V: Liveness>(values: &[V]) -> usize {
    values.iter().filter(|value| value.is_live()).count()
}

/// The shortest key that is greater than `left` and at most `right`.
pub(super) fn shortest_between(left: &[u8], right: &[u8]) -> Box<[u8]> {
    right[..=common_prefix_len(left, right)].into()
}

#[cfg(test)]
impl<V: Liveness> Node<V> {
    pub(super) fn height(&self) -> usize {
        match self {
            Self::Leaf(_) => 1,
            Self::Inner(inner) => 1 + inner.children[0].height(),
        }
    }

    /// Checks all invariants. The node's keys must be at least `least` and less than `end`; `None` means no bound.
    pub(super) fn verify(&self, least: Option<&[u8]>, end: Option<&[u8]>, is_root: bool) {
        assert!(self.fanout() <= FANOUT_MAX, "{} entries", self.fanout());
        assert!(is_root || self.fanout() >= FANOUT_MIN, "{} entries", self.fanout());
        match self {
            Self::Leaf(leaf) => {
                assert_eq!(leaf.keys.len(), leaf.values.len());
                assert!(leaf.keys.iter().is_sorted_by(|a, b| a < b));
                for key in leaf.keys.iter() {
                    assert!(least.is_none_or(|least| least <= key));
                    assert!(end.is_none_or(|end| key < end));
                }
                assert_eq!(leaf.live, count_live(&leaf.values));
            }
            Self::Inner(inner) => {
                assert_eq!(inner.separators.len() + 1, inner.children.len());
                assert_eq!(inner.live, inner.children.iter().map(Self::live).sum::<usize>());
                for (at, child) in inner.children.iter().enumerate() {
                    assert_eq!(child.height() + 1, self.height());
                    let least =
                        at.checked_sub(1).map_or(least, |at| Some(inner.separators.get(at)));
                    let end = inner.separators.iter().nth(at).or(end);
                    child.verify(least, end, false);
                }
            }
        }
    }
}
