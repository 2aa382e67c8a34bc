//! The options of a range request.

use std::cmp::Ordering;
use std::sync::Arc;

use crate::command::{Range, SortOrder, SortTarget};
use crate::index::{Direction, Seen};
use crate::row::KeyValue;
use crate::span::Span;

#[derive(Debug, Clone, Copy)]
pub(super) struct Request {
    pub(super) limit: Option<usize>,
    pub(super) is_descending: bool,
    target: SortTarget,
    pub(super) keys_only: bool,
    pub(super) count_only: bool,
    /// Whether the limit applies before sorting.
    is_cut_before_sorting: bool,
    mod_revisions: Bounds,
    create_revisions: Bounds,
}

/// Inclusive bounds; 0 means no bound.
#[derive(Debug, Clone, Copy)]
struct Bounds {
    min: i64,
    max: i64,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum SortKey {
    Version,
    Create,
    Mod,
}

impl Request {
    pub(super) fn new(range: &Range) -> Self {
        // As in etcd, a negative limit means no limit.
        let limit = (range.limit > 0).then(|| usize::try_from(range.limit).unwrap_or(usize::MAX));
        Self {
            limit,
            // Without an order, results are sorted by the target in ascending order.
            is_descending: match range.sort_order {
                SortOrder::None | SortOrder::Ascend => false,
                SortOrder::Descend => true,
            },
            target: range.sort_target,
            keys_only: range.keys_only,
            count_only: range.count_only,
            is_cut_before_sorting: is_cut_before_sorting(range),
            mod_revisions: Bounds { min: range.min_mod_revision, max: range.max_mod_revision },
            create_revisions: Bounds {
                min: range.min_create_revision,
                max: range.max_create_revision,
            },
        }
    }

    /// Whether the key-value passes the revision filters.
    pub(super) fn passes(&self, seen: &Seen) -> bool {
        self.mod_revisions.contain(seen.revision.main)
            && self.create_revisions.contain(seen.create_revision)
    }

    /// The number of keys to select before the walk can end; `None` means that the walk must visit all keys.
    pub(super) fn picks_max(&self) -> Option<usize> {
        match self.target {
            SortTarget::Key => self.limit,
            _ if self.is_cut_before_sorting => self.limit.map(|limit| limit.saturating_add(1)),
            _ => None,
        }
    }

    /// Whether a further request can continue after the last key of the result.
    pub(super) fn is_page(&self) -> bool {
        self.target == SortTarget::Key && self.limit.is_some() && !self.count_only
    }

    /// The direction in which the index is scanned. Only a descending sort by key walks backwards. In every other
    /// order, keys with equal sort values stay in ascending key order.
    pub(super) fn direction(&self) -> Direction {
        if self.target == SortTarget::Key && self.is_descending {
            Direction::Descending
        } else {
            Direction::Ascending
        }
    }

    /// The part of `span` that is left when the walk has visited `last`.
    pub(super) fn behind(&self, span: Span, last: &[u8]) -> Span {
        match self.direction() {
            Direction::Ascending => span.after(last),
            Direction::Descending => span.before(last),
        }
    }

    /// The field to sort by, if the index stores it. `None` when sorting by key, which is the index's own order, or by
    /// value, which needs the rows.
    pub(super) fn sort_key_in_index(&self) -> Option<SortKey> {
        match self.target {
            SortTarget::Version => Some(SortKey::Version),
            SortTarget::Create => Some(SortKey::Create),
            SortTarget::Mod => Some(SortKey::Mod),
            SortTarget::Key | SortTarget::Value => None,
        }
    }

    pub(super) fn is_sorted_by_index(&self) -> bool {
        self.sort_key_in_index().is_some()
    }

    pub(super) fn is_sorted_by_value(&self) -> bool {
        self.target == SortTarget::Value
    }

    /// Whether the reader needs no values, neither for the result nor for sorting.
    pub(super) fn drops_values_early(&self) -> bool {
        self.keys_only && !self.is_sorted_by_value()
    }

    pub(super) fn sort_by_value(&self, kvs: &mut [Arc<KeyValue>]) {
        if self.is_sorted_by_value() {
            kvs.sort_by(|a, b| self.directed(a.value.cmp(&b.value)));
        }
    }

    fn directed(&self, ascending: Ordering) -> Ordering {
        if self.is_descending { ascending.reverse() } else { ascending }
    }
}

/// Without a sort order and revision filters, etcd takes the first `limit` + 1 keys in key order and sorts only those
/// keys. etcd 3.7.1 still does this, and clients can observe it.
pub(crate) fn is_cut_before_sorting(range: &Range) -> bool {
    range.sort_order == SortOrder::None && !range.has_filter()
}

impl Bounds {
    fn contain(&self, revision: i64) -> bool {
        (self.min == 0 || revision >= self.min) && (self.max == 0 || revision <= self.max)
    }
}
