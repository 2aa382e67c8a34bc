//! Remembers the latest creations and deletions of keys. From them and the current number of live keys, the index
//! derives the number of live keys at a recent revision.

use std::collections::VecDeque;

use crate::span::Span;

/// Maximum number of remembered changes. Counting at an older revision may look at all of them.
const CHANGES_MAX: usize = 4096;

#[derive(Debug)]
pub(crate) struct Recent {
    changes: VecDeque<Change>,
    /// `changes` contains every creation and deletion after this revision.
    floor: i64,
}

#[derive(Debug)]
struct Change {
    revision: i64,
    /// The change in the number of live keys: 1 for a creation, -1 for a deletion.
    live: i64,
    key: Box<[u8]>,
}

impl Recent {
    pub(crate) fn since(floor: i64) -> Self {
        Self { changes: VecDeque::new(), floor }
    }

    pub(crate) fn born(&mut self, revision: i64, key: &[u8]) {
        self.push(Change { revision, live: 1, key: key.into() });
    }

    pub(crate) fn died(&mut self, revision: i64, key: &[u8]) {
        self.push(Change { revision, live: -1, key: key.into() });
    }

    fn push(&mut self, change: Change) {
        if self.changes.len() == CHANGES_MAX
            && let Some(forgotten) = self.changes.pop_front()
        {
            self.floor = forgotten.revision;
        }
        self.changes.push_back(change);
    }

    /// Frees the keys that only a count at a revision before `revision` needs.
    pub(crate) fn compact(&mut self, revision: i64) {
        self.changes.drain(..self.changes.partition_point(|change| change.revision <= revision));
        self.floor = self.floor.max(revision);
    }

    /// The change in the number of live keys in `span` since `revision`. `None` if some changes since then have been
    /// evicted.
    pub(crate) fn growth_since(&self, revision: i64, span: &Span) -> Option<i64> {
        if revision < self.floor {
            return None;
        }
        let from = self.changes.partition_point(|change| change.revision <= revision);
        let since = self.changes.range(from..);
        Some(since.filter(|change| span.contains(&change.key)).map(|change| change.live).sum())
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn growth_counts_only_changes_after_the_revision_and_inside_the_span() {
        let mut recent = Recent::since(1);
        recent.born(2, b"a");
        recent.born(3, b"b");
        recent.died(4, b"a");
        let all = Span::all();
        let b = Span::new(&Bytes::from_static(b"b"), &Bytes::new());
        assert_eq!(recent.growth_since(1, &all), Some(1));
        assert_eq!(recent.growth_since(2, &all), Some(0));
        assert_eq!(recent.growth_since(3, &all), Some(-1));
        assert_eq!(recent.growth_since(4, &all), Some(0));
        assert_eq!(recent.growth_since(2, &b), Some(1));
        assert_eq!(recent.growth_since(0, &all), None);
    }

    #[test]
    fn a_compaction_frees_the_keys_up_to_its_revision() {
        let mut recent = Recent::since(1);
        (2..=4).for_each(|revision| recent.born(revision, b"k"));
        recent.compact(3);
        assert_eq!(recent.changes.len(), 1);
        assert_eq!([2, 3].map(|since| recent.growth_since(since, &Span::all())), [None, Some(1)]);
    }

    #[test]
    fn growth_is_unknown_once_changes_are_evicted() {
        let mut recent = Recent::since(1);
        for revision in 2..=i64::try_from(CHANGES_MAX).unwrap() + 3 {
            recent.born(revision, b"k");
        }
        assert_eq!(recent.growth_since(2, &Span::all()), None);
        let remembered = i64::try_from(CHANGES_MAX).unwrap();
        assert_eq!(recent.growth_since(3, &Span::all()), Some(remembered));
    }
}
