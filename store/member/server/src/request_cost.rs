//! Estimates how many bytes a request adds to the database, as etcd does for its quota.

use detcd_api::etcdserverpb::request_op::Request as Op;
use detcd_api::etcdserverpb::{PutRequest, RequestOp, TxnRequest};

/// etcd's estimate for the metadata of one key.
pub(crate) const PUT_OVERHEAD_BYTES: u64 = 256;

pub(crate) fn put(request: &PutRequest) -> u64 {
    PUT_OVERHEAD_BYTES + (request.key.len() + request.value.len()) as u64
}

/// Estimates a transaction by its larger branch, because only one branch runs.
pub(crate) fn txn(request: &TxnRequest) -> u64 {
    let branch = |ops: &[RequestOp]| ops.iter().map(operation).sum::<u64>();
    branch(&request.success).max(branch(&request.failure))
}

fn operation(op: &RequestOp) -> u64 {
    match &op.request {
        Some(Op::RequestPut(request)) => put(request),
        Some(Op::RequestTxn(request)) => txn(request),
        Some(Op::RequestRange(_) | Op::RequestDeleteRange(_)) | None => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn op(value: &'static [u8]) -> RequestOp {
        PutRequest::new("k", value).into()
    }

    #[test]
    fn a_transaction_is_estimated_by_its_larger_branch() {
        let inner = TxnRequest { failure: vec![op(b"abc")], ..Default::default() };
        let nested = inner.into();
        let request = TxnRequest {
            success: vec![op(b""), nested],
            failure: vec![op(b"abcdef")],
            ..Default::default()
        };
        assert_eq!(txn(&request), 257 + 260);
        assert_eq!(txn(&TxnRequest::default()), 0);
    }
}
