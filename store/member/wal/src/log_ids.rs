//! Tracks the log ids (term and index) of the entries, and checks that appends, truncations and purges are consistent
//! with them. The same checks apply to new requests and during recovery.

use std::collections::BTreeMap;

use super::{Position, Refusal};

/// The log ids of all entries, without their payloads. A refused request leaves them unchanged.
#[derive(Debug, Clone, Default)]
pub(super) struct LogIds {
    purged: Option<Position>,
    last: Option<Position>,
    committed: Option<Position>,
    /// The leader (term and node id) that created each entry, run-length encoded. Each key is the first index of a run
    /// of entries from the same leader.
    runs: BTreeMap<u64, (u64, u64)>,
    /// The lowest index that `runs` covers. The terms of earlier entries are unknown, for example when recovery starts
    /// at a segment whose predecessors were deleted.
    known: u64,
}

/// The effect of an installed snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Installed {
    /// The snapshot is older than the log's beginning.
    Nothing,
    /// The snapshot ends within the log, so later entries stay.
    Purged,
    /// The snapshot ends beyond the log or contradicts it, so all entries are dropped.
    Reset,
}

/// The index after a position. 0 if there is no position.
pub(super) fn next_after(position: Option<Position>) -> u64 {
    position.map_or(0, |position| position.index.saturating_add(1))
}

impl LogIds {
    pub(super) fn from_checkpoint(
        purged: Option<Position>,
        last: Option<Position>,
        committed: Option<Position>,
    ) -> Self {
        let mut log_ids = Self { purged, last, committed, ..Self::default() };
        log_ids.know_only(last);
        log_ids
    }

    pub(super) fn purged(&self) -> Option<Position> {
        self.purged
    }

    pub(super) fn last(&self) -> Option<Position> {
        self.last
    }

    pub(super) fn committed(&self) -> Option<Position> {
        self.committed
    }

    /// The commit index, if this log contains or has purged the committed entry. Returns `None` if the log lacks the
    /// entry: the index may then belong to a snapshot whose installation never finished.
    pub(super) fn reliable_committed(&self) -> Option<Position> {
        let known = |mark: &Position| {
            mark.index < next_after(self.purged) || self.at(mark.index) == Some(*mark)
        };
        self.committed.filter(known)
    }

    pub(super) fn next(&self) -> u64 {
        next_after(self.last)
    }

    fn know_only(&mut self, last: Option<Position>) {
        self.runs = last.into_iter().map(|at| (at.index, (at.term, at.node))).collect();
        self.known = last.map_or(0, |at| at.index);
    }

    /// The log id of the entry at `index`, if it is known.
    fn at(&self, index: u64) -> Option<Position> {
        if let Some(purged) = self.purged.filter(|purged| purged.index == index) {
            return Some(purged);
        }
        if index < self.known || index >= self.next() {
            return None;
        }
        let (_, &(term, node)) = self.runs.range(..=index).next_back()?;
        Some(Position { term, node, index })
    }

    fn check_conflict(&self, expected: Position) -> Result<(), Refusal> {
        match self.at(expected.index) {
            Some(found) if found != expected => Err(Refusal::Conflict { found, expected }),
            _ => Ok(()),
        }
    }

    /// Fails if dropping the entries from `first` on would drop a committed entry.
    fn check_committed(&self, first: u64) -> Result<(), Refusal> {
        match self.committed {
            Some(committed)
                if committed.index >= first && self.at(committed.index) == Some(committed) =>
            {
                Err(Refusal::Committed { index: first, committed: committed.index })
            }
            _ => Ok(()),
        }
    }

    /// Checks that these entries may follow the last entry of the log.
    pub(super) fn check_append(
        &self,
        positions: impl Iterator<Item = Position>,
    ) -> Result<(), Refusal> {
        let mut last = self.last;
        for position in positions {
            let expected = next_after(last);
            if position.index != expected {
                return Err(Refusal::Gap { expected, found: position.index });
            }
            let before = last.map_or(0, |last| last.term);
            if position.term < before {
                let (index, found) = (position.index, position.term);
                return Err(Refusal::Term { index, before, found });
            }
            last = Some(position);
        }
        Ok(())
    }

    /// Appends an entry that has passed `check_append`.
    pub(super) fn append(&mut self, position: Position) {
        let leader = (position.term, position.node);
        let expected = self.next();
        assert_eq!(position.index, expected, "an unchecked entry was appended");
        if self.last.is_none_or(|last| (last.term, last.node) != leader) {
            self.runs.insert(position.index, leader);
        }
        self.last = Some(position);
    }

    /// Drops all entries after `last`. Returns the index of the first dropped entry, or `None` if nothing was dropped.
    pub(super) fn truncate(&mut self, last: Option<Position>) -> Result<Option<u64>, Refusal> {
        let keep = next_after(last);
        if keep > self.next() {
            return Ok(None);
        }
        if let Some(purged) = self.purged.filter(|purged| keep <= purged.index) {
            return Err(Refusal::Purged { index: keep, purged: purged.index });
        }
        if let Some(last) = last {
            self.check_conflict(last)?;
        }
        if keep == self.next() {
            return Ok(None);
        }
        self.check_committed(keep)?;
        self.runs.split_off(&keep);
        if last.is_none_or(|last| last.index < self.known) {
            self.know_only(last);
        }
        self.last = last;
        Ok(Some(keep))
    }

    /// Drops all entries up to and including `upto`. Returns whether there were any.
    pub(super) fn purge(&mut self, upto: Position) -> Result<bool, Refusal> {
        if self.purged.is_some_and(|purged| upto.index <= purged.index) {
            return Ok(false);
        }
        if upto.index >= self.next() {
            return Err(Refusal::Absent { index: upto.index });
        }
        self.check_conflict(upto)?;
        self.purged = Some(upto);
        if upto.index >= self.known {
            self.runs = self.runs.split_off(&upto.index);
            self.runs.insert(upto.index, (upto.term, upto.node));
            self.known = upto.index;
        }
        Ok(true)
    }

    /// Continues the log after a snapshot that ends at `upto`.
    pub(super) fn install(&mut self, upto: Position) -> Result<Installed, Refusal> {
        if self.purged.is_some_and(|purged| upto.index <= purged.index) {
            return Ok(Installed::Nothing);
        }
        if self.at(upto.index) == Some(upto) {
            self.purge(upto)?;
            return Ok(Installed::Purged);
        }
        self.check_committed(upto.index.saturating_add(1))?;
        self.reset(upto);
        Ok(Installed::Reset)
    }

    /// Drops all entries and continues the log after `upto`.
    pub(super) fn reset(&mut self, upto: Position) {
        *self = Self::from_checkpoint(Some(upto), Some(upto), self.committed);
    }

    /// Advances the commit index, and returns whether it changed.
    pub(super) fn commit(&mut self, position: Position) -> bool {
        let moved = self.committed.is_none_or(|committed| committed.index < position.index);
        if moved {
            self.committed = Some(position);
        }
        moved
    }
}
