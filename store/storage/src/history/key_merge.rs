//! Merges the sorted keys of all segments.

use std::sync::Arc;

use detcd_machine::{RowHeaders, RowRef};

use super::key_pages::KeyCursor;
use super::{History, Limits};
use crate::error::Error;

/// Yields all rows without their values, by key and then by revision.
pub(crate) struct KeyMerge {
    cursors: Vec<KeyCursor>,
    /// A tournament tree, which needs half the comparisons of a heap. Node `n` has the cursor with the lesser row of
    /// the nodes `2n` and `2n + 1`. The second half has the leaves; `None` stands for a finished cursor.
    winners: Vec<Option<usize>>,
}

impl KeyMerge {
    pub(crate) fn new(history: &History, limits: Limits) -> Result<Self, Error> {
        let open = |segment| KeyCursor::new(Arc::clone(segment), limits.key_page);
        let cursors: Vec<_> = history.segments.iter().map(open).collect::<Result<_, _>>()?;
        let mut merge =
            Self { winners: vec![None; 2 * cursors.len().next_power_of_two()], cursors };
        (0..merge.cursors.len()).try_for_each(|at| merge.advance(at))?;
        Ok(merge)
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.winners[1].is_none()
    }

    /// The next rows, which take about `bytes` bytes.
    pub(crate) fn take(&mut self, bytes: usize) -> Result<RowHeaders, Error> {
        let mut rows = RowHeaders::default();
        while let Some(at) = self.winners[1].filter(|_| rows.bytes() <= bytes) {
            let KeyCursor { key, revision, header, .. } = &self.cursors[at];
            rows.push(*revision, RowRef { key, value: header.map(|header| (header, &[][..])) });
            self.advance(at)?;
        }
        Ok(rows)
    }

    fn advance(&mut self, cursor: usize) -> Result<(), Error> {
        let mut node = self.winners.len() / 2 + cursor;
        self.winners[node] = self.cursors[cursor].advance()?.then_some(cursor);
        while node > 1 {
            node /= 2;
            self.winners[node] = match (self.winners[2 * node], self.winners[2 * node + 1]) {
                // The left cursor has the older rows, so it wins a tie.
                (Some(left), Some(right)) => {
                    let is_right = self.cursors[right].key < self.cursors[left].key;
                    Some(std::hint::select_unpredictable(is_right, right, left))
                }
                (left, right) => left.or(right),
            };
        }
        Ok(())
    }
}
