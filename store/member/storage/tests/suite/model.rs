//! A model of the stored state as plain maps, and random histories of changes for the tests.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use detcd_machine::{Change, KeyValue, MetaKey, Revision, Row};
use detcd_runtime::tokio::TokioRuntime;
use detcd_storage::{LastApplied, Position, Replay, Storage};
use detcd_testing::rng::Rng;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Model {
    pub(crate) rows: BTreeMap<Revision, Row>,
    pub(crate) meta: BTreeMap<MetaKey, Bytes>,
}

impl Model {
    fn apply(&mut self, changes: &[Change]) {
        for change in changes.iter().cloned() {
            match change {
                Change::Put { revision, row } => assert_eq!(self.rows.insert(revision, row), None),
                Change::Remove { revision } => _ = self.rows.remove(&revision),
                Change::SetMeta { key, value } => _ = self.meta.insert(key, value),
                Change::RemoveMeta { key } => _ = self.meta.remove(&key),
            }
        }
    }

    /// The durable state of `storage`.
    pub(crate) async fn of(storage: &Storage<TokioRuntime>) -> Self {
        storage.replay(Self::default()).await.unwrap()
    }
}

impl Replay for Model {
    type Rows = Vec<(Revision, Row)>;

    fn meta(&mut self, key: MetaKey, value: Bytes) -> Result<(), String> {
        assert_eq!(self.rows.len(), 0, "metadata is replayed before rows");
        assert_eq!(self.meta.insert(key, value), None);
        Ok(())
    }

