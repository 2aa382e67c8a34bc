//! Reads a part of the history from memory and the database.

use std::collections::BTreeMap;
use std::ops::Bound;

use detcd_machine::{Revision, Row};
use detcd_runtime::Runtime;

use super::cache::row_size;
use super::error::Error;
use super::shared::Shared;
use super::value_checksum::first_from;
use super::view::RowResult;

/// Returns the rows from `from` up to but excluding `to`, within `budget`. Blocks the thread.
pub(super) fn scan<R: Runtime>(
    shared: &Shared<R>,
    from: Revision,
    to: Revision,
    budget: Budget,
) -> Result<Vec<(Revision, Row)>, Error> {
    let (from, to) = (first_from(from), first_from(to));
    if from >= to {
        return Ok(Vec::new());
    }
    // Read the uncommitted rows in memory before the database. A row that is committed in between is then found twice,
    // but never missed. If the rows in memory alone exhaust the budget, the database scan can end at the last of them.
    let mut left = budget;
    let pending = shared.state().rows.pending(from, to, |row| left.spend(row));
    let end = match pending.keys().next_back() {
        Some(last) if left.is_spent() => Bound::Included(*last),
        Some(_) | None => Bound::Excluded(to),
    };
    let view = shared.view()?;
    let stored = view.rows(Bound::Included(from), end)?;
    let rows = merge(stored, pending, budget)?;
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
        self.is_spent()
    }

    fn is_spent(&self) -> bool {
        self.rows == 0 || self.bytes == 0
    }
}

/// Merges stored rows and pending changes. A pending change replaces the stored row of its revision.
fn merge(
    stored: impl Iterator<Item = RowResult>,
    pending: BTreeMap<Revision, Option<Row>>,
    mut budget: Budget,
) -> Result<Vec<(Revision, Row)>, Error> {
    let mut pending = pending.into_iter().peekable();
    let mut found = Vec::new();
    for entry in stored {
        let (revision, row) = entry?;
        while let Some((revision, row)) = pending.next_if(|(pending, _)| *pending < revision) {
            if push(&mut found, revision, row, &mut budget) {
                return Ok(found);
            }
        }
        let row = match pending.next_if(|(pending, _)| *pending == revision) {
            Some((_, changed)) => changed,
            None => Some(row),
        };
        if push(&mut found, revision, row, &mut budget) {
            return Ok(found);
        }
    }
    for (revision, row) in pending {
        if push(&mut found, revision, row, &mut budget) {
            break;
        }
    }
    Ok(found)
}

/// Adds a row unless it was removed, and returns whether the budget is exhausted.
fn push(
    found: &mut Vec<(Revision, Row)>,
    revision: Revision,
    row: Option<Row>,
    budget: &mut Budget,
) -> bool {
    let Some(row) = row else { return false };
    let spent = budget.spend(&row);
    found.push((revision, row));
    spent
}
