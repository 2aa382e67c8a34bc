//! Encodes the response to a range request directly from the rows.
//!
//! The generated `RangeResponse` would need a message for each key-value, and one buffer for the whole response.

use std::task::{Context, Poll, ready};

use bytes::{Buf, BufMut, Bytes};
use detcd_api::Error;
use detcd_api::etcdserverpb::{RangeResponse, ResponseHeader};
use detcd_budget::Charge;
use detcd_state::{ChargedRange, Deferred, KeyValues, RangeAnswer};
use detcd_transport::Reply;
use prost::encoding::{
    DecodeContext, WireType, encode_key, encode_varint, encoded_len_varint, key_len, skip_field,
};
use prost::{DecodeError, Message};
use tonic::Status;

/// The number of the field `kvs` in `RangeResponse`.
const KVS: u32 = 2;
/// The number of the field `prev_kv` in `PutResponse`.
pub(super) const PREV_KV: u32 = 2;
/// The number of the field `prev_kvs` in `DeleteRangeResponse`.
pub(super) const PREV_KVS: u32 = 3;
/// The number of the field `range_response` in `RangeStreamResponse`.
const RANGE_RESPONSE: u32 = 1;
/// A large response is sent in parts of about this size.
pub(super) const PART_BYTES: usize = 64 << 10;

/// A `RangeResponse`.
#[derive(Debug)]
pub(super) struct RangeReply {
    /// The fields before the key-values.
    head: RangeResponse,
    field: u32,
    kvs: KeyValues,
    /// The fields after the key-values.
    tail: RangeResponse,
    size: usize,
    /// The number of key-values in `kvs` that earlier parts contain.
    sent: usize,
    /// The source of further key-values, and their number.
    deferred: Option<(Deferred, usize)>,
    /// The memory of the deferred key-values in `kvs`.
    part: Charge,
    _whole: Charge,
}

impl RangeReply {
    /// A reply with deferred key-values can only be sent as a [`Reply`].
    pub(super) fn new(header: Option<ResponseHeader>, range: ChargedRange) -> Self {
        Self::in_field(KVS, header, range)
    }

    /// Only the key-values, as the last `field` of the response to a write.
    pub(super) fn previous(field: u32, mut range: ChargedRange) -> Self {
        range.answer.count = 0;
        Self::in_field(field, None, range)
    }

    fn in_field(field: u32, header: Option<ResponseHeader>, range: ChargedRange) -> Self {
        let ChargedRange { answer: RangeAnswer { kvs, more, count, .. }, deferred, charge } = range;
        let head = RangeResponse { header, ..RangeResponse::default() };
        let tail = RangeResponse { more, count, ..RangeResponse::default() };
        let later = deferred.as_ref().map_or(&[][..], Deferred::lens);
        let lens = (0..kvs.count()).map(|at| kvs.encoded_len(at)).chain(later.iter().copied());
        let kvs_len: usize = lens.map(|len| field_len(field, len)).sum();
        let (size, later) = (head.encoded_len() + kvs_len + tail.encoded_len(), later.len());
        let deferred = deferred.map(|source| (source, later));
        Self {
            size,
            head,
            field,
            kvs,
            tail,
            sent: 0,
            deferred,
            part: Charge::default(),
            _whole: charge,
        }
    }

    pub(super) fn is_deferred(&self) -> bool {
        self.deferred.is_some()
    }

    /// The response for a caller inside the member.
    pub(super) fn decoded(&self) -> RangeResponse {
        let mut bytes = Vec::with_capacity(self.size);
        self.encode(&mut bytes);
        RangeResponse::decode(Bytes::from(bytes)).expect("this member has encoded the response")
    }

    fn encode(&self, buffer: &mut impl BufMut) {
        self.head.encode_raw(buffer);
        for at in 0..self.kvs.count() {
            begin_field(self.field, self.kvs.encoded_len(at), buffer);
            self.kvs.encode(at, buffer);
        }
        self.tail.encode_raw(buffer);
    }
}

impl Reply for RangeReply {
    fn size(&self) -> usize {
        self.size
    }

    fn part_size(&self) -> usize {
        PART_BYTES
    }

