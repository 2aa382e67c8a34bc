//! A model of the stored history, by etcd's rules for reads, compactions and hashes.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use detcd_api::mvccpb::KeyValue;
use prost::Message;

/// A main revision and a sub revision.
pub(super) type Place = (i64, i64);

/// A row with version 0 is a tombstone.
pub(super) struct KeyHistory {
    keys: BTreeMap<Bytes, Vec<(Place, KeyValue)>>,
    pub(super) revision: i64,
    pub(super) compacted: i64,
}

impl KeyHistory {
    pub(super) fn new() -> Self {
        Self { keys: BTreeMap::new(), revision: 1, compacted: -1 }
    }

    /// Puts distinct keys in one revision.
    pub(super) fn put(&mut self, keys: &[Bytes], value: &Bytes) {
        self.revision += 1;
        for (sub, key) in (0..).zip(keys) {
            let rows = self.keys.entry(key.clone()).or_default();
            let last = rows.last().map(|(_, kv)| kv).filter(|kv| kv.version > 0);
            let kv = KeyValue {
                key: key.clone(),
                value: value.clone(),
                create_revision: last.map_or(self.revision, |kv| kv.create_revision),
                mod_revision: self.revision,
                version: last.map_or(1, |kv| kv.version + 1),
                lease: 0,
            };
            rows.push(((self.revision, sub), kv));
        }
    }

    pub(super) fn delete(&mut self, range: &Range<Bytes>) {
        let keys: Vec<Bytes> = self.read(range, self.revision).map(|kv| kv.key.clone()).collect();
        self.revision += i64::from(!keys.is_empty());
        for (sub, key) in (0..).zip(keys) {
            let tombstone = KeyValue { key: key.clone(), ..KeyValue::default() };
            self.keys.entry(key).or_default().push(((self.revision, sub), tombstone));
        }
    }

    pub(super) fn compact(&mut self, revision: i64) {
        self.compacted = revision;
        self.keys.retain(|_, rows| {
            let seen = visible(rows, revision).map(|(place, _)| *place);
            rows.retain(|(place, _)| place.0 >= revision || Some(*place) == seen);
            !rows.is_empty()
        });
    }

    pub(super) fn read(
        &self,
        range: &Range<Bytes>,
        revision: i64,
    ) -> impl Iterator<Item = &KeyValue> {
        self.keys
            .range(range.clone())
            .filter_map(move |(_, rows)| Some(&visible(rows, revision)?.1))
    }

    /// The rows of a range from a revision on, in the order of their revisions.
    pub(super) fn rows(&self, range: &Range<Bytes>, from: i64) -> Vec<&(Place, KeyValue)> {
        let all = self.keys.range(range.clone()).flat_map(|(_, rows)| rows);
        let mut rows: Vec<_> = all.filter(|(place, _)| place.0 >= from).collect();
        rows.sort_by_key(|(place, _)| *place);
        rows
    }

    /// The number of keys, including deleted keys with history.
    pub(super) fn known_keys(&self) -> usize {
        self.keys.len()
    }

    /// The answer of `HashKV` for a revision after the compacted one.
    pub(super) fn hash(&self, revision: i64) -> u32 {
        // Without a key at that revision, etcd takes the old rows from the compacted revision.
        let has_keys = self.keys.values().any(|rows| visible(rows, revision).is_some());
        let kept_at = if has_keys { revision } else { self.compacted };
        let mut hashed = Vec::new();
        for rows in self.keys.values() {
            let kept = visible(rows, kept_at).map(|(place, _)| *place);
            let counts = |place: Place| place.0 > self.compacted || Some(place) == kept;
            hashed.extend(rows.iter().filter(|(place, _)| place.0 <= revision && counts(*place)));
        }
        hashed.sort_by_key(|(place, _)| *place);
        hashed.iter().fold(crc32c::crc32c(b"key"), |crc, ((main, sub), kv)| {
            let mark: &[u8] = if kv.version == 0 { b"t" } else { b"" };
            let row =
                [&main.to_be_bytes()[..], b"_", &sub.to_be_bytes(), mark, &kv.encode_to_vec()];
            crc32c::crc32c_append(crc, &row.concat())
        })
    }
}

fn visible(rows: &[(Place, KeyValue)], revision: i64) -> Option<&(Place, KeyValue)> {
    rows.iter().rfind(|(place, _)| place.0 <= revision).filter(|(_, kv)| kv.version > 0)
}
