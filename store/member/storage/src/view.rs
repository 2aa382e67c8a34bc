//! A consistent view of a database.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use detcd_machine::MetaKey;

use super::history::History;
use super::last_applied::LastApplied;

/// The state after one commit. The view keeps its segments from being removed.
#[derive(Debug, Clone, Default)]
pub(super) struct View {
    pub(super) history: Arc<History>,
    pub(super) meta: Meta,
    /// `None` if no entry was ever applied.
    pub(super) last_applied: Option<LastApplied>,
    /// If the database was installed from a snapshot, the snapshot's last log index.
    pub(super) received: Option<u64>,
}

impl View {
    /// The state of a snapshot that ends at `last_applied`.
    pub(super) fn received(history: History, meta: Meta, last_applied: LastApplied) -> Self {
        let received = Some(last_applied.position.index);
        Self { history: Arc::new(history), meta, last_applied: Some(last_applied), received }
    }

    /// The size that counts towards the quota.
    pub(super) fn stored(&self) -> u64 {
        self.history.sum(|layout| layout.totals.stored) + self.meta.stored
    }
}

/// The machine's metadata. Clones share the values until one of them changes.
#[derive(Debug, Clone, Default)]
pub(super) struct Meta {
    values: Arc<BTreeMap<MetaKey, Bytes>>,
    /// The size that counts towards the quota.
    pub(super) stored: u64,
}

impl Meta {
    /// `None` removes the value.
    pub(super) fn set(&mut self, key: MetaKey, value: Option<&[u8]>) {
        // Format 1 also counts a checksum.
        let overhead = key.encode().len() + size_of::<u32>();
        let size = |value: Option<&[u8]>| value.map_or(0, |value| (overhead + value.len()) as u64);
        let values = Arc::make_mut(&mut self.values);
        let old = match value {
            Some(value) => values.insert(key, Bytes::copy_from_slice(value)),
            None => values.remove(&key),
        };
        self.stored = self.stored + size(value) - size(old.as_deref());
    }

    pub(super) fn get(&self, key: &MetaKey) -> Option<Bytes> {
        self.values.get(key).cloned()
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = (&MetaKey, &Bytes)> {
        self.values.iter()
    }

    pub(super) fn to_vec(&self) -> Vec<(MetaKey, Bytes)> {
        self.iter().map(|(key, value)| (key.clone(), value.clone())).collect()
    }
}