    fn poll_part(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Status>> {
        if let Some((source, later @ 1..)) = &mut self.deferred
            && self.sent == self.kvs.count()
        {
            // The source may be waiting for this memory.
            (self.kvs, self.sent, self.part) =
                (KeyValues::Shared(Vec::new()), 0, Charge::default());
            (self.kvs, self.part) = ready!(source.poll_part(context)).ok_or(Error::Stopped)?;
            *later -= self.kvs.count();
        }
        Poll::Ready(Ok(()))
    }

    fn append_part(&mut self, buffer: &mut Vec<u8>) {
        let first = self.sent;
        std::mem::take(&mut self.head).encode_raw(buffer);
        while self.sent < self.kvs.count() {
            let len = self.kvs.encoded_len(self.sent);
            let room = buffer.capacity() - buffer.len();
            if field_len(self.field, len) > room {
                if self.sent > first {
                    return;
                }
                buffer.reserve_exact(field_len(self.field, len) + self.tail.encoded_len());
            }
            begin_field(self.field, len, buffer);
            self.kvs.encode(self.sent, buffer);
            self.sent += 1;
        }
        if !matches!(self.deferred, Some((_, 1..))) {
            self.tail.encode_raw(buffer);
        }
    }
}

/// A `RangeStreamResponse`. It can only be encoded.
#[derive(Debug)]
pub(super) struct StreamReply(pub(super) RangeReply);

impl Message for StreamReply {
    fn encode_raw(&self, buffer: &mut impl BufMut) {
        begin_field(RANGE_RESPONSE, self.0.size, buffer);
        self.0.encode(buffer);
    }

    fn encoded_len(&self) -> usize {
        field_len(RANGE_RESPONSE, self.0.size)
    }

    fn merge_field(
        &mut self,
        field: u32,
        kind: WireType,
        buffer: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError> {
        skip_field(kind, field, buffer, context)
    }

    fn clear(&mut self) {}
}

/// The size of a field that contains a message of `len` bytes.
pub(super) fn field_len(field: u32, len: usize) -> usize {
    key_len(field) + encoded_len_varint(len as u64) + len
}

pub(super) fn begin_field(field: u32, len: usize, buffer: &mut impl BufMut) {
    encode_key(field, WireType::LengthDelimited, buffer);
    encode_varint(len as u64, buffer);
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use detcd_api::etcdserverpb::RangeStreamResponse;
    use detcd_convert::messages;
    use detcd_machine::KeyValue;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn replies_are_encoded_as_the_generated_messages(
            lens in vec(prop_oneof![0..200usize, 20_000..2 * PART_BYTES], 0..12),
            revision: Option<i64>, more: bool, count: i64, lease: i64,
        ) {
            let kv = |len: &usize| {
                let kv = KeyValue::copy_of(b"key", &vec![7; *len]);
                Arc::new(KeyValue { version: *len as i64, lease, ..kv })
            };
            let kvs: Vec<_> = lens.iter().map(kv).collect();
            let header = revision.map(|revision| ResponseHeader { revision, ..Default::default() });
            let messages = kvs.iter().map(|kv| messages::key_value(kv)).collect();
            let expected = RangeResponse { header, kvs: messages, more, count };
            let answer = RangeAnswer { revision: 0, kvs: KeyValues::Shared(kvs), more, count };
            let range = || ChargedRange { answer: answer.clone(), deferred: None, charge: Charge::default() };

            let (mut reply, mut joined) = (RangeReply::new(header, range()), Vec::new());
            while joined.len() < reply.size() {
                let mut part = Vec::with_capacity(PART_BYTES.min(reply.size() - joined.len()));
                reply.append_part(&mut part);
                prop_assert!((1..3 * PART_BYTES).contains(&part.len()));
                joined.extend(part);
            }
            prop_assert!(joined == expected.encode_to_vec());

            prop_assert!(RangeReply::new(header, range()).decoded() == expected);

            let streamed = StreamReply(RangeReply::new(header, range()));
            let expected = RangeStreamResponse { range_response: Some(expected) };
            prop_assert_eq!(streamed.encoded_len(), expected.encoded_len());
            prop_assert!(streamed.encode_to_vec() == expected.encode_to_vec());
        }
    }
}
