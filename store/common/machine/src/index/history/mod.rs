//! The revisions of one key, in generations. A generation begins when the key is created, and ends when the key is
//! deleted.
//!
//! A put stores only its revision. Its create revision comes from the generation, and its version from its position in
//! the generation. Each generation counts the puts that compaction has dropped, so versions stay correct.

mod tombstone_retention;

use thin_vec::ThinVec;

use super::puts::Puts;
use super::tree::Liveness;
use crate::row::Revision;

#[derive(Debug, Default)]
pub(crate) struct History {
    /// The current generation; `None` if the key is deleted.
    open: Option<Generation>,
    /// Most keys have neither a lease nor a deletion, and then need only the space of this pointer. `None` means
    /// that no stored put has a lease.
    extra: Option<Box<Extra>>,
}

#[derive(Debug, Default)]
struct Extra {
    /// Generations that ended with a deletion, oldest first.
    closed: ThinVec<Closed>,
    /// The lease of the current generation; 0 means no lease.
    lease: i64,
}

#[derive(Debug)]
struct Closed {
    generation: Generation,
    deleted: Revision,
}

#[derive(Debug)]
struct Generation {
    created: i64,
    /// Number of puts of this generation that compaction has removed.
    dropped: i64,
    puts: Puts,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Seen {
    pub(crate) revision: Revision,
    pub(crate) create_revision: i64,
    pub(crate) version: i64,
    /// The attached lease, which the index knows for the newest revision of a live key, and if no stored revision has a
    /// lease or is a deletion. If `None`, the lease must be read from the row.
    pub(crate) lease: Option<i64>,
}

impl Liveness for History {
    fn is_live(&self) -> bool {
        self.open.is_some()
    }
}

impl History {
    pub(crate) fn latest(&self) -> Option<Seen> {
        let open = self.open.as_ref()?;
        let newest = open.puts.len() - 1;
        Some(Seen { lease: Some(self.lease()), ..open.seen(newest) })
    }

    /// The key's metadata as a read at revision `bound` sees it. `None` if the key did not exist at that revision.
    pub(crate) fn seen_at(&self, bound: Revision) -> Option<Seen> {
        if let Some(open) = &self.open
            && let Some(at) = open.newest_at(bound)
        {
            let lease = (at + 1 == open.puts.len() || self.extra.is_none()).then_some(self.lease());
            return Some(Seen { lease, ..open.seen(at) });
        }
        let started = self.closed().partition_point(|closed| closed.started() <= bound);
        let closed = &self.closed()[started.checked_sub(1)?];
        if closed.deleted <= bound {
            return None;
        }
        let at = closed.generation.newest_at(bound)?;
        Some(closed.generation.seen(at))
    }

    pub(crate) fn put(&mut self, revision: Revision, lease: i64) -> Seen {
        assert!(
            self.newest().is_none_or(|newest| newest < revision),
            "put at {revision:?} after {:?}",
            self.newest()
        );
        match &mut self.open {
            Some(open) => {
                open.puts.push(revision);
                self.set_lease(lease);
            }
            None => self.open_at(revision, revision.main, 1, lease),
        }
        self.latest().expect("a key that was just put is alive")
    }

    pub(crate) fn delete(&mut self, revision: Revision) -> Option<Seen> {
        let last = self.latest()?;
        assert!(last.revision < revision, "delete at {revision:?} after {:?}", last.revision);
        let generation = self.open.take()?;
        let closed = &mut self.extra.get_or_insert_default().closed;
        // Most keys are deleted only once, and a first push would allocate room for four.
        closed.reserve_exact(usize::from(closed.is_empty()));
        closed.push(Closed { generation, deleted: revision });
        Some(last)
    }

    /// Starts a generation (one lifetime of the key) whose first stored put is at revision `put`. During a restore,
    /// `version` may be above 1, because compaction may have removed earlier puts.
    pub(crate) fn open_at(&mut self, put: Revision, created: i64, version: i64, lease: i64) {
        assert!(self.open.is_none(), "the generation before {put:?} has not ended");
        let generation = Generation { created, dropped: version - 1, puts: Puts::one(put) };
        self.open = Some(generation);
        self.set_lease(lease);
    }

    /// Records a deletion that has no put before it. A restore finds such a tombstone if compaction has removed the
    /// key's puts but kept the tombstone.
    pub(crate) fn close_at(&mut self, deleted: Revision) {
        assert!(self.open.is_none(), "the generation before {deleted:?} has not ended");
        let generation = Generation { created: 0, dropped: 0, puts: Puts::none() };
        self.extra.get_or_insert_default().closed.push(Closed { generation, deleted });
    }

    pub(crate) fn newest(&self) -> Option<Revision> {
        match &self.open {
            Some(open) => open.puts.as_slice().last().copied(),
            None => self.closed().last().map(|closed| closed.deleted),
        }
    }

