//! Encodes and decodes the rows of the `key` bucket, which contains all revisions of all keys.

use detcd_machine::{Revision, RowRef, ValueHeader};
use prost::DecodeError;
use prost::bytes::BufMut;
use prost::encoding::{
    DecodeContext, WireType, check_wire_type, decode_key, decode_varint, encode_varint,
    encoded_len_varint, int64, skip_field,
};

const REVISION_BYTES: usize = 17;
const TOMBSTONE_MARK: u8 = b't';

/// The key of a row: 8 bytes for the main revision, `_`, 8 bytes for the sub revision, and `t` for a tombstone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RowKey {
    pub revision: Revision,
    pub is_tombstone: bool,
}

impl RowKey {
    pub fn of(revision: Revision, row: RowRef<'_>) -> Self {
        Self { revision, is_tombstone: row.value.is_none() }
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        let mut bytes = [b'_'; REVISION_BYTES];
        bytes[..8].copy_from_slice(&self.revision.main.to_be_bytes());
        bytes[9..].copy_from_slice(&self.revision.sub.to_be_bytes());
        out.extend_from_slice(&bytes);
        if self.is_tombstone {
            out.push(TOMBSTONE_MARK);
        }
    }

    /// Returns `None` if the bytes are not a valid row key.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (revision, mark) = bytes.split_at_checked(REVISION_BYTES)?;
        let (main, rest) = revision.split_first_chunk()?;
        let sub = rest.strip_prefix(b"_")?.try_into().ok()?;
        let revision = Revision { main: i64::from_be_bytes(*main), sub: i64::from_be_bytes(sub) };
        let is_tombstone = match mark {
            [] => false,
            [TOMBSTONE_MARK] => true,
            _ => return None,
        };
        (revision.main >= 0 && revision.sub >= 0).then_some(Self { revision, is_tombstone })
    }
}

/// Appends the value of a row, which is an `mvccpb.KeyValue`. For a tombstone, this message has only a key.
///
/// It is encoded by hand, because the generated message would need a copy of the key and the value.
pub fn encode_row(row: RowRef<'_>, out: &mut impl BufMut) {
    put_bytes(1, row.key, out);
    let Some((header, value)) = row.value else { return };
    let ValueHeader { create_revision, mod_revision, version, lease } = header;
    put_integer(2, create_revision, out);
    put_integer(3, mod_revision, out);
    put_integer(4, version, out);
    put_bytes(5, value, out);
    put_integer(6, lease, out);
}

/// The number of bytes that [`encode_row`] appends.
pub fn encoded_row_len(row: RowRef<'_>) -> usize {
    // The number and type of each field take one byte.
    let bytes = |bytes: &[u8]| match bytes.len() {
        0 => 0,
        len => 1 + encoded_len_varint(len as u64) + len,
    };
    let integer = |value: i64| match value {
        0 => 0,
        value => 1 + encoded_len_varint(value.cast_unsigned()),
    };
    let Some((header, value)) = row.value else { return bytes(row.key) };
    let ValueHeader { create_revision, mod_revision, version, lease } = header;
    let integers = [create_revision, mod_revision, version, lease].map(integer);
    bytes(row.key) + bytes(value) + integers.iter().sum::<usize>()
}

#[inline(always)]
fn put_bytes(field: u8, bytes: &[u8], out: &mut impl BufMut) {
    if !bytes.is_empty() {
        put_tagged(field << 3 | WireType::LengthDelimited as u8, bytes.len() as u64, out);
        out.put_slice(bytes);
    }
}

#[inline(always)]
fn put_integer(field: u8, value: i64, out: &mut impl BufMut) {
    if value != 0 {
        put_tagged(field << 3 | WireType::Varint as u8, value.cast_unsigned(), out);
    }
}

/// Appends a tag and a varint. Most numbers have up to four bytes, and take one write of a constant length.
#[inline(always)]
fn put_tagged(tag: u8, number: u64, out: &mut impl BufMut) {
    let last = |at: u32| (number >> (7 * at)) as u8;
    let more = |at: u32| last(at) | 0x80;
    match number {
        ..0x80 => out.put_slice(&[tag, last(0)]),
        0x80..0x4000 => out.put_slice(&[tag, more(0), last(1)]),
        0x4000..0x20_0000 => out.put_slice(&[tag, more(0), more(1), last(2)]),
        0x20_0000..0x1000_0000 => out.put_slice(&[tag, more(0), more(1), more(2), last(3)]),
        _ => {
            out.put_u8(tag);
            encode_varint(number, out);
        }
    }
}

