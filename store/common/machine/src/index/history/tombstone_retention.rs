//! Decides which tombstones and puts of one key survive a compaction.
//!
//! A compaction at revision `bound` keeps all later revisions, and the put that a read at `bound` returns. It keeps a
//! tombstone exactly at `bound`, and removes older tombstones.

use super::{Generation, History};
use crate::row::Revision;

impl History {
    /// Whether [`compact`](Self::compact) would remove anything.
    pub(crate) fn is_compactable(&self, bound: i64) -> bool {
        let oldest = match (self.closed().first(), &self.open) {
            (Some(closed), _) if closed.deleted.main < bound => return true,
            (Some(closed), _) if closed.deleted.main == bound => {
                return closed.generation.puts.len() > 0;
            }
            (Some(closed), _) => &closed.generation,
            (None, Some(open)) => open,
            (None, None) => return false,
        };
        oldest.superseded(bound) > 0
    }

    /// Drops at most `max` revisions that no reader at or after `bound` can see, oldest first, and adds them to
    /// `removed`. Keeps a tombstone exactly at `bound`, so that a watch from `bound` still gets the deletion (etcd
    /// #18089, #19179). Returns true if nothing is left to drop.
    pub(crate) fn compact(&mut self, bound: i64, max: usize, removed: &mut Vec<Revision>) -> bool {
        let full = removed.len() + max;
        while let Some(extra) = &mut self.extra
            && let Some(oldest) = extra.closed.first_mut()
        {
            let deleted = oldest.deleted;
            let superseded = if deleted.main <= bound {
                oldest.generation.puts.len()
            } else {
                oldest.generation.superseded(bound)
            };
            if !oldest.generation.drop_front(superseded, full, removed) {
                return false;
            }
            if deleted.main >= bound {
                // Later generations began at or after `bound`, so their revisions are kept.
                return true;
            }
            if removed.len() == full {
                return false;
            }
            removed.push(deleted);
            extra.closed.remove(0);
        }
        let is_done = self.open.as_mut().is_none_or(|open| {
            let superseded = open.superseded(bound);
            open.drop_front(superseded, full, removed)
        });
        // An older put may have a lease.
        if self.open.as_ref().is_none_or(|open| open.puts.len() == 1) {
            self.extra.take_if(|extra| extra.lease == 0);
        }
        is_done
    }
}

impl Generation {
    /// Number of puts that were already overwritten at revision `bound`.
    fn superseded(&self, bound: i64) -> usize {
        self.puts.as_slice().partition_point(|put| put.main <= bound).saturating_sub(1)
    }

    /// Moves the oldest `count` puts to `removed`, but stops when `removed` has `full` elements. Returns whether all
    /// `count` puts were moved.
    fn drop_front(&mut self, count: usize, full: usize, removed: &mut Vec<Revision>) -> bool {
        let dropped = count.min(full - removed.len());
        removed.extend_from_slice(&self.puts.as_slice()[..dropped]);
        self.puts.drop_front(dropped);
        self.dropped += i64::try_from(dropped).expect("a count fits in i64");
        dropped == count
    }
}