    fn rows(&mut self, rows: Self::Rows) -> Result<(), String> {
        for (revision, row) in rows {
            assert!(self.rows.keys().next_back().is_none_or(|last| *last < revision));
            self.rows.insert(revision, row);
        }
        Ok(())
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Step {
    pub(crate) last_applied: LastApplied,
    pub(crate) changes: Vec<Change>,
    /// The state after the step.
    pub(crate) after: Model,
}

/// Generates `steps` random batches of changes: puts, deletions, removals of old rows and metadata updates. Some
/// batches are empty. Their Raft indexes increase, but are not consecutive.
pub(crate) fn history(rng: &mut Rng, steps: usize) -> Vec<Step> {
    let mut model = Model::default();
    let mut index = 0;
    let mut history = Vec::new();
    for main in 1..=steps as i64 {
        index += 1 + rng.below(3);
        let changes = changes(rng, &model, main);
        model.apply(&changes);
        let position = Position { term: 1 + index / 7, node: 1, index };
        let membership = Bytes::from(format!("members as of {}", index / 5));
        let last_applied = LastApplied { position, membership };
        history.push(Step { last_applied, changes, after: model.clone() });
    }
    history
}

fn changes(rng: &mut Rng, model: &Model, main: i64) -> Vec<Change> {
    let mut changes = Vec::new();
    for sub in 0..rng.below(4) as i64 {
        changes.push(Change::Put { revision: Revision { main, sub }, row: row(rng, main) });
    }
    if changes.is_empty() {
        return changes;
    }
    for (revision, _) in model.rows.iter().take(40) {
        if rng.below(10) == 0 {
            changes.push(Change::Remove { revision: *revision });
        }
    }
    let value = Bytes::from(main.to_string());
    changes.push(Change::SetMeta { key: MetaKey::Revision, value: value.clone() });
    changes.push(Change::SetMeta { key: MetaKey::Member(rng.below(3)), value });
    if rng.below(3) == 0 {
        changes.push(Change::RemoveMeta { key: MetaKey::Member(rng.below(3)) });
    }
    changes
}

fn row(rng: &mut Rng, main: i64) -> Row {
    let key = Bytes::from(format!("key-{}", rng.below(20)));
    if rng.below(5) == 0 {
        return Row::Tombstone { key };
    }
    let len = if rng.below(8) == 0 { 6_000 } else { rng.below(300) };
    let value = (0..len).map(|_| rng.next_u64() as u8).collect();
    Row::Value(Arc::new(KeyValue {
        key,
        value,
        create_revision: main - 1,
        mod_revision: main,
        version: 2,
        lease: rng.below(2) as i64 * 77,
    }))
}

/// Generates a history with additional steps that remove an old row, as a compaction does. Such a step has the same
/// applied log position as the previous step.
pub(crate) fn history_with_compaction(rng: &mut Rng, steps: usize) -> Vec<Step> {
    let mut history = history(rng, steps);
    for number in (0..history.len()).rev().filter(|number| number % 4 == 3) {
        let before = &history[number];
        let removed = before.after.rows.keys().find(|_| rng.below(3) == 0).copied();
        let Some(revision) = removed else { continue };
        // Update the later steps: drop their own removals of this row, and drop the row from their expected states.
        for later in &mut history[number + 1..] {
            later.changes.retain(|change| *change != Change::Remove { revision });
            later.after.rows.remove(&revision);
        }
        let changes = vec![Change::Remove { revision }];
        let Step { last_applied, mut after, .. } = history[number].clone();
        after.apply(&changes);
        history.insert(number + 1, Step { last_applied, changes, after });
    }
    history
}

/// Generates a history that adds a row of several kilobytes in each step, so that a defragmentation needs several
/// chunks to copy the database.
pub(crate) fn large_history(rng: &mut Rng, steps: usize) -> Vec<Step> {
    let mut model = Model::default();
    let mut history = Vec::new();
    for main in 1..=steps as i64 {
        let key = Bytes::from(format!("key-{}", rng.below(50)));
        let value = (0..4_000 + rng.below(3_000)).map(|_| rng.next_u64() as u8).collect();
        let kv = KeyValue { key, value, mod_revision: main, ..KeyValue::default() };
        let row = Row::Value(Arc::new(kv));
        let value = Bytes::from(main.to_string());
        let changes = vec![
            Change::Put { revision: Revision { main, sub: 0 }, row },
            Change::SetMeta { key: MetaKey::Revision, value },
        ];
        model.apply(&changes);
        let position = Position { term: 1, node: 1, index: main as u64 };
        let last_applied = LastApplied { position, membership: Bytes::new() };
        history.push(Step { last_applied, changes, after: model.clone() });
    }
    history
}

/// Like [`large_history`], but every step after the first `from` steps also removes an earlier row.
pub(crate) fn compacted_history(seed: u64, steps: usize, from: usize) -> Vec<Step> {
    let mut history = large_history(&mut Rng(seed), steps);
    let (mut rng, mut removed) = (Rng(seed), Vec::new());
    for (number, step) in history.iter_mut().enumerate() {
        removed.iter().for_each(|revision| drop(step.after.rows.remove(revision)));
        if number >= from {
            let place = rng.below(step.after.rows.len() as u64 - 1) as usize;
            let revision = *step.after.rows.keys().nth(place).unwrap();
            step.changes.push(Change::Remove { revision });
            step.after.rows.remove(&revision);
            removed.push(revision);
        }
    }
    history
}

pub(crate) fn stage(storage: &Storage<TokioRuntime>, steps: &[Step]) {
    for step in steps {
        storage.stage(step.last_applied.clone(), step.changes.clone());
    }
}

/// Returns the number of steps of `history` after which the state is `found` and the applied position is
/// `last_applied`. Panics if there is no such step.
pub(crate) fn steps_to(
    history: &[Step],
    last_applied: Option<&LastApplied>,
    found: &Model,
) -> usize {
    let Some(last_applied) = last_applied else {
        assert_eq!(*found, Model::default());
        return 0;
    };
    let step =
        history.iter().rposition(|step| step.last_applied == *last_applied && step.after == *found);
    step.unwrap_or_else(|| panic!("the state under {last_applied:?} was never staged: {found:?}"))
        + 1
}
