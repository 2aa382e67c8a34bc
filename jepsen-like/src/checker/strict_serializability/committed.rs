//! The committed log that the strict serializability check reconstructs, for use by other checkers.

use std::collections::HashSet;
use std::ops::RangeInclusive;

use super::Compactions;
use super::anchor::{Sightings, may_write};
use crate::history::{Event, History, Micros, Operation, Outcome};
use crate::model::State;

/// What created a revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// The operation at this index of [`Committed::operations`].
    Operation(usize),
    /// The end of the lease with this id, which deleted the lease's keys.
    Lease(i64),
    /// No cause was found. The checker has already reported this as a violation.
    Nobody,
}

/// The log of all committed revisions, with the cause of each revision and the state after it.
#[derive(Debug)]
pub struct Committed<'h> {
    /// All operations in the order of their calls.
    pub operations: &'h [Operation<'h>],
    pub state: State,
    pub compactions: Compactions,
    /// The history begins with an empty key space at this revision.
    first: i64,
    owners: Vec<Owner>,
    sightings: Sightings,
    /// The earliest time of a write that may have created a revision that no client saw.
    first_unplaced: Option<Micros>,
    /// For each revision, the earliest time at which it can exist. A revision cannot exist until its write and the
    /// writes of all earlier revisions have been called.
    latest_calls: Vec<Micros>,
}

impl<'h> Committed<'h> {
    /// `owners[0]` is the cause of revision `first + 1`.
    pub(super) fn new(
        history: &History,
        operations: &'h [Operation<'h>],
        state: State,
        (first, owners): (i64, Vec<Owner>),
        sightings: Sightings,
        compactions: Compactions,
    ) -> Self {
        // If several writes with unknown outcomes fit a revision, the search may have picked the wrong one. To avoid
        // false violations, use the earliest call time of all operations with unknown outcomes for such a revision.
        let is_unknown = |operation: &Operation<'_>| matches!(operation.outcome, Outcome::Info(_));
        let mut unknown = operations.iter().filter(|operation| is_unknown(operation));
        let first_unknown = unknown.next().map_or(0, |operation| operation.call);
        let mut latest = 0;
        let calls = owners.iter().map(|owner| {
            if let Owner::Operation(index) = owner
                && let Some(operation) = operations.get(*index)
            {
                let call = if is_unknown(operation) { first_unknown } else { operation.call };
                latest = latest.max(call);
            }
            latest
        });
        let latest_calls = calls.collect();
        let mut applied = history
            .events
            .iter()
            .filter_map(|event| match event {
                Event::Applied(applied) => Some(applied),
                _ => None,
            })
            .peekable();
        let mut first_unplaced = first_unplaced(operations, &owners);
        // Simulated members report every revision, so they show whether any write is hidden.
        if applied.peek().is_some() && applied.all(|applied| applied.revision <= state.revision()) {
            first_unplaced = None;
        }
        let first_unplaced =
            first_unplaced.into_iter().chain(unseen_lease_ends(history, &state)).min();
        Self {
            operations,
            state,
            compactions,
            first,
            owners,
            sightings,
            first_unplaced,
            latest_calls,
        }
    }

    pub fn revisions(&self) -> RangeInclusive<i64> {
        self.first + 1..=self.state.revision()
    }

    pub fn owner(&self, revision: i64) -> Option<Owner> {
        let position = usize::try_from(revision.checked_sub(self.first + 1)?).ok()?;
        self.owners.get(position).copied()
    }

    /// The operation that created a revision. `None` if the end of a lease created it, or if the cause is unknown.
    pub fn writer(&self, revision: i64) -> Option<&Operation<'h>> {
        match self.owner(revision)? {
            Owner::Operation(index) => self.operations.get(index),
            Owner::Lease(_) | Owner::Nobody => None,
        }
    }

    /// The highest revision known to be committed strictly before a time.
    pub fn known_before(&self, time: Micros) -> i64 {
        self.sightings.before(time).map_or(self.first, |step| step.value.max(self.first))
    }

    /// The highest revision that can have been committed by this time.
    pub fn possible_by(&self, time: Micros) -> i64 {
        let count = self.latest_calls.partition_point(|call| *call <= time);
        i64::try_from(count).unwrap_or(i64::MAX).saturating_add(self.first)
    }

    /// When a revision, or a later one, was first known to be committed.
    pub fn first_seen(&self, revision: i64) -> Option<Micros> {
        self.sightings.reaching(revision).map(|step| step.time)
    }

    /// Whether the reconstructed log may be incomplete at `time`. It may be if a write with an unknown outcome was
    /// called by then and is assigned to no revision, or if the end of a lease created a revision that no client saw.
    pub fn may_hide_writes(&self, time: Micros) -> bool {
        self.first_unplaced.is_some_and(|call| call <= time)
    }
}

fn unseen_lease_ends(history: &History, state: &State) -> impl Iterator<Item = Micros> {
    history.events.iter().filter_map(|event| match event {
        Event::Lease(line) if line.revision > state.revision() => Some(line.time),
        _ => None,
    })
}

fn first_unplaced(operations: &[Operation<'_>], owners: &[Owner]) -> Option<Micros> {
    let placed: HashSet<usize> = owners
        .iter()
        .filter_map(|owner| match owner {
            Owner::Operation(index) => Some(*index),
            Owner::Lease(_) | Owner::Nobody => None,
        })
        .collect();
    let mut open = operations.iter().enumerate().filter(|(index, operation)| {
        let unknown = matches!(operation.outcome, Outcome::Info(_));
        unknown && may_write(operation.request) && !placed.contains(index)
    });
    open.next().map(|(_, operation)| operation.call)
}
