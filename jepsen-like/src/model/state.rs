//! The state of the model: all changes in order, and an index by key.

use std::collections::BTreeMap;

use super::Span;
use crate::history::{Blob, DeleteRangeRequest, KeyValue, KvEventKind, PutRequest};

/// A change of a key, as in a watch event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    pub kind: KvEventKind,
    /// The key after the change. For a deletion, only key and mod revision are set.
    pub kv: KeyValue,
}

/// The state of a store at all its revisions.
#[derive(Debug, Clone)]
pub struct State {
    pub(super) revision: i64,
    pub(super) compacted: i64,
    log: Vec<Change>,
    keys: BTreeMap<Blob, Vec<usize>>,
}

/// A point to which [`State::undo_to`] can return.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Savepoint {
    revision: i64,
    compacted: i64,
    length: usize,
}

impl Default for State {
    fn default() -> Self {
        Self { revision: 1, compacted: -1, log: Vec::new(), keys: BTreeMap::new() }
    }
}

impl State {
    /// An empty key space at `revision`, with all earlier revisions compacted. A new store starts at revision 1.
    pub fn empty_at(revision: i64) -> Self {
        let compacted = if revision > 1 { revision } else { -1 };
        Self { revision, compacted, ..Self::default() }
    }

    /// The current revision; 1 in a new store.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// The revision of the last compaction; -1 before the first.
    pub fn compacted(&self) -> i64 {
        self.compacted
    }

    /// All changes, oldest first.
    pub fn changes(&self) -> &[Change] {
        &self.log
    }

    /// The changes of a key, oldest first, as positions in [`changes`](Self::changes).
    pub fn changes_of(&self, key: &[u8]) -> &[usize] {
        self.keys.get(key).map_or(&[], Vec::as_slice)
    }

    /// The changes of a key, oldest first.
    pub(crate) fn history_of(&self, key: &[u8]) -> impl Iterator<Item = &Change> {
        self.changes_of(key).iter().filter_map(|&position| self.log.get(position))
    }

    /// The position of the first change at or after a revision.
    pub fn position_of(&self, revision: i64) -> usize {
        self.log.partition_point(|change| change.kv.mod_revision < revision)
    }

    pub fn changes_at(&self, revision: i64) -> &[Change] {
        let end = self.position_of(revision.saturating_add(1));
        self.log.get(self.position_of(revision)..end).unwrap_or(&[])
    }

    /// The `prev_kv` of the change at `position`; `None` if the change created the key.
    ///
    /// If a transaction changes a key twice, etcd reports the state before the transaction both times.
    pub fn before(&self, position: usize) -> Option<&KeyValue> {
        let Change { kind, kv } = self.log.get(position)?;
        let creates = *kind == KvEventKind::Put && kv.create_revision == kv.mod_revision;
        if creates { None } else { self.at(kv.key.as_bytes(), kv.mod_revision - 1) }
    }

    pub fn at(&self, key: &[u8], revision: i64) -> Option<&KeyValue> {
        self.newest(self.changes_of(key), revision)
    }

    /// The keys of a range at a revision, in key order.
    pub fn span_at<'s>(
        &'s self,
        span: &Span<'_>,
        revision: i64,
    ) -> impl Iterator<Item = &'s KeyValue> + use<'s> {
        let bounds = span.bounds();
        let keys = bounds.map(|bounds| self.keys.range::<[u8], _>(bounds));
        keys.into_iter().flatten().filter_map(move |(_, changes)| self.newest(changes, revision))
    }

    pub fn mark(&self) -> Savepoint {
        Savepoint { revision: self.revision, compacted: self.compacted, length: self.log.len() }
    }

    /// Undoes all changes since a savepoint.
    pub fn undo_to(&mut self, savepoint: Savepoint) {
        while self.log.len() > savepoint.length {
            let Some(change) = self.log.pop() else { break };
            if let Some(changes) = self.keys.get_mut(&change.kv.key) {
                changes.pop();
                if changes.is_empty() {
                    self.keys.remove(&change.kv.key);
                }
            }
        }
        self.revision = savepoint.revision;
        self.compacted = savepoint.compacted;
    }

    /// Advances the revision without changing any key. Used for revisions whose writer is unknown.
    pub fn skip_to(&mut self, revision: i64) {
        self.revision = self.revision.max(revision);
    }

    /// Writes a key and returns its previous state.
    pub(super) fn write(&mut self, request: &PutRequest, revision: i64) -> Option<KeyValue> {
        let before = self.changes_of(request.key.as_bytes()).last();
        let before = before.and_then(|&position| self.live(position)).cloned();
        let mut kv = KeyValue {
            key: request.key.clone(),
            value: request.value.clone(),
            create_revision: revision,
            mod_revision: revision,
            version: 1,
            lease: request.lease,
        };
        if let Some(before) = &before {
            kv.create_revision = before.create_revision;
            kv.version = before.version + 1;
            if request.ignore_value {
                kv.value = before.value.clone();
            }
            if request.ignore_lease {
                kv.lease = before.lease;
            }
        }
        self.record(Change { kind: KvEventKind::Put, kv });
        before
    }

    /// Deletes a range and returns its previous content.
    pub(super) fn delete(&mut self, request: &DeleteRangeRequest, revision: i64) -> Vec<KeyValue> {
        let span = Span::new(&request.key, &request.range_end);
        let deleted: Vec<KeyValue> = self.span_at(&span, i64::MAX).cloned().collect();
        deleted.iter().for_each(|kv| self.tombstone(kv.key.clone(), revision));
        deleted
    }

    pub(super) fn tombstone(&mut self, key: Blob, revision: i64) {
        let kv = KeyValue { key, mod_revision: revision, ..KeyValue::default() };
        self.record(Change { kind: KvEventKind::Delete, kv });
    }

    fn record(&mut self, change: Change) {
        let position = self.log.len();
        match self.keys.get_mut(&change.kv.key) {
            Some(changes) => changes.push(position),
            None => {
                self.keys.insert(change.kv.key.clone(), vec![position]);
            }
        }
        self.log.push(change);
    }

    /// The key-value at `revision`, given the log positions of the key's `changes`. `None` if the key did not exist
    /// then.
    fn newest(&self, changes: &[usize], revision: i64) -> Option<&KeyValue> {
        let last = *changes.last()?;
        if self.log.get(last)?.kv.mod_revision <= revision {
            return self.live(last);
        }
        let old = |&position: &usize| {
            self.log.get(position).is_some_and(|change| change.kv.mod_revision <= revision)
        };
        let count = changes.partition_point(old);
        self.live(*changes.get(count.checked_sub(1)?)?)
    }

    fn live(&self, position: usize) -> Option<&KeyValue> {
        let change = self.log.get(position)?;
        (change.kind == KvEventKind::Put).then_some(&change.kv)
    }
}
