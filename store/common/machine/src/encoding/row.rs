//! The stored format of rows.
//!
//! A row consists of a tag and the key. Unless the row is a tombstone, the metadata and then the value follow.

use std::sync::Arc;

use bytes::Bytes;

use super::{DecodeError, Reader, put_bytes};
use crate::row::{KeyValue, Revision, Row};

const VALUE: u8 = 1;
const TOMBSTONE: u8 = 2;
/// The size of the tag, the two lengths and the metadata.
const FIXED_BYTES: usize = 1 + 2 * 4 + 4 * 8;

/// The part of a row that the index needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowHeader {
    pub key: Bytes,
    /// The key-value's metadata; `None` for a tombstone.
    pub value: Option<ValueHeader>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ValueHeader {
    /// Revision at which the key was last created.
    pub create_revision: i64,
    pub mod_revision: i64,
    /// Number of puts since the key was created; 1 for the creation itself.
    pub version: i64,
    /// The id of the attached lease; 0 means no lease.
    pub lease: i64,
}

/// A row that borrows its key and value, for example from the bytes of the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RowRef<'a> {
    pub key: &'a [u8],
    /// The metadata and the value; `None` for a tombstone.
    pub value: Option<(ValueHeader, &'a [u8])>,
}

impl<'a> RowRef<'a> {
    pub fn decode(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let (key, header) = read_header(&mut reader)?;
        let value = header.map(|header| Ok((header, reader.bytes()?))).transpose()?;
        reader.end()?;
        Ok(Self { key, value })
    }

    /// Appends the stored form to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let Some((header, value)) = self.value else {
            out.push(TOMBSTONE);
            return put_bytes(out, self.key);
        };
        out.reserve(FIXED_BYTES + self.key.len() + value.len());
        out.push(VALUE);
        put_bytes(out, self.key);
        for field in [header.create_revision, header.mod_revision, header.version, header.lease] {
            out.extend_from_slice(&field.to_le_bytes());
        }
        put_bytes(out, value);
    }

    #[must_use]
    pub fn to_row(&self) -> Row {
        let Some((header, value)) = self.value else {
            return Row::Tombstone { key: Bytes::copy_from_slice(self.key) };
        };
        let ValueHeader { create_revision, mod_revision, version, lease } = header;
        Row::Value(Arc::new(KeyValue {
            create_revision,
            mod_revision,
            version,
            lease,
            ..KeyValue::copy_of(self.key, value)
        }))
    }
}

impl<'a> From<&'a Row> for RowRef<'a> {
    fn from(row: &'a Row) -> Self {
        match row {
            Row::Value(kv) => Self::from(&**kv),
            Row::Tombstone { key } => Self { key, value: None },
        }
    }
}

impl<'a> From<&'a KeyValue> for RowRef<'a> {
    fn from(kv: &'a KeyValue) -> Self {
        Self { key: &kv.key, value: Some((kv.header(), &kv.value)) }
    }
}

impl KeyValue {
    fn header(&self) -> ValueHeader {
        ValueHeader {
            create_revision: self.create_revision,
            mod_revision: self.mod_revision,
            version: self.version,
            lease: self.lease,
        }
    }
}

impl Row {
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        RowRef::from(self).encode(&mut out);
        out
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Ok(RowRef::decode(bytes)?.to_row())
    }
}

fn read_header<'a>(
    reader: &mut Reader<'a>,
) -> Result<(&'a [u8], Option<ValueHeader>), DecodeError> {
    let tag = reader.u8()?;
    if tag != VALUE && tag != TOMBSTONE {
        return Err(DecodeError::Tag { tag });
    }
    let key = reader.bytes()?;
    if tag == TOMBSTONE {
        return Ok((key, None));
    }
    let value = ValueHeader {
        create_revision: reader.i64()?,
        mod_revision: reader.i64()?,
        version: reader.i64()?,
        lease: reader.i64()?,
    };
    Ok((key, Some(value)))
}

impl Revision {
    /// Encodes the revision in big-endian, so that byte order equals revision order.
    #[must_use]
    pub fn to_bytes(self) -> [u8; 16] {
        assert!(self.main >= 0, "main revision {} is negative", self.main);
        assert!(self.sub >= 0, "sub revision {} is negative", self.sub);
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&self.main.to_be_bytes());
        bytes[8..].copy_from_slice(&self.sub.to_be_bytes());
        bytes
    }

    #[must_use]
    pub fn from_bytes(bytes: [u8; 16]) -> Self {
        let half = |from: usize| bytes[from..from + 8].try_into().expect("half of sixteen bytes");
        Self { main: i64::from_be_bytes(half(0)), sub: i64::from_be_bytes(half(8)) }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn arbitrary_bytes() -> impl Strategy<Value = Bytes> {
        proptest::collection::vec(any::<u8>(), 0..40).prop_map(Bytes::from)
    }

    prop_compose! {
        fn arbitrary_row()(
            key in arbitrary_bytes(),
            value in proptest::option::of(arbitrary_bytes()),
            numbers in any::<[i64; 4]>(),
        ) -> Row {
            let Some(value) = value else { return Row::Tombstone { key } };
            let [create_revision, mod_revision, version, lease] = numbers;
            let kv = KeyValue { key, value, create_revision, mod_revision, version, lease };
            Row::Value(Arc::new(kv))
        }
    }

    proptest! {
        #[test]
        fn row_survives_its_encoding(row in arbitrary_row()) {
            let bytes = Bytes::from(row.encode());
            prop_assert_eq!(Row::decode(&bytes).unwrap(), row);
        }

        #[test]
        fn truncated_rows_and_trailing_bytes_are_refused(row in arbitrary_row()) {
            let mut bytes = row.encode();
            for length in 0..bytes.len() {
                let cut = Bytes::copy_from_slice(&bytes[..length]);
                let is_short = matches!(Row::decode(&cut), Err(DecodeError::Short { .. }));
                prop_assert!(is_short, "cut to {} bytes", length);
            }
            let offset = bytes.len();
            bytes.push(0);
            prop_assert_eq!(Row::decode(&bytes), Err(DecodeError::Long { offset }));
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes in arbitrary_bytes()) {
            let _ = Row::decode(&bytes);
        }

        #[test]
        fn bytes_of_revisions_are_ordered_as_revisions(
            a in (0i64.., 0i64..),
            b in (0i64.., 0i64..),
        ) {
            let a = Revision { main: a.0, sub: a.1 };
            let b = Revision { main: b.0, sub: b.1 };
            prop_assert_eq!(Revision::from_bytes(a.to_bytes()), a);
            prop_assert_eq!(a.to_bytes().cmp(&b.to_bytes()), a.cmp(&b));
        }
    }
}
