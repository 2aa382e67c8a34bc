//! Rows. A row is the stored record of one put or deletion of one key, and is identified by its revision.

use std::sync::Arc;

use bytes::Bytes;

/// The position of a change in the history. `main` counts the write requests, and `sub` counts the changes within one
/// request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Revision {
    pub main: i64,
    /// The position of the change within its request, counted from 0.
    pub sub: i64,
}

/// Corresponds to `mvccpb.KeyValue`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KeyValue {
    /// The key, which is never empty.
    pub key: Bytes,
    pub value: Bytes,
    /// Revision at which the key was last created.
    pub create_revision: i64,
    pub mod_revision: i64,
    /// Number of puts since the key was created; 1 for the creation itself.
    pub version: i64,
    /// The id of the attached lease; 0 means no lease.
    pub lease: i64,
}

impl KeyValue {
    /// Like [`Self::copy_of`], but shares a large value, because it takes most of its request.
    pub(crate) fn of_request(key: &[u8], value: &Bytes) -> Self {
        const SHARED_BYTES_MIN: usize = 512 << 10;
        if value.len() < SHARED_BYTES_MIN {
            return Self::copy_of(key, value);
        }
        Self { key: Bytes::copy_from_slice(key), value: value.clone(), ..Self::default() }
    }

    /// Copies key and value into one allocation.
    ///
    /// A `Bytes` slice keeps its whole source buffer in memory. Rows live much longer than the requests, log entries
    /// and pages that they come from.
    #[must_use]
    pub fn copy_of(key: &[u8], value: &[u8]) -> Self {
        let mut both = Vec::with_capacity(key.len() + value.len());
        both.extend_from_slice(key);
        both.extend_from_slice(value);
        let mut value = Bytes::from(both);
        let key = value.split_to(key.len());
        Self { key, value, ..Self::default() }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Row {
    Value(Arc<KeyValue>),
    Tombstone { key: Bytes },
}

/// Gives access to the rows that [`Machine::rows_needed`](crate::Machine::rows_needed) has returned.
pub trait Rows {
    fn row(&self, revision: Revision) -> Option<Row>;
}
