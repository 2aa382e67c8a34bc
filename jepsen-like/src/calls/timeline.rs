//! Executes the committed log in the model, and keeps each state.

use std::ops::Range;

use super::Prediction;
use crate::history::Micros;
use crate::model::{Command, Store, Tables};

/// An entry of the committed log.
#[derive(Debug, Clone)]
pub struct Entry {
    pub index: u64,
    /// When the first member applied it.
    pub time: Micros,
    /// The revision that the member had afterwards.
    pub revision: i64,
    /// `None` if the entry does not concern the model.
    pub command: Option<Command>,
}

/// A state of the model. Its keys are those of [`Timeline::store`] at `revision`.
#[derive(Debug, Clone)]
pub struct Moment {
    pub revision: i64,
    pub compacted: i64,
    pub tables: Tables,
}

#[derive(Debug)]
pub struct Timeline {
    store: Store,
    entries: Vec<Entry>,
    /// The state before each entry, and the last state.
    moments: Vec<Moment>,
}

impl Default for Timeline {
    fn default() -> Self {
        let store = Store::default();
        Self { moments: vec![moment(&store)], store, entries: Vec::new() }
    }
}

impl Timeline {
    /// The model after the last entry.
    pub fn store(&self) -> &Store {
        &self.store
    }

    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// The state before each entry, and the last state.
    pub fn moments(&self) -> &[Moment] {
        &self.moments
    }

    pub fn push(&mut self, entry: Entry) {
        entry.command.iter().for_each(|command| self.store.apply(command));
        self.moments.push(moment(&self.store));
        self.entries.push(entry);
    }

    /// What the last of these commands would do after the others.
    pub fn predict(&mut self, commands: &[Command]) -> Prediction {
        self.store.predict_last(commands)
    }

    /// The states that were current at some time in this period.
    pub fn during(&self, period: Range<Micros>) -> &[Moment] {
        let place = |time| self.entries.partition_point(|entry| entry.time <= time);
        &self.moments[place(period.start.min(period.end))..=place(period.end)]
    }

    /// The place in `moments` of the state after a log index.
    pub(super) fn place(&self, index: u64) -> usize {
        self.entries.partition_point(|entry| entry.index <= index)
    }

    /// The state after a log index.
    pub fn at(&self, index: u64) -> &Moment {
        &self.moments[self.place(index)]
    }

    /// The states from one log index to another.
    pub(super) fn between(&self, first: u64, last: u64) -> &[Moment] {
        &self.moments[self.place(first.min(last))..=self.place(last)]
    }
}

fn moment(store: &Store) -> Moment {
    let (revision, compacted) = (store.keys.revision(), store.keys.compacted());
    Moment { revision, compacted, tables: store.tables.clone() }
}