/// Returns `None` for a placeholder row with an empty key, which only records its revision.
pub fn decode_row(row_key: RowKey, mut input: &[u8]) -> Result<Option<RowRef<'_>>, DecodeError> {
    let (mut key, mut value): (&[u8], &[u8]) = (&[], &[]);
    let mut header = ValueHeader { create_revision: 0, mod_revision: 0, version: 0, lease: 0 };
    while !input.is_empty() {
        let (field, kind) = decode_key(&mut input)?;
        let context = DecodeContext::default();
        match field {
            1 => key = take_bytes(field, kind, &mut input)?,
            2 => int64::merge(kind, &mut header.create_revision, &mut input, context)?,
            3 => int64::merge(kind, &mut header.mod_revision, &mut input, context)?,
            4 => int64::merge(kind, &mut header.version, &mut input, context)?,
            5 => value = take_bytes(field, kind, &mut input)?,
            6 => int64::merge(kind, &mut header.lease, &mut input, context)?,
            _ => skip_field(kind, field, &mut input, context)?,
        }
    }
    let row = RowRef { key, value: (!row_key.is_tombstone).then_some((header, value)) };
    Ok((!key.is_empty()).then_some(row))
}

fn take_bytes<'a>(
    field: u32,
    kind: WireType,
    input: &mut &'a [u8],
) -> Result<&'a [u8], DecodeError> {
    check_wire_type(WireType::LengthDelimited, kind)?;
    let mut content = *input;
    decode_varint(&mut content)?;
    skip_field(kind, field, input, DecodeContext::default())?;
    Ok(&content[..content.len() - input.len()])
}

#[cfg(test)]
mod tests {
    use detcd_api::mvccpb;
    use detcd_convert::messages;
    use detcd_machine::Row;
    use proptest::prelude::*;
    use prost::Message;

    use super::*;

    proptest! {
        #[test]
        fn the_key_of_a_row_survives_its_encoding(
            main in 0..i64::MAX, sub in 0..i64::MAX, is_tombstone: bool,
        ) {
            let key = RowKey { revision: Revision { main, sub }, is_tombstone };
            let mut bytes = Vec::new();
            key.encode(&mut bytes);
            prop_assert_eq!(RowKey::decode(&bytes), Some(key));
            for length in 0..REVISION_BYTES {
                prop_assert_eq!(RowKey::decode(&bytes[..length]), None);
            }
            bytes.push(b'x');
            prop_assert_eq!(RowKey::decode(&bytes), None);
        }

        #[test]
        fn a_row_is_encoded_as_the_generated_message(
            key: Vec<u8>, value: Vec<u8>, numbers: [i64; 4], is_tombstone: bool,
        ) {
            let [create_revision, mod_revision, version, lease] = numbers.map(|number| number >> (number & 63));
            let header = ValueHeader { create_revision, mod_revision, version, lease };
            let row = RowRef { key: &key, value: (!is_tombstone).then_some((header, &value)) };
            let message = match row.to_row() {
                Row::Value(kv) => messages::key_value(&kv),
                Row::Tombstone { key } => mvccpb::KeyValue { key, ..Default::default() },
            };
            let mut bytes = Vec::new();
            encode_row(row, &mut bytes);
            prop_assert_eq!(encoded_row_len(row), bytes.len());
            prop_assert_eq!(bytes, message.encode_to_vec());
        }

        #[test]
        fn a_row_is_decoded_as_the_generated_message_even_if_it_is_damaged(
            key: [u8; 3], value: [u8; 5], numbers: [i64; 4], damage: Option<(prop::sample::Index, u8)>,
        ) {
            let [create_revision, mod_revision, version, lease] = numbers.map(|number| number >> (number & 63));
            let header = ValueHeader { create_revision, mod_revision, version, lease };
            let mut bytes = Vec::new();
            encode_row(RowRef { key: &key, value: Some((header, &value)) }, &mut bytes);
            if let Some((place, byte)) = damage {
                *place.get_mut(&mut bytes) = byte;
            }
            let expected = mvccpb::KeyValue::decode(&*bytes).ok().map(|kv| {
                (!kv.key.is_empty()).then(|| Row::Value(messages::key_value_from(kv).into()))
            });
            let row_key = RowKey { revision: Revision::default(), is_tombstone: false };
            let decoded = decode_row(row_key, &bytes).ok().map(|row| row.map(|row| row.to_row()));
            prop_assert_eq!(decoded, expected);
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
            let _ = RowKey::decode(&bytes);
        }
    }
}
