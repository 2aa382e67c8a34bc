//! A model of a member's database, and random changes for it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use detcd_machine::{Change, KeyValue, MetaKey, Revision, Row};
use detcd_node::storage::{LastApplied, Position, Replay};

use crate::dice::Dice;
use crate::run::operator::drills::lab::filler;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Content {
    pub(super) applied: Option<LastApplied>,
    pub(super) rows: BTreeMap<Revision, Row>,
    pub(super) meta: BTreeMap<MetaKey, Bytes>,
}

pub(super) fn put(revision: Revision, bytes: usize, dice: &mut Dice) -> Change {
    let key = format!("k{}", dice.below(20)).into();
    // The end of the value can be compressed.
    let mut value = filler(&dice.below(1 << 30).to_le_bytes(), bytes - bytes / 16);
    value.resize(bytes, 0);
    let kv =
        KeyValue { key, value: value.into(), mod_revision: revision.main, ..KeyValue::default() };
    Change::Put { revision, row: Row::Value(Arc::new(kv)) }
}

/// The size of a row's key and value.
pub(super) fn bytes_of(row: &Row) -> usize {
    match row {
        Row::Value(kv) => kv.key.len() + kv.value.len(),
        Row::Tombstone { key } => key.len(),
    }
}

impl Content {
    pub(super) fn index(&self) -> u64 {
        self.applied.as_ref().map_or(0, |it| it.position.index)
    }

    /// The revisions of an entry have its index as their main part.
    pub(super) fn next_revision(&self, sub: u64) -> Revision {
        Revision { main: self.index().cast_signed() + 1, sub: sub.cast_signed() }
    }

    /// Draws the rows and the metadata that the next log entry writes.
    pub(super) fn draw_entry(&self, dice: &mut Dice) -> Vec<Change> {
        let count = *dice.pick(&[0, 1, 1, 2, 3, 14]);
        let mut changes: Vec<Change> = (0..count)
            .map(|sub| match (self.next_revision(sub), dice.below(12)) {
                (revision, 0) => Change::Put { revision, row: Row::Tombstone { key: "k".into() } },
                (revision, 1) => put(revision, dice.index(6_000), dice),
                (revision, _) => put(revision, dice.index(8), dice),
            })
            .collect();
        for _ in 0..dice.below(3) {
            let (key, value) = (MetaKey::Member(dice.below(4)), self.index().to_string().into());
            let removes = dice.percent(30);
            changes.push(if removes {
                Change::RemoveMeta { key }
            } else {
                Change::SetMeta { key, value }
            });
        }
        changes
    }

    /// Draws one step of a compaction.
    pub(super) fn draw_removals(&self, dice: &mut Dice) -> Vec<Change> {
        let percent = *dice.pick(&[5, 30, 100]);
        let removed = self.rows.keys().filter(|_| dice.percent(percent));
        removed.map(|revision| Change::Remove { revision: *revision }).collect()
    }

    /// Draws a revision near the stored ones.
    pub(super) fn draw_revision(&self, dice: &mut Dice) -> Revision {
        let main = (self.index() + 1).saturating_sub(dice.below(30));
        Revision { main: main.cast_signed(), sub: *dice.pick(&[0, 0, 1, 2, 13]) }
    }

    /// Moves on to the next entry, and returns its position.
    pub(super) fn advance(&mut self) -> LastApplied {
        let index = self.index() + 1;
        let position = Position { term: 1 + index / 8, node: 1, index };
        let membership = (index / 4).to_string().into();
        self.applied.insert(LastApplied { position, membership }).clone()
    }

    pub(super) fn apply(&mut self, changes: &[Change]) {
        for change in changes.iter().cloned() {
            match change {
                Change::Put { revision, row } => _ = self.rows.insert(revision, row),
                Change::Remove { revision } => _ = self.rows.remove(&revision),
                Change::SetMeta { key, value } => _ = self.meta.insert(key, value),
                Change::RemoveMeta { key } => _ = self.meta.remove(&key),
            }
        }
    }

    pub(super) fn outline(&self) -> String {
        format!("{} rows and {:?} at index {}", self.rows.len(), self.meta, self.index())
    }
}

impl Replay for Content {
    type Rows = Vec<(Revision, Row)>;

    fn meta(&mut self, key: MetaKey, value: Bytes) -> Result<(), String> {
        self.meta.insert(key, value).map_or(Ok(()), |_| Err("metadata is repeated".to_owned()))
    }

    fn rows(&mut self, rows: Self::Rows) -> Result<(), String> {
        for (revision, row) in rows {
            if self.rows.last_key_value().is_some_and(|(last, _)| *last >= revision) {
                return Err("the rows are out of order".to_owned());
            }
            self.rows.insert(revision, row);
        }
        Ok(())
    }
}
