//! Stacks overlapping bars in rows.

use std::ops::Range;

/// The maximum number of rows in one lane of a timeline. More rows would make the lane taller than all other lanes
/// together.
const ROWS_MAX: usize = 6;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Stack {
    /// The row of each bar, from 0; `None` if all rows are taken.
    pub(super) rows: Vec<Option<usize>>,
    /// The number of rows, at least one.
    pub(super) height: usize,
}

impl Stack {
    /// Puts all bars into one row.
    pub(super) fn flat(bars: usize) -> Self {
        Self { rows: vec![Some(0); bars], height: 1 }
    }

    /// Puts each bar into the first free row. Bars are placed in the order of their start, so the order of `spans` does
    /// not matter, and later bars never move earlier ones.
    pub(super) fn of(spans: &[Range<f64>]) -> Self {
        let mut order: Vec<usize> = (0..spans.len()).collect();
        order.sort_by(|one, other| spans[*one].start.total_cmp(&spans[*other].start));
        let mut ends: Vec<f64> = Vec::new();
        let mut rows = vec![None; spans.len()];
        for place in order {
            let span = &spans[place];
            let row = ends.iter().position(|end| *end <= span.start).unwrap_or(ends.len());
            if row < ROWS_MAX {
                ends.resize(ends.len().max(row + 1), 0.0);
                ends[row] = span.end;
                rows[place] = Some(row);
            }
        }
        Self { rows, height: ends.len().max(1) }
    }

    /// The number of bars that are not drawn because all rows were taken.
    pub(super) fn without(&self) -> usize {
        self.rows.iter().filter(|row| row.is_none()).count()
    }
}

#[cfg(test)]
mod tests {
    use super::{ROWS_MAX, Stack};

    #[test]
    fn bars_that_overlap_lie_under_each_other_and_others_share_a_row() {
        let stack = Stack::of(&[0.0..10.0, 5.0..20.0, 10.0..12.0, 30.0..31.0]);
        assert_eq!(stack.rows, [Some(0), Some(1), Some(0), Some(0)]);
        assert_eq!((stack.height, stack.without()), (2, 0));
    }

    #[test]
    fn bars_without_a_free_row_are_counted() {
        let all: Vec<_> = (0..ROWS_MAX + 3).map(|_| 0.0..1.0).chain([2.0..3.0]).collect();
        let stack = Stack::of(&all);
        assert_eq!((stack.height, stack.without()), (ROWS_MAX, 3));
        assert_eq!(stack.rows.last(), Some(&Some(0)));
    }

    #[test]
    fn a_lane_without_bars_has_its_row() {
        assert_eq!(Stack::of(&[]).height, 1);
    }
}
