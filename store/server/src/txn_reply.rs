//! Encodes the response to a transaction or a deletion in parts, so that its values are in memory only once.

use std::collections::VecDeque;
use std::task::{Context, Poll};

use detcd_api::etcdserverpb::response_op::Response;
use detcd_api::etcdserverpb::{DeleteRangeResponse, RangeResponse, ResponseOp, TxnResponse};
use detcd_api::mvccpb::KeyValue;
use detcd_budget::Charge;
use detcd_transport::Reply;
use prost::Message;
use tonic::Status;

use super::range_reply::{KVS, PART_BYTES, PREV_KVS, RangeReply, begin_field, field_len};

/// The number of the field `responses` in `TxnResponse`.
const RESPONSES: u32 = 3;

/// The last fields of the response to a deletion, or to the operation at `position` of a transaction.
pub(super) struct List {
    pub(super) position: usize,
    pub(super) fields: RangeReply,
}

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
    /// The number and the size of a field whose content follows.
    Begin(u32, usize),
    /// The fields of a [`List`], and their unsent bytes.
    List(Box<RangeReply>, usize),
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

    pub(super) fn with_list(mut response: Response, mut rows: Charge, list: List) -> Self {
        let (mut size, listed) = (field_and_size(&response).1, list.fields.size());
        rows.set(rows.bytes().max(size));
        let fields = (listed > 0).then(|| Piece::List(Box::new(list.fields), listed));
        let mut pieces = VecDeque::new();
        if let Response::ResponseTxn(TxnResponse { responses, .. }) = &mut response {
            let mut later = responses.split_off(list.position).into_iter();
            let own = later.next().and_then(|it| it.response).expect("the list has an operation");
            let (field, bare) = field_and_size(&own);
            let whole = field_len(field, bare + listed);
            size += field_len(RESPONSES, whole) - field_len(RESPONSES, field_len(field, bare));
            pieces.extend([Piece::Begin(RESPONSES, whole), Piece::Begin(field, bare + listed)]);
            pieces.push_back(Piece::Fields(own));
            pieces.extend(fields.into_iter().chain([Piece::Operations(later)]));
        } else {
            size += listed;
            pieces.extend(fields);
        }
        let unsent_bytes = size + rows.bytes();
        let mut reply = Self { whole: None, pieces, size, unsent_bytes, rows };
        reply.split(response);
        reply
    }

    /// The response for a caller inside the member.
    pub(super) fn decoded<M: Message + Default>(mut self) -> M {
        let mut bytes = Vec::with_capacity(self.size);
        while bytes.len() < self.size {
            self.append_part(&mut bytes);
        }
        M::decode(&bytes[..]).expect("this member has encoded the response")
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
        if self.whole.is_some() { usize::MAX } else { PART_BYTES }
    }

    fn poll_part(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Status>> {
        let polled = self.pieces.iter_mut().find_map(|piece| match piece {
            Piece::List(fields, _) => Some(fields.poll_part(context)),
            _ => None,
        });
        polled.unwrap_or(Poll::Ready(Ok(())))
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
                Piece::Begin(field, size) => begin_field(field, size, buffer),
                Piece::List(mut fields, unsent) => {
                    let end = buffer.len() + unsent;
                    fields.append_part(buffer);
                    if buffer.len() < end {
                        self.pieces.push_front(Piece::List(fields, end - buffer.len()));
                        break;
                    }
                }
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
