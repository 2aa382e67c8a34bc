//! Encodes the response to a transaction or a deletion, and inserts the lists that were read separately.

use std::collections::VecDeque;
use std::task::{Context, Poll};

use detcd_api::etcdserverpb::response_op::Response;
use detcd_budget::Charge;
use detcd_state::ChargedRange;
use detcd_transport::Reply;
use prost::Message;
use tonic::Status;

use super::range_reply::{PART_BYTES, PREV_KV, PREV_KVS, RangeReply, begin_field, field_len};

/// The number of the field `responses` in `TxnResponse`.
const RESPONSES: u32 = 3;

pub(super) struct TxnReply {
    /// The response to a small request, which needs no pieces.
    whole: Option<Response>,
    pieces: VecDeque<Piece>,
    size: usize,
    part_size: usize,
    _rows: Charge,
}

enum Piece {
    /// Fields of the message that is being encoded.
    Fields(Response),
    /// The beginning of an operation's response: its field in `ResponseOp`, and its size.
    Operation(u32, usize),
    /// The last fields of an operation's response, and their unsent bytes.
    List(Box<RangeReply>, usize),
}

impl TxnReply {
    /// `rows` may be empty after a write, whose charge has ended with its turn.
    pub(super) fn new(response: Response, mut rows: Charge) -> Self {
        let (_, size) = field_and_size(&response);
        rows.set(rows.bytes().max(size));
        Self {
            whole: Some(response),
            pieces: VecDeque::new(),
            size,
            part_size: usize::MAX,
            _rows: rows,
        }
    }

    /// `lists` has an element for each read, put and deletion in `response`.
    pub(super) fn with_lists(
        response: Response,
        mut lists: impl Iterator<Item = Option<ChargedRange>>,
        rows: Charge,
    ) -> Self {
        let mut pieces = VecDeque::new();
        let size = add_pieces(response, &mut lists, &mut pieces);
        // A deferred list may split even a small response. The transport expects several parts only if the prefix and
        // the message exceed `part_size`.
        let is_deferred = |it: &Piece| matches!(it, Piece::List(list, _) if list.is_deferred());
        let part_size = if pieces.iter().any(is_deferred) { size } else { usize::MAX };
        Self { whole: None, pieces, size, part_size: part_size.min(PART_BYTES), _rows: rows }
    }

    /// The response for a caller inside the member, whose lists are never deferred.
    pub(super) fn decoded<M: Message + Default>(mut self) -> M {
        let mut bytes = Vec::with_capacity(self.size);
        while bytes.len() < self.size {
            self.append_part(&mut bytes);
        }
        M::decode(&bytes[..]).expect("this member has encoded the response")
    }
}

/// Returns the size of the added pieces.
fn add_pieces(
    mut response: Response,
    lists: &mut impl Iterator<Item = Option<ChargedRange>>,
    pieces: &mut VecDeque<Piece>,
) -> usize {
    let (mut operations, mut next_list) = (Vec::new(), || lists.next().flatten());
    let list = match &mut response {
        Response::ResponseRange(range) => {
            next_list().map(|list| RangeReply::new(std::mem::take(range).header, list))
        }
        Response::ResponsePut(_) => next_list().map(|it| RangeReply::previous(PREV_KV, it)),
        Response::ResponseDeleteRange(_) => {
            next_list().map(|it| RangeReply::previous(PREV_KVS, it))
        }
        Response::ResponseTxn(txn) => {
            operations = std::mem::take(&mut txn.responses);
            None
        }
    };
    let (mut size, listed) = (field_and_size(&response).1, list.as_ref().map_or(0, Reply::size));
    pieces.push_back(Piece::Fields(response));
    pieces.extend(list.map(|list| Piece::List(Box::new(list), listed)));
    for response in operations.into_iter().filter_map(|operation| operation.response) {
        let (position, (field, _)) = (pieces.len(), field_and_size(&response));
        pieces.push_back(Piece::Operation(field, 0));
        let own = add_pieces(response, lists, pieces);
        pieces[position] = Piece::Operation(field, own);
        size += field_len(RESPONSES, field_len(field, own));
    }
    size + listed
}

impl Reply for TxnReply {
    fn size(&self) -> usize {
        self.size
    }

    fn part_size(&self) -> usize {
        self.part_size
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
        let start = buffer.len();
        while buffer.len() - start < PART_BYTES
            && let Some(piece) = self.pieces.pop_front()
        {
            match piece {
                Piece::Fields(response) => encode(&response, buffer),
                Piece::Operation(field, size) => {
                    begin_field(RESPONSES, field_len(field, size), buffer);
                    begin_field(field, size, buffer);
                }
                Piece::List(mut fields, unsent) => {
                    let end = buffer.len() + unsent;
                    fields.append_part(buffer);
                    if buffer.len() < end {
                        return self.pieces.push_front(Piece::List(fields, end - buffer.len()));
                    }
                }
            }
        }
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
    use std::sync::Arc;

    use detcd_api::etcdserverpb::{
        DeleteRangeResponse, PutResponse, RangeResponse, ResponseHeader, ResponseOp, TxnResponse,
    };
    use detcd_api::mvccpb::KeyValue;
    use detcd_convert::messages::key_value_from;
    use detcd_state::{KeyValues, RangeAnswer};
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
            let operations = vec(inner.prop_map(|it| ResponseOp { response: Some(it) }), 0..4);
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

    /// Moves the key-values of `txn` to `lists`.
    fn take_lists(txn: &mut TxnResponse, lists: &mut Vec<Option<ChargedRange>>) {
        for response in txn.responses.iter_mut().filter_map(|it| it.response.as_mut()) {
            let (kvs, more, count) = match response {
                Response::ResponseRange(it) => (std::mem::take(&mut it.kvs), it.more, it.count),
                Response::ResponsePut(it) => (Vec::from_iter(it.prev_kv.take()), false, 1),
                Response::ResponseDeleteRange(it) => (std::mem::take(&mut it.prev_kvs), false, 1),
                Response::ResponseTxn(nested) => {
                    take_lists(nested, lists);
                    continue;
                }
            };
            let kvs = Vec::from_iter(kvs.into_iter().map(|kv| Arc::new(key_value_from(kv))));
            let is_listed = !kvs.is_empty() || more;
            let answer = RangeAnswer { revision: 0, kvs: KeyValues::Shared(kvs), more, count };
            let list = ChargedRange { answer, deferred: None, charge: Charge::default() };
            lists.push(is_listed.then_some(list));
        }
    }

    proptest! {
        #[test]
        fn the_parts_are_small_and_form_the_generated_message(txn in transactions(PART_BYTES)) {
            let (mut bare, mut lists) = (txn.clone(), Vec::new());
            take_lists(&mut bare, &mut lists);
            let mut reply =
                TxnReply::with_lists(Response::ResponseTxn(bare), lists.into_iter(), Charge::default());
            let mut joined = Vec::new();
            while joined.len() < reply.size() {
                let mut part = Vec::with_capacity(PART_BYTES);
                reply.append_part(&mut part);
                prop_assert!((1..3 * PART_BYTES).contains(&part.len()));
                joined.extend(part);
            }
            prop_assert!(joined == txn.encode_to_vec());
        }
    }
}
