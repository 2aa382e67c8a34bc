//! Reads the fields of a protobuf message in place.
//!
//! Scans and watchers receive millions of key-values during a measurement. prost's generated types would collect them
//! in vectors and count references for every key and value.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use crate::failure::Result;

/// The field numbers of etcd's messages.
pub(crate) mod tag {
    pub(crate) const KV_KEY: u32 = 1;
    pub(crate) const KV_MOD_REVISION: u32 = 3;
    pub(crate) const KV_VERSION: u32 = 4;
    pub(crate) const KV_VALUE: u32 = 5;
    pub(crate) const RANGE_KVS: u32 = 2;
    pub(crate) const RANGE_MORE: u32 = 3;
    pub(crate) const RANGE_COUNT: u32 = 4;
    pub(crate) const STREAM_RANGE: u32 = 1;
    pub(crate) const WATCH_ID: u32 = 2;
    pub(crate) const WATCH_CREATED: u32 = 3;
    pub(crate) const WATCH_CANCELED: u32 = 4;
    pub(crate) const WATCH_EVENTS: u32 = 11;
    pub(crate) const EVENT_KV: u32 = 2;
    pub(crate) const EVENT_PREV_KV: u32 = 3;
}

/// An absent field has the default value, as in protobuf.
#[derive(Clone, Copy, Default)]
pub(crate) struct Field<'a> {
    /// The value of an integer or a boolean.
    pub integer: u64,
    /// The content of a byte string or a nested message.
    pub bytes: &'a [u8],
}

/// Removes the first field from `message`, and returns it with its tag.
#[inline]
pub(crate) fn take<'a>(message: &mut &'a [u8]) -> Result<Option<(u32, Field<'a>)>> {
    if message.is_empty() {
        return Ok(None);
    }
    let (tag, wire_type) = decode_key(message)?;
    let mut field = Field::default();
    match wire_type {
        WireType::Varint => field.integer = decode_varint(message)?,
        WireType::LengthDelimited => {
            let length = usize::try_from(decode_varint(message)?)?;
            field.bytes = message.split_off(..length).ok_or("a response has a truncated field")?;
        }
        _ => skip_field(wire_type, tag, message, DecodeContext::default())?,
    }
    Ok(Some((tag, field)))
}

/// The last field with each of the given tags.
pub(crate) fn find<const N: usize>(mut message: &[u8], tags: [u32; N]) -> Result<[Field<'_>; N]> {
    let mut found = [Field::default(); N];
    while let Some((tag, field)) = take(&mut message)? {
        if let Some(index) = tags.iter().position(|wanted| *wanted == tag) {
            found[index] = field;
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use detcd_api::mvccpb::KeyValue;
    use prost::Message;

    use super::*;

    #[test]
    fn absent_fields_are_empty_and_truncated_fields_are_errors() {
        let kv = KeyValue { mod_revision: 300, value: "value".into(), ..KeyValue::default() };
        let message = kv.encode_to_vec();
        let [key, revision, value] =
            find(&message, [tag::KV_KEY, tag::KV_MOD_REVISION, tag::KV_VALUE]).unwrap();
        assert!(key.bytes.is_empty());
        assert_eq!(revision.integer, 300);
        assert_eq!(value.bytes, b"value");
        assert!(find(&message[..message.len() - 1], [tag::KV_KEY]).is_err());
    }
}
