//! The table of all leases with their attached keys.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::write::DELETION_BYTES;

/// The approximate memory of a lease with its deadline, and of an attached key besides its bytes.
const LEASE_BYTES: usize = 200;
const ATTACHED_BYTES: usize = 64;
/// The end of a lease with fewer keys needs no notable memory.
const LARGE_KEYS: usize = 1024;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Lease {
    /// The granted TTL in seconds.
    pub ttl: i64,
    /// Remaining seconds at the last checkpoint; 0 means the full TTL.
    pub remaining_ttl: i64,
    keys: BTreeSet<Bytes>,
}

impl Lease {
    pub(crate) fn new(ttl: i64, remaining_ttl: i64) -> Self {
        Self { ttl, remaining_ttl, keys: BTreeSet::new() }
    }

    /// The attached keys in key order.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.keys.iter()
    }

    /// The TTL in seconds with which a new leader restarts the lease's timer: the remaining time at the last
    /// checkpoint, or the full TTL.
    #[must_use]
    pub fn time_left(&self) -> i64 {
        if self.remaining_ttl > 0 { self.remaining_ttl } else { self.ttl }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LeaseTable {
    leases: BTreeMap<i64, Lease>,
    /// The memory of all attached keys.
    attached_bytes: usize,
    /// The leases with at least `LARGE_KEYS` keys.
    large: BTreeSet<i64>,
}

impl LeaseTable {
    #[must_use]
    pub fn get(&self, id: i64) -> Option<&Lease> {
        self.leases.get(&id)
    }

    /// All leases, sorted by id.
    pub fn iter(&self) -> impl Iterator<Item = (i64, &Lease)> {
        self.leases.iter().map(|(id, lease)| (*id, lease))
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.leases.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.leases.is_empty()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.leases.len() * LEASE_BYTES + self.attached_bytes
    }

    /// The memory that the end of the largest lease would take.
    #[must_use]
    pub fn revocation_bytes(&self) -> usize {
        self.large.iter().map(|id| self.leases[id].keys.len()).max().unwrap_or(0) * DELETION_BYTES
    }

    pub(crate) fn get_mut(&mut self, id: i64) -> Option<&mut Lease> {
        self.leases.get_mut(&id)
    }

    pub(crate) fn insert(&mut self, id: i64, lease: Lease) {
        let replaced = self.leases.insert(id, lease);
        assert!(replaced.is_none(), "lease {id} was granted twice");
    }

    /// Removes a lease, and returns its keys, which the caller must delete.
    pub(crate) fn remove(&mut self, id: i64) -> Option<BTreeSet<Bytes>> {
        let keys = self.leases.remove(&id)?.keys;
        self.attached_bytes -= keys.iter().map(|key| ATTACHED_BYTES + key.len()).sum::<usize>();
        self.large.remove(&id);
        Some(keys)
    }

    /// Moves `key` from the lease `before` to `lease`, which must exist. 0 means no lease.
    pub(crate) fn attach(&mut self, key: &[u8], before: i64, lease: i64) {
        if before == lease {
            return;
        }
        if let Some(Lease { keys, .. }) = self.leases.get_mut(&before)
            && keys.remove(key)
        {
            self.attached_bytes -= ATTACHED_BYTES + key.len();
            if keys.len() < LARGE_KEYS {
                self.large.remove(&before);
            }
        }
        assert!(lease == 0 || self.add_key(lease, key), "the lease was looked up before");
    }

    /// Attaches a key that has no lease. Returns false if the lease does not exist.
    #[must_use]
    pub(crate) fn add_key(&mut self, id: i64, key: &[u8]) -> bool {
        let Some(lease) = self.leases.get_mut(&id) else { return false };
        // Copies the key, because a slice would keep the whole request buffer in memory.
        if lease.keys.insert(Bytes::copy_from_slice(key)) {
            self.attached_bytes += ATTACHED_BYTES + key.len();
            if lease.keys.len() == LARGE_KEYS {
                self.large.insert(id);
            }
        }
        true
    }
}
