//! Finds the old rows that belong in a hash of the key space.
//!
//! A row is old if it was written at or before the compacted revision. The hash includes an old row only if the row is
//! still visible at the hashed revision.
//!
//! One walk over the index is much faster than a lookup for each stored row. The result takes 16 bytes per row.

use std::ops::ControlFlow;

use crate::compaction_hash::HashSpan;
use crate::index::{Direction, Keys};
use crate::machine::Machine;
use crate::row::Revision;
use crate::span::Span;

/// A walk in bounded steps. Commands may be applied between the steps, but compaction must keep the rows of the span.
#[derive(Debug)]
pub struct KeptRows {
    compact_revision: i64,
    /// The revision whose visible rows are collected.
    at: i64,
    /// The keys that are not visited yet; `None` after the walk.
    unwalked: Option<Span>,
    /// Whether a key exists at `at`.
    has_keys: bool,
    rows: Vec<Revision>,
}

impl KeptRows {
    #[must_use]
    pub fn new(HashSpan { compact_revision, revision }: HashSpan) -> Self {
        let unwalked = (compact_revision > 0).then(Span::all);
        Self { compact_revision, at: revision, unwalked, has_keys: false, rows: Vec::new() }
    }

    /// Visits at most `keys_max` keys, and returns whether another step is needed.
    pub fn step(&mut self, machine: &Machine, keys_max: usize) -> bool {
        assert!(keys_max > 0, "keys_max must be positive to make progress");
        let Some(span) = self.unwalked.take() else { return false };
        // Growing by steps would take up to three times the memory.
        if self.rows.capacity() == 0 {
            self.rows.reserve_exact(machine.index().len());
        }
        let bound = Revision { main: self.at, sub: i64::MAX };
        let mut left = keys_max;
        let _ =
            machine.index().walk(&span, Keys::All, Direction::Ascending, &mut |key, history| {
                if left == 0 {
                    self.unwalked = Some(Span::all().from(key));
                    return ControlFlow::Break(());
                }
                left -= 1;
                if let Some(seen) = history.seen_at(bound) {
                    self.has_keys = true;
                    if seen.revision.main <= self.compact_revision {
                        self.rows.push(seen.revision);
                    }
                }
                ControlFlow::Continue(())
            });
        // If no key exists at the hashed revision, a bug makes etcd hash the rows that are visible at the
        // compacted revision. detcd must return the same hash.
        if self.unwalked.is_none() && !self.has_keys && self.at != self.compact_revision {
            (self.at, self.unwalked) = (self.compact_revision, Some(Span::all()));
        }
        self.unwalked.is_some()
    }

    /// The revisions of the rows, sorted. Call this only after the last step.
    #[must_use]
    pub fn finish(mut self) -> Vec<Revision> {
        assert!(self.unwalked.is_none(), "the walk has not ended");
        self.rows.sort_unstable();
        self.rows
    }
}
