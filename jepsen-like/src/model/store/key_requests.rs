//! Converts requests for keys to the types of the reference model, and finds the errors that those types cannot express.

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::range_request::{SortOrder as Order, SortTarget as Target};
use detcd_api::etcdserverpb::{self as rpc, request_op};

use crate::history::{Blob, RangeRequest, RequestOp, TxnRequest};
use crate::workload::requests::{self, compare, delete_range, put};

pub(super) fn blob(bytes: &Bytes) -> Blob {
    Blob::from(&bytes[..])
}

/// Adds to `flaws` the errors for the parts that the model's types cannot hold.
pub(super) fn range(request: &rpc::RangeRequest, flaws: &mut Vec<Error>) -> RangeRequest {
    if Order::try_from(request.sort_order).is_err()
        || Target::try_from(request.sort_target).is_err()
    {
        flaws.push(Error::InvalidSortOption);
    }
    requests::range(request)
}

pub(super) fn txn(request: &rpc::TxnRequest, flaws: &mut Vec<Error>) -> TxnRequest {
    let mut branch =
        |ops: &[rpc::RequestOp]| ops.iter().filter_map(|op| operation(op, flaws)).collect();
    TxnRequest {
        compare: request.compare.iter().map(compare).collect(),
        success: branch(&request.success),
        failure: branch(&request.failure),
    }
}

fn operation(op: &rpc::RequestOp, flaws: &mut Vec<Error>) -> Option<RequestOp> {
    use request_op::Request;
    flaws.extend(op.request.is_none().then_some(Error::KeyNotFound));
    Some(match op.request.as_ref()? {
        Request::RequestRange(request) => RequestOp::Range(range(request, flaws)),
        Request::RequestPut(request) => RequestOp::Put(put(request)),
        Request::RequestDeleteRange(request) => RequestOp::DeleteRange(delete_range(request)),
        Request::RequestTxn(request) => RequestOp::Txn(txn(request, flaws)),
    })
}
