//! Reads a part of the history from memory and the database.

use std::ops::ControlFlow;

use detcd_machine::{Revision, Row};
use detcd_runtime::Runtime;

use super::cache::row_size;
use super::error::Error;
use super::shared::Shared;

/// Returns the rows from `from` up to but excluding `to`, within `budget`. Blocks the thread.
pub(super) fn scan<R: Runtime>(
    shared: &Shared<R>,
    from: Revision,
    to: Revision,
    budget: Budget,
) -> Result<Vec<(Revision, Row)>, Error> {
    if from >= to {
        return Ok(Vec::new());
    }
    // Read the uncommitted rows in memory before the database. A row that is committed in between is then found twice,
    // but never missed.
    let mut left = budget;
    let pending = shared.state().rows.pending(from, to, |row| left.spend(row));
    let (mut pending, mut rows, mut left) = (pending.into_iter().peekable(), Vec::new(), budget);
    // Adds a row unless it was removed, and breaks when the budget is exhausted.
    let mut push = |(revision, row): (Revision, Option<Row>)| {
        let is_spent = row.as_ref().is_some_and(|row| left.spend(row));
        rows.extend(row.map(|row| (revision, row)));
        if is_spent { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    let mut flow = ControlFlow::Continue(());
    shared.database()?.history().rows(from, |revision, stored| {
        if revision >= to {
            return ControlFlow::Break(());
        }
        flow = std::iter::from_fn(|| pending.next_if(|(at, _)| *at < revision))
            .try_for_each(&mut push);
        flow?;
        // A pending change replaces the stored row of its revision.
        let changed = pending.next_if(|(at, _)| *at == revision);
        flow = push(changed.unwrap_or_else(|| (revision, Some(stored.to_row()))));
        flow
    })?;
    if flow.is_continue() {
        _ = pending.try_for_each(push);
    }
    assert!(rows.len() <= budget.rows.max(1), "a scan returns {} rows", rows.len());
    Ok(rows)
}

/// How many more rows and bytes a scan may return.
#[derive(Debug, Clone, Copy)]
pub(super) struct Budget {
    pub(super) rows: usize,
    pub(super) bytes: usize,
}

impl Budget {
    /// Subtracts a row from the budget, and returns whether the budget is exhausted.
    fn spend(&mut self, row: &Row) -> bool {
        self.rows = self.rows.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(row_size(row));
        self.rows == 0 || self.bytes == 0
    }
}
