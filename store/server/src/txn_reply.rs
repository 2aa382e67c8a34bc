//! Encodes the response to a transaction or a deletion in parts, so that its values are in memory only once.

use std::collections::VecDeque;

use detcd_api::etcdserverpb::response_op::Response;
use detcd_api::etcdserverpb::{DeleteRangeResponse, RangeResponse, ResponseOp, TxnResponse};
use detcd_api::mvccpb::KeyValue;
use detcd_budget::Charge;
use detcd_transport::Reply;
use prost::Message;

use super::range_reply::{KVS, PART_BYTES, begin_field};

/// The numbers of the lists in `DeleteRangeResponse` and `TxnResponse`.
const PREV_KVS: u32 = 3;
const RESPONSES: u32 = 3;

pub(super) struct TxnReply {
    /// A small response, which needs no pieces.
    whole: Option<Response>,
    pieces: VecDeque<Piece>,
    size: usize,
    rows: Charge,
    /// The rows need at most this much memory. They need less if several operations return the same ones.
    unsent_bytes: usize,
}

enum Piece {
    /// Fields of the message that is being encoded.
    Fields(Response),
    /// The elements of the list with this number.
    KeyValues(u32, std::vec::IntoIter<KeyValue>),
    Operations(std::vec::IntoIter<ResponseOp>),
}

impl TxnReply {
    /// `rows` is empty after a write, whose charge has ended with its turn.
    pub(super) fn new(response: Response, mut rows: Charge) -> Self {
        let (_, size) = field_and_size(&response);
        if size < PART_BYTES {
            return Self {
                whole: Some(response),
                pieces: VecDeque::new(),
                size,
                unsent_bytes: 0,
                rows,
            };
        }
        if rows.bytes() == 0 {
            rows.set(size);
        }
        let mut reply = Self {
            whole: None,
            pieces: VecDeque::new(),
            size,
            unsent_bytes: size.max(rows.bytes()),
            rows,
        };
        reply.split(response);
        reply
    }

    /// Puts the pieces of `response` before all others.
    fn split(&mut self, mut response: Response) {
        let list = match &mut response {
            Response::ResponseRange(range) => {
                let RangeResponse { header, kvs, more, count } = std::mem::take(range);
                range.header = header;
                let tail = RangeResponse { more, count, ..RangeResponse::default() };
                self.pieces.push_front(Piece::Fields(Response::ResponseRange(tail)));
                Some(Piece::KeyValues(KVS, kvs.into_iter()))
            }
            Response::ResponsePut(_) => None,
            Response::ResponseDeleteRange(DeleteRangeResponse { prev_kvs, .. }) => {
                Some(Piece::KeyValues(PREV_KVS, std::mem::take(prev_kvs).into_iter()))
            }
            Response::ResponseTxn(TxnResponse { responses, .. }) => {
                Some(Piece::Operations(std::mem::take(responses).into_iter()))
            }
        };
        for piece in list.into_iter().chain([Piece::Fields(response)]) {
            self.pieces.push_front(piece);
        }
    }
}

impl Reply for TxnReply {
    fn size(&self) -> usize {
        self.size
    }

    fn part_size(&self) -> usize {
        if self.size < PART_BYTES { usize::MAX } else { PART_BYTES }
    }

    fn append_part(&mut self, buffer: &mut Vec<u8>) {
        if let Some(response) = self.whole.take() {
            return encode(&response, buffer);
        }
        // Half of the buffer is left for the last element.
        let start = buffer.len();
        while buffer.len() - start < PART_BYTES / 2
            && let Some(piece) = self.pieces.pop_front()
        {
            match piece {
                Piece::Fields(response) => encode(&response, buffer),
                Piece::KeyValues(field, mut list) => {
                    let Some(kv) = list.next() else { continue };
                    self.pieces.push_front(Piece::KeyValues(field, list));
                    prost::encoding::message::encode(field, &kv, buffer);
                }
                Piece::Operations(mut list) => {
                    let Some(operation) = list.next() else { continue };
                    self.pieces.push_front(Piece::Operations(list));
                    begin_field(RESPONSES, operation.encoded_len(), buffer);
                    if let Some(response) = operation.response {
                        let (field, size) = field_and_size(&response);
                        begin_field(field, size, buffer);
                        self.split(response);
                    }
                }
            }
        }
        self.unsent_bytes -= buffer.len() - start;
        self.rows.set(self.rows.bytes().min(self.unsent_bytes));
    }
}

/// The number of the response's field in `ResponseOp`, and its encoded size.
fn field_and_size(response: &Response) -> (u32, usize) {
    match response {
        Response::ResponseRange(it) => (1, it.encoded_len()),
        Response::ResponsePut(it) => (2, it.encoded_len()),
        Response::ResponseDeleteRange(it) => (3, it.encoded_len()),
        Response::ResponseTxn(it) => (4, it.encoded_len()),
    }
}

fn encode(response: &Response, buffer: &mut Vec<u8>) {
    match response {
        Response::ResponseRange(it) => it.encode_raw(buffer),
        Response::ResponsePut(it) => it.encode_raw(buffer),
        Response::ResponseDeleteRange(it) => it.encode_raw(buffer),
        Response::ResponseTxn(it) => it.encode_raw(buffer),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use detcd_api::etcdserverpb::{PutResponse, ResponseHeader};
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    pub(crate) fn transactions(value_bytes_max: usize) -> impl Strategy<Value = TxnResponse> {
        let kv = (0..value_bytes_max)
            .prop_map(|bytes| KeyValue { value: vec![7; bytes].into(), ..KeyValue::default() });
        let plain = (vec(kv, 0..4), 0..3i64, 0..3u8).prop_map(|(mut kvs, count, kind)| {
            let header =
                (count > 0).then(|| ResponseHeader { revision: count - 1, ..Default::default() });
            match kind {
                0 => {
                    Response::ResponseRange(RangeResponse { header, kvs, more: count == 1, count })
                }
                1 => Response::ResponsePut(PutResponse { header, prev_kv: kvs.pop() }),
                _ => Response::ResponseDeleteRange(DeleteRangeResponse {
                    header,
                    deleted: count,
                    prev_kvs: kvs,
                }),
            }
        });
        let txn = |inner: BoxedStrategy<Response>| {
            let operations = vec(
                proptest::option::weighted(0.9, inner).prop_map(|response| ResponseOp { response }),
                0..4,
            );
            (operations, any::<bool>()).prop_map(|(responses, succeeded)| TxnResponse {
                header: None,
                succeeded,
                responses,
            })
        };
        txn(plain
            .prop_recursive(2, 8, 3, move |inner| txn(inner).prop_map(Response::ResponseTxn))
            .boxed())
    }

    proptest! {
        #[test]
        fn the_parts_are_small_and_form_the_generated_message(txn in transactions(PART_BYTES)) {
            let mut reply = TxnReply::new(Response::ResponseTxn(txn.clone()), Charge::default());
            let mut joined = Vec::new();
            while joined.len() < reply.size() {
                let before = joined.len();
                reply.append_part(&mut joined);
                prop_assert!((1..2 * PART_BYTES).contains(&(joined.len() - before)));
            }
            prop_assert!(joined == txn.encode_to_vec());
        }
    }
}