    /// The puts and deletions at and after the main revision `from`, in ascending order.
    pub(crate) fn rows_from(&self, from: i64) -> impl Iterator<Item = Revision> {
        let ended = self.closed().partition_point(|closed| closed.deleted.main < from);
        let closed = self.closed()[ended..].iter();
        closed
            .flat_map(move |closed| {
                closed.generation.puts_from(from).iter().chain([&closed.deleted])
            })
            .chain(self.open.iter().flat_map(move |open| open.puts_from(from)))
            .copied()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.closed().is_empty() && self.open.is_none()
    }

    fn closed(&self) -> &[Closed] {
        self.extra.as_ref().map_or(&[], |extra| &extra.closed)
    }

    fn lease(&self) -> i64 {
        self.extra.as_ref().map_or(0, |extra| extra.lease)
    }

    fn set_lease(&mut self, lease: i64) {
        if lease != self.lease() {
            self.extra.get_or_insert_default().lease = lease;
        }
    }
}

impl Closed {
    /// The oldest remaining revision of the generation.
    fn started(&self) -> Revision {
        self.generation.puts.as_slice().first().copied().unwrap_or(self.deleted)
    }
}

impl Generation {
    fn seen(&self, at: usize) -> Seen {
        let position = i64::try_from(at).expect("an index fits in i64");
        Seen {
            revision: self.puts.as_slice()[at],
            create_revision: self.created,
            version: self.dropped + position + 1,
            lease: None,
        }
    }

    fn puts_from(&self, from: i64) -> &[Revision] {
        let puts = self.puts.as_slice();
        &puts[puts.partition_point(|put| put.main < from)..]
    }

    /// Position of the newest put at or before `bound`.
    fn newest_at(&self, bound: Revision) -> Option<usize> {
        self.puts.as_slice().partition_point(|put| *put <= bound).checked_sub(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(main: i64) -> Revision {
        Revision { main, sub: 0 }
    }

    fn history() -> History {
        // Puts at revisions 2 and 3, a deletion at 5, and puts at 7 and 8.
        let mut history = History::default();
        history.put(at(2), 0);
        history.put(at(3), 0);
        history.delete(at(5));
        assert_eq!(history.newest(), Some(at(5)));
        history.put(at(7), 0);
        history.put(at(8), 9);
        history
    }

    fn compacted(bound: i64) -> Vec<i64> {
        let mut removed = Vec::new();
        let mut history = history();
        let compactable = history.is_compactable(bound);
        assert!(history.compact(bound, usize::MAX, &mut removed));
        assert_eq!(compactable, !removed.is_empty());
        assert!(!history.is_compactable(bound));
        removed.iter().map(|revision| revision.main).collect()
    }

    #[test]
    fn version_and_create_revision_begin_anew_after_a_deletion() {
        let history = history();
        let seen = |main| {
            history
                .seen_at(Revision { main, sub: i64::MAX })
                .map(|seen| (seen.revision.main, seen.create_revision, seen.version, seen.lease))
        };
        assert_eq!(seen(1), None);
        assert_eq!(seen(2), Some((2, 2, 1, None)));
        assert_eq!(seen(4), Some((3, 2, 2, None)));
        assert_eq!(seen(5), None);
        assert_eq!(seen(6), None);
        assert_eq!(seen(7), Some((7, 7, 1, None)));
        assert_eq!(seen(9), Some((8, 7, 2, Some(9))));
    }

    #[test]
    fn an_old_lease_is_known_only_while_no_stored_put_has_one() {
        let mut history = History::default();
        let lease_at = |history: &History, main| history.seen_at(at(main)).unwrap().lease;
        history.put(at(2), 0);
        history.put(at(3), 0);
        assert_eq!(lease_at(&history, 2), Some(0));
        history.put(at(4), 9);
        history.put(at(5), 0);
        history.compact(4, usize::MAX, &mut Vec::new());
        assert_eq!(lease_at(&history, 4), None);
        history.compact(5, usize::MAX, &mut Vec::new());
        history.put(at(6), 0);
        assert_eq!(lease_at(&history, 5), Some(0));
    }

    #[test]
    fn compaction_keeps_the_newest_revision_and_the_tombstone_at_the_bound() {
        assert_eq!(compacted(1), []);
        assert_eq!(compacted(2), []);
        assert_eq!(compacted(3), [2]);
        assert_eq!(compacted(4), [2]);
        assert_eq!(compacted(5), [2, 3]);
        assert_eq!(compacted(6), [2, 3, 5]);
        assert_eq!(compacted(7), [2, 3, 5]);
        assert_eq!(compacted(8), [2, 3, 5, 7]);
    }

    #[test]
    fn stepwise_compaction_removes_the_same_revisions_in_order() {
        let mut history = history();
        let mut removed = Vec::new();
        let mut pieces = 0;
        while !history.compact(8, 1, &mut removed) {
            pieces += 1;
            assert_eq!(removed.len(), pieces);
            assert_eq!(
                history.latest().map(|seen| (seen.create_revision, seen.version)),
                Some((7, 2))
            );
        }
        assert_eq!(removed, [at(2), at(3), at(5), at(7)]);
    }
}
