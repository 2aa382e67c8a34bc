//! A state machine that stores its changes in memory.

use std::collections::BTreeMap;

use bytes::Bytes;
use detcd_machine::*;

#[derive(Default)]
pub(super) struct StoredMachine {
    pub(super) machine: Machine,
    pub(super) rows: BTreeMap<Revision, Row>,
    meta: BTreeMap<MetaKey, Bytes>,
    /// The checksum of all rows that commands have written, and of the replicated metadata after each entry.
    pub(super) trail: u32,
}

/// Only the rows that the machine has asked for.
struct Fetched(BTreeMap<Revision, Row>);

impl Rows for Fetched {
    fn row(&self, revision: Revision) -> Option<Row> {
        self.0.get(&revision).cloned()
    }
}

impl StoredMachine {
    pub(super) fn apply(
        &mut self,
        by: &Requester,
        command: &Command,
    ) -> Result<Outcome, Rejection> {
        let needed = self.machine.rows_needed(command).into_iter();
        let rows = needed.filter_map(|it| Some((it, self.rows.get(&it)?.clone())));
        let applied = self.machine.apply(by, command, &Fetched(rows.collect()));
        self.store_entry(applied.changes);
        applied.outcome
    }

    pub(super) fn remove_members(&mut self, ids: &[u64]) {
        let changes = self.machine.remove_members(ids);
        self.store_entry(changes);
    }

    fn store_entry(&mut self, changes: Vec<Change>) {
        self.store(changes);
        for (key, value) in &self.meta {
            // Each member compacts at its own pace.
            if !matches!(key, MetaKey::CompactionDone | MetaKey::CompactionHashes) {
                self.trail =
                    [&key.encode()[..], value].into_iter().fold(self.trail, crc32c::crc32c_append);
            }
        }
    }

    fn store(&mut self, changes: Vec<Change>) {
        for change in changes {
            match change {
                Change::Put { revision, row } => {
                    let parts = [&revision.to_bytes()[..], &row.encode()];
                    self.trail = parts.into_iter().fold(self.trail, crc32c::crc32c_append);
                    self.rows.insert(revision, row);
                }
                Change::Remove { revision } => {
                    self.rows.remove(&revision).expect("a compaction removes only stored rows");
                }
                Change::SetMeta { key, value } => _ = self.meta.insert(key, value),
                Change::RemoveMeta { key } => _ = self.meta.remove(&key),
            }
        }
    }

    /// Takes one step of a compaction. Returns false if no compaction is pending.
    pub(super) fn compact(&mut self, keys_max: usize) -> bool {
        let is_pending = self.machine.compaction_pending();
        if is_pending {
            let changes = self.machine.compact_step(keys_max, None);
            self.store(changes);
        }
        is_pending
    }

    pub(super) fn restart(&mut self) -> Result<(), RestoreError> {
        self.machine = self.restored_with(self.meta.clone())?;
        Ok(())
    }

    /// Builds a machine from the stored rows and this metadata.
    pub(super) fn restored_with(
        &self,
        meta: impl IntoIterator<Item = (MetaKey, Bytes)>,
    ) -> Result<Machine, RestoreError> {
        let (mut restorer, mut headers) = (Restorer::new(meta)?, RowHeaders::default());
        self.rows.iter().for_each(|(revision, row)| headers.push(*revision, row.into()));
        restorer.rows(&headers)?;
        restorer.finish()
    }
}
