use detcd_api::etcdserverpb::compare::TargetUnion;
use detcd_api::etcdserverpb::request_op::Request as Op;
use detcd_api::etcdserverpb::{Compare, PutRequest, RequestOp, TxnRequest};

use super::draw::Draw;
use super::kv;

const DEPTH_MAX: usize = 3;

/// The writes that a transaction may contain.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Writes {
    /// No writes. Read-only transactions take a separate code path in the server.
    ReadOnly,
    /// Puts, possibly with `ignore_value` or `ignore_lease`. No deletions, because mixing them with these flags in one
    /// transaction can crash etcd.
    Keep,
    Delete,
}

/// Generates a transaction. One in 100 has about the maximum number of operations.
pub(super) fn txn(draw: &mut Draw) -> TxnRequest {
    let writes = draw.one(&[Writes::ReadOnly, Writes::Keep, Writes::Delete, Writes::Delete]);
    if draw.chance(1) { large(draw) } else { nested(draw, DEPTH_MAX, writes) }
}

pub(super) fn writing(draw: &mut Draw) -> TxnRequest {
    let writes = draw.one(&[Writes::Keep, Writes::Delete]);
    nested(draw, DEPTH_MAX, writes)
}

fn nested(draw: &mut Draw, depth: usize, writes: Writes) -> TxnRequest {
    let lengths = [0, 0, 1, 1, 1, 2, 3, 5];
    let [compares, successes, failures] = [(); 3].map(|()| draw.one(&lengths));
    let ops = |draw: &mut Draw, count| (0..count).map(|_| op(draw, depth, writes)).collect();
    TxnRequest {
        success: ops(draw, successes),
        failure: ops(draw, failures),
        compare: (0..compares).map(|_| compare(draw)).collect(),
    }
}

fn op(draw: &mut Draw, depth: usize, writes: Writes) -> RequestOp {
    let request = match (draw.below(100), writes) {
        (0, _) => None,
        (1..12, _) if depth > 0 => Some(Op::RequestTxn(nested(draw, depth - 1, writes))),
        (_, Writes::ReadOnly) => Some(Op::RequestRange(kv::range(draw))),
        (12..40, _) => Some(Op::RequestRange(kv::range(draw))),
        (40..70, Writes::Delete) => Some(Op::RequestDeleteRange(kv::delete_range(draw))),
        _ => Some(Op::RequestPut(put(draw, writes))),
    };
    RequestOp { request }
}

fn put(draw: &mut Draw, writes: Writes) -> PutRequest {
    let request = kv::put(draw);
    match writes {
        Writes::Keep => request,
        Writes::ReadOnly | Writes::Delete => {
            PutRequest { ignore_value: false, ignore_lease: false, ..request }
        }
    }
}

fn compare(draw: &mut Draw) -> Compare {
    let key = draw.key();
    let range_end = if draw.chance(25) { draw.range_end(&key) } else { bytes::Bytes::new() };
    let mut target = draw.one(&[0, 1, 2, 3, 4]);
    // In about one comparison in ten, the type of the compared value is drawn independently of `target`, to test
    // mismatches.
    let union = if draw.chance(90) { target } else { draw.one(&[0, 1, 2, 3, 4, 5]) };
    let target_union = match union {
        0 => Some(TargetUnion::Version(draw.one(&[0, 1, 1, 2, 3, -1, i64::MAX]))),
        1 => Some(TargetUnion::CreateRevision(draw.revision())),
        2 => Some(TargetUnion::ModRevision(draw.revision())),
        3 => Some(TargetUnion::Value(draw.value())),
        4 => Some(TargetUnion::Lease(draw.lease())),
        _ => None,
    };
    if draw.chance(3) {
        target = draw.one(&[5, -1, 64, i32::MAX, i32::MIN]);
    }
    let result = if draw.chance(97) {
        draw.one(&[0, 1, 2, 3])
    } else {
        draw.one(&[4, -1, i32::MAX, i32::MIN])
    };
    Compare { result, target, key, target_union, range_end }
}

/// Generates a transaction just below, at or above etcd's default limit of 128 operations.
fn large(draw: &mut Draw) -> TxnRequest {
    let count = draw.one(&[127, 128, 129]);
    let read = || RequestOp { request: Some(Op::RequestRange(Default::default())) };
    let mut request = TxnRequest::default();
    match draw.below(4) {
        0 => request.compare = (0..count).map(|_| compare(draw)).collect(),
        1 => request.success = (0..count).map(|_| op(draw, 0, Writes::ReadOnly)).collect(),
        2 => request.failure = (0..count).map(|_| op(draw, 0, Writes::ReadOnly)).collect(),
        _ => {
            let inner = TxnRequest { success: vec![read(); count], ..Default::default() };
            request.success = vec![inner.into()];
        }
    }
    request
}
