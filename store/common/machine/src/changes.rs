//! Finds the past changes of a few keys in the index, so that a watcher need not read the rows of all other keys.

use std::ops::{ControlFlow, RangeInclusive};

use bytes::Bytes;

use crate::index::{Direction, Keys};
use crate::machine::Machine;
use crate::row::Revision;
use crate::span::Span;

/// Scanning all rows is cheaper than the index if the ranges hold at least 1 / `DENSE` of all keys.
const DENSE: usize = 4;

/// The oldest changes of some key ranges.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Changes {
    /// How many of the first ranges were searched. Changes of the next range may be incomplete.
    pub ranges: usize,
    /// In ascending order.
    pub rows: Vec<Revision>,
    /// The last revision whose changes are all listed.
    pub through: i64,
}

impl Changes {
    /// Keeps the first `rows_max` rows, and the other rows of their last revision.
    fn trim(&mut self, rows_max: usize) {
        self.rows.sort_unstable();
        self.rows.dedup();
        if self.rows.len() > rows_max {
            self.through = self.rows[rows_max - 1].main;
            self.rows.truncate(self.rows.partition_point(|row| row.main <= self.through));
        }
    }
}

impl Machine {
    /// Lists about `rows_max` changes at `revisions` in `ranges`, which have the form of etcd's `key` and `range_end`.
    /// Stops at the range that would exceed a total of `keys_max` keys. Searches no range if they are too large and
    /// cover much of the store, because one scan of the rows then serves them all.
    #[must_use]
    pub fn changes(
        &self,
        ranges: impl Iterator<Item = (Bytes, Bytes)>,
        revisions: RangeInclusive<i64>,
        rows_max: usize,
        mut keys_max: usize,
    ) -> Changes {
        assert!(rows_max > 0, "a list of changes has room for one");
        let (from, through) = revisions.into_inner();
        let mut found = Changes { ranges: 0, rows: Vec::new(), through };
        let mut trim_at = rows_max.saturating_mul(2);
        let spans = ranges.map(|(key, range_end)| Span::new(&key, &range_end));
        let spans = Vec::from_iter(spans.map(|span| (self.index().count(&span), span)));
        let keys: usize = spans.iter().map(|(keys, _)| keys).sum();
        if keys > keys_max && keys >= self.index().len() / DENSE {
            return found;
        }
        for (keys, span) in spans {
            if keys > keys_max {
                break;
            }
            let walk =
                self.index().walk(&span, Keys::All, Direction::Ascending, &mut |_, history| {
                    // The count above lacks the deleted keys.
                    let Some(left) = keys_max.checked_sub(1) else { return ControlFlow::Break(()) };
                    keys_max = left;
                    for row in history.rows_from(from) {
                        if row.main > found.through {
                            break;
                        }
                        found.rows.push(row);
                        if found.rows.len() >= trim_at {
                            found.trim(rows_max);
                            trim_at = 2 * found.rows.len().max(rows_max);
                        }
                    }
                    ControlFlow::Continue(())
                });
            if walk.is_break() {
                break;
            }
            found.ranges += 1;
        }
        found.trim(rows_max);
        found
    }
}
