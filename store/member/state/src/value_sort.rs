//! Sorts a range by value if its values do not fit into memory.
//!
//! Each pass reads the rows whose order is still open, and keeps the next piece of each value. The pieces are as long
//! as the memory allows, so one pass is usually enough.

use std::ops::Range as Span;

use detcd_budget::{Account, Charge};
use detcd_machine::{Range, Revision, Row, SortOrder};
use detcd_runtime::Runtime;

use super::{ReadError, State};

/// The memory of a row during a pass, besides its piece.
pub(super) const SORTED_ROW_BYTES: usize = 100;
/// This doubles after every second pass, so that the number of passes does not grow with the data.
const PIECE_BYTES_MIN: usize = 16;

type Piece = Box<[u8]>;

struct Sort {
    rows: Vec<(Revision, Piece)>,
    /// The runs of `rows` whose values begin with the same `offset` bytes.
    ties: Vec<Span<usize>>,
    offset: usize,
    is_descending: bool,
    limit: usize,
}

pub(super) fn limit_of(range: &Range) -> usize {
    usize::try_from(range.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX)
}

impl Sort {
    fn new(revisions: Vec<Revision>, range: &Range) -> Self {
        Self {
            ties: Vec::from_iter((revisions.len() > 1).then_some(0..revisions.len())),
            rows: revisions.into_iter().map(|revision| (revision, Piece::default())).collect(),
            offset: 0,
            is_descending: range.sort_order == SortOrder::Descend,
            limit: limit_of(range),
        }
    }

    /// The tied rows in revision order, and their positions.
    fn tied(&self) -> (Vec<Revision>, Vec<usize>) {
        let mut positions = Vec::from_iter(self.ties.iter().cloned().flatten());
        positions.sort_unstable_by_key(|at| self.rows[*at].0);
        (positions.iter().map(|at| self.rows[*at].0).collect(), positions)
    }

    /// Returns the size of the piece.
    fn keep_piece(&mut self, position: usize, value: &[u8], width: usize) -> usize {
        let rest = value.get(self.offset..).unwrap_or_default();
        self.rows[position].1 = rest[..rest.len().min(width)].into();
        self.rows[position].1.len()
    }

    /// Orders each tie by its pieces. As in etcd, equal values stay in key order.
    fn refine(&mut self, width: usize) {
        for tie in std::mem::take(&mut self.ties) {
            let (mut start, rows) = (tie.start, &mut self.rows[tie]);
            rows.sort_by(|(_, a), (_, b)| if self.is_descending { b.cmp(a) } else { a.cmp(b) });
            for run in rows.chunk_by(|(_, a), (_, b)| a == b) {
                if run.len() > 1 && run[0].1.len() == width && start < self.limit {
                    self.ties.push(start..start + run.len());
                }
                start += run.len();
            }
            rows.iter_mut().for_each(|(_, piece)| *piece = Piece::default());
        }
        self.offset += width;
    }

    fn finish(self) -> Vec<Revision> {
        self.rows.iter().take(self.limit).map(|(revision, _)| *revision).collect()
    }
}

impl<R: Runtime> State<R> {
    /// Applies the order and the limit of `range` to rows in key order. `None` if a snapshot has replaced the state.
    pub(super) async fn sort_by_value(
        &self,
        revisions: Vec<Revision>,
        range: &Range,
        (account, charge): (&Account, &mut Charge),
        epoch: u64,
    ) -> Result<Option<Vec<Revision>>, ReadError> {
        let before = charge.bytes();
        charge.grow(revisions.len() * SORTED_ROW_BYTES)?;
        let (mut sort, without_pieces) = (Sort::new(revisions, range), charge.bytes());
        let mut pass = 0;
        while !sort.ties.is_empty() {
            let (revisions, positions) = sort.tied();
            let width = (charge.spare_bytes() / revisions.len()).max(PIECE_BYTES_MIN << (pass / 2));
            let mut done = 0;
            while done < revisions.len() {
                let rows = self.storage.fetch_step(&revisions[done..], account).await?;
                let Some(rows) = rows.filter(|_| self.is_still(epoch)) else { return Ok(None) };
                for row in rows.into_values() {
                    let Row::Value(kv) = row else { return Ok(None) };
                    charge.grow(sort.keep_piece(positions[done], &kv.value, width))?;
                    done += 1;
                }
                R::yield_now().await;
            }
            let _turn = account.read_turn(charge.bytes() - before).await;
            sort = R::blocking(move || {
                sort.refine(width);
                sort
            })
            .await;
            charge.set(without_pieces);
            pass += 1;
        }
        charge.set(before);
        Ok(Some(sort.finish()))
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn pieces_of_any_length_give_the_order_of_the_whole_values(
            values in vec(vec(0..2u8, 0..9), 0..40),
            widths in vec(1..5usize, 9),
            is_descending: bool,
            limit in -1..20i64,
        ) {
            let value = |revision: &Revision| &values[revision.main as usize];
            let mut expected =
                Vec::from_iter((0..values.len() as i64).rev().map(|main| Revision { main, sub: 0 }));
            let sort_order = if is_descending { SortOrder::Descend } else { SortOrder::Ascend };
            let mut sort = Sort::new(expected.clone(), &Range { sort_order, limit, ..Range::default() });
            for width in widths {
                let (revisions, positions) = sort.tied();
                prop_assert!(revisions.is_sorted());
                for (revision, position) in revisions.iter().zip(positions) {
                    sort.keep_piece(position, value(revision), width);
                }
                sort.refine(width);
            }
            prop_assert!(sort.ties.is_empty());
            expected.sort_by(|a, b| if is_descending { value(b).cmp(value(a)) } else { value(a).cmp(value(b)) });
            expected.truncate(if limit > 0 { limit as usize } else { usize::MAX });
            prop_assert_eq!(sort.finish(), expected);
        }
    }
}
