//! The key-values that a range has read, as `mvccpb.KeyValue` messages.

use std::sync::Arc;

use bytes::BufMut;
use detcd_etcd_format::{RowKey, decode_row, encode_row, encoded_row_len};
use detcd_machine::{KeyValue, Revision, RowRef};
use detcd_storage::{Encoding, Packed};

#[derive(Debug, Clone)]
pub enum KeyValues {
    /// Rows that may be shared with the cache. They are encoded when they are sent.
    Shared(Vec<Arc<KeyValue>>),
    /// The encoded rows of a large range.
    Packed(Packed),
}

/// The encoding of [`KeyValues::Packed`].
pub(super) struct Protobuf;

impl Encoding for Protobuf {
    fn len(row: RowRef<'_>) -> usize {
        encoded_row_len(row)
    }

    fn encode(row: RowRef<'_>, out: &mut Vec<u8>) {
        encode_row(row, out);
    }
}

/// Like [`Protobuf`], for a range with `keys_only`.
pub(super) struct WithoutValue;

impl WithoutValue {
    fn of(row: RowRef<'_>) -> RowRef<'_> {
        RowRef { value: row.value.map(|(header, _)| (header, &[][..])), ..row }
    }
}

impl Encoding for WithoutValue {
    fn len(row: RowRef<'_>) -> usize {
        encoded_row_len(Self::of(row))
    }

    fn encode(row: RowRef<'_>, out: &mut Vec<u8>) {
        encode_row(Self::of(row), out);
    }
}

impl KeyValues {
    pub fn count(&self) -> usize {
        match self {
            Self::Shared(kvs) => kvs.len(),
            Self::Packed(kvs) => kvs.rows(),
        }
    }

    pub fn last_key(&self) -> Option<&[u8]> {
        match self {
            Self::Shared(kvs) => Some(&kvs.last()?.key),
            Self::Packed(kvs) => {
                let row_key = RowKey { revision: Revision::default(), is_tombstone: false };
                let row = decode_row(row_key, kvs.row(kvs.rows().checked_sub(1)?));
                Some(row.expect("this member has encoded the row")?.key)
            }
        }
    }

    /// The number of bytes that [`Self::encode`] appends.
    pub fn encoded_len(&self, position: usize) -> usize {
        match self {
            Self::Shared(kvs) => encoded_row_len(RowRef::from(&*kvs[position])),
            Self::Packed(kvs) => kvs.row_len(position),
        }
    }

    pub fn encode(&self, position: usize, out: &mut impl BufMut) {
        match self {
            Self::Shared(kvs) => encode_row(RowRef::from(&*kvs[position]), out),
            Self::Packed(kvs) => out.put_slice(kvs.row(position)),
        }
    }
}
