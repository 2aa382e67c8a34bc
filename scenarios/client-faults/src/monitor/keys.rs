//! A copy of the cluster's keys, with the recent changes.

use std::collections::{BTreeMap, VecDeque};
use std::ops::{Bound, Range};

use bytes::Bytes;
use detcd_api::mvccpb::KeyValue;

use crate::key_range::KeyRange;

const CHANGES_MAX: usize = 200_000;

pub(super) struct Change {
    pub(super) revision: i64,
    pub(super) key: Bytes,
    pub(super) is_delete: bool,
    /// Whether a put has left the value as it was.
    pub(super) keeps_value: bool,
}

#[derive(Default)]
pub(crate) struct Keys {
    pub(super) revision: i64,
    live: BTreeMap<Bytes, KeyValue>,
    changes: VecDeque<Change>,
}

impl Keys {
    pub(crate) fn get(&self, key: &[u8]) -> Option<&KeyValue> {
        self.live.get(key)
    }

    pub(super) fn has_lease(&self, key: &[u8], lease: i64) -> bool {
        self.get(key).is_some_and(|it| it.lease == lease)
    }

    pub(crate) fn below(&self, prefix: &[u8]) -> impl Iterator<Item = &KeyValue> {
        let from = self.live.range::<[u8], _>((Bound::Included(prefix), Bound::Unbounded));
        from.map(|(_, kv)| kv).take_while(move |kv| kv.key.starts_with(prefix))
    }

    pub(super) fn inside<'a>(&'a self, range: &'a KeyRange) -> impl Iterator<Item = &'a Bytes> {
        self.live.range(range.key.clone()..).map(|(key, _)| key).take_while(|it| range.contains(it))
    }

    pub(super) fn changes(&self, revisions: Range<i64>) -> impl Iterator<Item = &Change> {
        let first = self.changes.partition_point(|it| it.revision < revisions.start);
        self.changes.range(first..).take_while(move |it| it.revision < revisions.end)
    }

    /// Returns the previous value if `kv` is a deletion.
    pub(super) fn apply(&mut self, kv: KeyValue) -> Option<KeyValue> {
        let (key, is_delete) = (Bytes::copy_from_slice(&kv.key), kv.version == 0);
        self.revision = kv.mod_revision;
        if self.changes.len() == CHANGES_MAX {
            self.changes.pop_front();
        }
        let keeps_value = !is_delete && self.get(&key).is_some_and(|old| old.value == kv.value);
        let revision = self.revision;
        self.changes.push_back(Change { revision, key: key.clone(), is_delete, keeps_value });
        if is_delete {
            return self.live.remove(&key);
        }
        self.live.insert(key, kv);
        None
    }

    pub(super) fn replace(&mut self, revision: i64, kvs: Vec<KeyValue>) {
        self.revision = revision;
        self.live = kvs.into_iter().map(|kv| (kv.key.clone(), kv)).collect();
        self.changes.retain(|change| change.revision <= revision);
    }
}
