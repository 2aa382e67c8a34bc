//! Converts requests for keys from their wire types to those of the reference model.

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::compare::{
    CompareResult as Relation, CompareTarget as Field, TargetUnion,
};
use detcd_api::etcdserverpb::range_request::{SortOrder as Order, SortTarget as Target};
use detcd_api::etcdserverpb::{self as rpc, request_op};
use jepsen_like::history::{
    Blob, Compare, CompareResult, CompareTarget, DeleteRangeRequest, PutRequest, RangeRequest,
    RequestOp, SortOrder, SortTarget, TxnRequest,
};

/// Whether all comparisons have a known target and relation. etcd does not document the result of the others.
pub(super) fn is_defined(txn: &rpc::TxnRequest) -> bool {
    let is_known = |it: &rpc::Compare| {
        Field::try_from(it.target).is_ok() && Relation::try_from(it.result).is_ok()
    };
    txn.compare.iter().all(is_known)
        && txn.success.iter().chain(&txn.failure).all(|op| match &op.request {
            Some(request_op::Request::RequestTxn(inner)) => is_defined(inner),
            _ => true,
        })
}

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
    RangeRequest {
        key: blob(&request.key),
        range_end: blob(&request.range_end),
        limit: request.limit,
        revision: request.revision,
        sort_order: match request.sort_order() {
            Order::None => SortOrder::None,
            Order::Ascend => SortOrder::Ascend,
            Order::Descend => SortOrder::Descend,
        },
        sort_target: match request.sort_target() {
            Target::Key => SortTarget::Key,
            Target::Version => SortTarget::Version,
            Target::Create => SortTarget::Create,
            Target::Mod => SortTarget::Mod,
            Target::Value => SortTarget::Value,
        },
        serializable: request.serializable,
        keys_only: request.keys_only,
        count_only: request.count_only,
        min_mod_revision: request.min_mod_revision,
        max_mod_revision: request.max_mod_revision,
        min_create_revision: request.min_create_revision,
        max_create_revision: request.max_create_revision,
    }
}

pub(super) fn put(request: &rpc::PutRequest) -> PutRequest {
    let rpc::PutRequest { ref key, ref value, lease, prev_kv, ignore_value, ignore_lease } =
        *request;
    PutRequest { key: blob(key), value: blob(value), lease, prev_kv, ignore_value, ignore_lease }
}

pub(super) fn delete_range(request: &rpc::DeleteRangeRequest) -> DeleteRangeRequest {
    let rpc::DeleteRangeRequest { key, range_end, prev_kv } = request;
    DeleteRangeRequest { key: blob(key), range_end: blob(range_end), prev_kv: *prev_kv }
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

/// A value for another field than the compared one counts as zero.
fn compare(compare: &rpc::Compare) -> Compare {
    let target = match (compare.target(), &compare.target_union) {
        (Field::Version, Some(TargetUnion::Version(it))) => CompareTarget::Version(*it),
        (Field::Create, Some(TargetUnion::CreateRevision(it))) => CompareTarget::Create(*it),
        (Field::Mod, Some(TargetUnion::ModRevision(it))) => CompareTarget::Mod(*it),
        (Field::Value, Some(TargetUnion::Value(it))) => CompareTarget::Value(blob(it)),
        (Field::Lease, Some(TargetUnion::Lease(it))) => CompareTarget::Lease(*it),
        (Field::Version, _) => CompareTarget::Version(0),
        (Field::Create, _) => CompareTarget::Create(0),
        (Field::Mod, _) => CompareTarget::Mod(0),
        (Field::Value, _) => CompareTarget::Value(Blob::default()),
        (Field::Lease, _) => CompareTarget::Lease(0),
    };
    let result = match compare.result() {
        Relation::Equal => CompareResult::Equal,
        Relation::Greater => CompareResult::Greater,
        Relation::Less => CompareResult::Less,
        Relation::NotEqual => CompareResult::NotEqual,
    };
    Compare { key: blob(&compare.key), range_end: blob(&compare.range_end), result, target }
}
