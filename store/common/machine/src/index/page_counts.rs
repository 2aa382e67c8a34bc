//! Remembers how many keys follow the latest pages of lists at old revisions.
//!
//! Each page reports the number of keys up to the end of its range. If every page counted them by a walk, the time of a
//! list would grow with the square of its length. If a count is missing, one walk computes it again.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard};

use crate::span::Span;

/// The memory limit for all counts. The newest entry is kept even if it alone exceeds the limit.
const BYTES_MAX: usize = 64 << 10;

const LATEST: usize = 0;
const NEXT: usize = 1;

#[derive(Debug)]
struct List {
    revision: i64,
    /// The ranges of the latest page and of the next one, each with its number of keys. The latest page is read again
    /// if its rows did not fit into memory.
    counts: [(Span, i64); 2],
}

/// Readers share the index, so the counts have their own lock. The oldest list comes first.
#[derive(Debug, Default)]
pub(crate) struct PageCounts(Mutex<VecDeque<List>>);

impl PageCounts {
    pub(crate) fn get(&self, revision: i64, span: &Span) -> Option<i64> {
        self.lock().iter().find_map(|list| list.count(revision, span))
    }

    /// Records that a page of `span` was read. `rest` is the part that follows it, unless it was the last page.
    pub(crate) fn advance(&self, revision: i64, span: (Span, i64), rest: Option<(Span, i64)>) {
        let mut lists = self.lock();
        let find = |page: usize| {
            lists.iter().position(|list| list.revision == revision && list.counts[page].0 == span.0)
        };
        // If some client has read this page already, a slower client may still need the previous page's entry.
        if let (None, Some(at)) = (find(LATEST), find(NEXT)) {
            lists.remove(at);
        }
        let Some(rest) = rest else { return };
        let counts = [span, rest].map(|(span, keys)| (span.detached(), keys));
        lists.push_back(List { revision, counts });
        let mut bytes: usize = lists.iter().map(List::bytes).sum();
        while bytes > BYTES_MAX && lists.len() > 1 {
            bytes -= lists.pop_front().map_or(0, |list| list.bytes());
        }
    }

    /// Frees the counts at revisions before `revision`.
    pub(crate) fn compact(&self, revision: i64) {
        self.lock().retain(|list| list.revision >= revision);
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<List>> {
        self.0.lock().expect("no panic happens while the lock is held")
    }
}

impl List {
    fn count(&self, revision: i64, span: &Span) -> Option<i64> {
        let found = self.counts.iter().find(|(own, _)| self.revision == revision && own == span);
        found.map(|(_, keys)| *keys)
    }

    fn bytes(&self) -> usize {
        let keys = self.counts.iter().flat_map(|(span, _)| [Some(span.start()), span.end()]);
        size_of::<Self>() + keys.flatten().map(<[u8]>::len).sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::index::Index;

    fn rest(key_bytes: usize) -> Span {
        Span::all().after(&vec![b'k'; key_bytes])
    }

    #[test]
    fn the_oldest_lists_are_dropped_at_the_memory_limit() {
        let counts = PageCounts::default();
        let lists = [1, BYTES_MAX / 2, BYTES_MAX / 4, BYTES_MAX / 3, 2 * BYTES_MAX].into_iter();
        let kept = lists.zip(1..).map(|(bytes, revision)| {
            counts.advance(revision, (Span::all(), 9), Some((rest(bytes), 7)));
            assert_eq!(counts.get(revision, &rest(bytes)), Some(7));
            counts.lock().len()
        });
        assert_eq!(Vec::from_iter(kept), [1, 2, 3, 2, 1]);
    }

    #[test]
    fn a_compaction_frees_the_counts_before_its_revision() {
        let mut index = Index::new(3);
        for revision in [2, 3] {
            index.page_counts().advance(revision, (Span::all(), 9), Some((rest(1), 7)));
        }
        index.compact(Span::all(), 3, 1);
        let kept = [2, 3].map(|revision| index.page_counts().get(revision, &rest(1)));
        assert_eq!(kept, [None, Some(7)]);
    }

    proptest! {
        #[test]
        fn equal_lists_need_at_most_one_walk_each_in_any_order(
            turns in proptest::collection::vec((0..3usize, 1..3), 100),
        ) {
            let (counts, mut pages, mut walks) = (PageCounts::default(), [0; 3], 0);
            for (client, reads) in turns {
                let page = pages[client];
                pages[client] += 1;
                for _ in 0..reads {
                    walks += usize::from(counts.get(1, &rest(page)).is_none());
                    counts.advance(1, (rest(page), 9), Some((rest(page + 1), 7)));
                }
            }
            prop_assert!(walks <= pages.len(), "{walks} walks");
        }
    }
}
