//! Converts outcomes to responses.

use std::sync::Arc;

use detcd_api::etcdserverpb as rpc;
use detcd_api::etcdserverpb::response_op::Response as Op;
use detcd_api::mvccpb;
use detcd_machine::{DeleteRangeOutcome, KeyValue, Outcome, PutOutcome, RangeOutcome, TxnOutcome};

use crate::messages;

fn key_values(kvs: &[Arc<KeyValue>]) -> Vec<mvccpb::KeyValue> {
    kvs.iter().map(|kv| messages::key_value(kv)).collect()
}

fn range_response(
    outcome: &RangeOutcome,
    header: Option<rpc::ResponseHeader>,
) -> rpc::RangeResponse {
    rpc::RangeResponse {
        header,
        kvs: key_values(&outcome.kvs),
        more: outcome.more,
        count: outcome.count,
    }
}

pub fn put_response(outcome: &PutOutcome, header: Option<rpc::ResponseHeader>) -> rpc::PutResponse {
    rpc::PutResponse { header, prev_kv: outcome.prev_kv.as_deref().map(messages::key_value) }
}

pub fn delete_range_response(
    outcome: &DeleteRangeOutcome,
    header: Option<rpc::ResponseHeader>,
) -> rpc::DeleteRangeResponse {
    rpc::DeleteRangeResponse {
        header,
        deleted: outcome.deleted,
        prev_kvs: key_values(&outcome.prev_kvs),
    }
}

/// The header of each operation's response has only `revision` set, and a nested transaction's header is empty. If
/// `header` is `None`, all inner headers are `None` too.
///
/// Operations before the first write report the old revision. The first write and all later operations report the new
/// one.
pub fn txn_response(outcome: &TxnOutcome, header: Option<rpc::ResponseHeader>) -> rpc::TxnResponse {
    let changes = outcome.responses.iter().any(is_change);
    let revision = header.as_ref().map(|header| header.revision - i64::from(changes));
    let mut inside = Inside { revision, changed: false };
    rpc::TxnResponse {
        header,
        succeeded: outcome.succeeded,
        responses: inside.response_ops(&outcome.responses),
    }
}

fn is_change(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Put(_) => true,
        Outcome::DeleteRange(outcome) => outcome.deleted > 0,
        Outcome::Txn(outcome) => outcome.responses.iter().any(is_change),
        Outcome::Range(_)
        | Outcome::Compact
        | Outcome::SetMember
        | Outcome::Auth(_)
        | Outcome::Alarm(_)
        | Outcome::Lease(_)
        | Outcome::Cluster => false,
    }
}

/// Converts the responses inside a transaction, in their order.
struct Inside {
    /// The revision before the transaction; `None` if the responses have no headers.
    revision: Option<i64>,
    /// Whether an operation has changed something so far.
    changed: bool,
}

impl Inside {
    fn response_ops(&mut self, outcomes: &[Outcome]) -> Vec<rpc::ResponseOp> {
        outcomes.iter().filter_map(|outcome| self.response_op(outcome)).collect()
    }

    fn response_op(&mut self, outcome: &Outcome) -> Option<rpc::ResponseOp> {
        let response = match outcome {
            Outcome::Range(range) => Op::ResponseRange(range_response(range, self.header(outcome))),
            Outcome::Put(put) => Op::ResponsePut(put_response(put, self.header(outcome))),
            Outcome::DeleteRange(delete) => {
                Op::ResponseDeleteRange(delete_range_response(delete, self.header(outcome)))
            }
            Outcome::Txn(txn) => Op::ResponseTxn(rpc::TxnResponse {
                header: self.revision.map(|_| rpc::ResponseHeader::default()),
                succeeded: txn.succeeded,
                responses: self.response_ops(&txn.responses),
            }),
            Outcome::Compact
            | Outcome::SetMember
            | Outcome::Auth(_)
            | Outcome::Alarm(_)
            | Outcome::Lease(_)
            | Outcome::Cluster => {
                return None;
            }
        };
        Some(rpc::ResponseOp { response: Some(response) })
    }

    fn header(&mut self, outcome: &Outcome) -> Option<rpc::ResponseHeader> {
        self.changed |= is_change(outcome);
        let revision = self.revision? + i64::from(self.changed);
        Some(rpc::ResponseHeader { revision, ..Default::default() })
    }
}

pub fn compact_response(header: Option<rpc::ResponseHeader>) -> rpc::CompactionResponse {
    rpc::CompactionResponse { header }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(revision: i64) -> Option<rpc::ResponseHeader> {
        Some(rpc::ResponseHeader { revision, ..Default::default() })
    }

    #[test]
    fn inner_headers_contain_only_the_revision_after_their_operation() {
        let nested =
            TxnOutcome { succeeded: false, responses: vec![Outcome::Put(PutOutcome::default())] };
        let range = || Outcome::Range(RangeOutcome::default());
        let nothing = Outcome::DeleteRange(DeleteRangeOutcome::default());
        let outcome = TxnOutcome {
            succeeded: true,
            responses: vec![range(), nothing, Outcome::Txn(nested), range()],
        };
        let whole = rpc::ResponseHeader { cluster_id: 1, member_id: 2, revision: 3, raft_term: 4 };
        let response = txn_response(&outcome, Some(whole));
        assert_eq!(response.header, Some(whole));
        let ops: Vec<_> = response.responses.into_iter().filter_map(|op| op.response).collect();
        let [
            Op::ResponseRange(before),
            Op::ResponseDeleteRange(nothing),
            Op::ResponseTxn(nested),
            Op::ResponseRange(after),
        ] = ops.as_slice()
        else {
            panic!("{ops:?}")
        };
        let Some(Op::ResponsePut(put)) = &nested.responses[0].response else {
            panic!("{nested:?}")
        };
        assert_eq!([before.header, nothing.header], [header(2); 2]);
        assert_eq!(nested.header, Some(rpc::ResponseHeader::default()));
        assert_eq!([put.header, after.header], [header(3); 2]);
    }

    #[test]
    fn inner_headers_have_the_outer_revision_if_nothing_changes() {
        let outcome = TxnOutcome {
            succeeded: true,
            responses: vec![Outcome::DeleteRange(DeleteRangeOutcome::default())],
        };
        let response = txn_response(&outcome, header(3));
        let Some(Op::ResponseDeleteRange(nothing)) = &response.responses[0].response else {
            panic!("{response:?}")
        };
        assert_eq!(nothing.header, header(3));
    }
}
