//! Converts key-value requests from their wire types to the types of a history.

use detcd_api::etcdserverpb as rpc;

use crate::history::{
    Blob, CompactRequest, Compare, CompareResult, CompareTarget, DeleteRangeRequest, PutRequest,
    RangeRequest, RequestOp, SortOrder, SortTarget, TxnRequest,
};

pub fn range(request: &rpc::RangeRequest) -> RangeRequest {
    use rpc::range_request::{SortOrder as Order, SortTarget as Target};
    RangeRequest {
        key: request.key[..].into(),
        range_end: request.range_end[..].into(),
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

pub fn put(request: &rpc::PutRequest) -> PutRequest {
    PutRequest {
        key: request.key[..].into(),
        value: request.value[..].into(),
        lease: request.lease,
        prev_kv: request.prev_kv,
        ignore_value: request.ignore_value,
        ignore_lease: request.ignore_lease,
    }
}

pub fn delete_range(request: &rpc::DeleteRangeRequest) -> DeleteRangeRequest {
    DeleteRangeRequest {
        key: request.key[..].into(),
        range_end: request.range_end[..].into(),
        prev_kv: request.prev_kv,
    }
}

pub fn compact(request: &rpc::CompactionRequest) -> CompactRequest {
    CompactRequest { revision: request.revision, physical: request.physical }
}

/// `None` if the transaction has an empty operation. Members refuse such a transaction.
pub fn txn(request: &rpc::TxnRequest) -> Option<TxnRequest> {
    Some(TxnRequest {
        compare: request.compare.iter().map(compare).collect(),
        success: request.success.iter().map(request_op).collect::<Option<_>>()?,
        failure: request.failure.iter().map(request_op).collect::<Option<_>>()?,
    })
}

fn request_op(op: &rpc::RequestOp) -> Option<RequestOp> {
    use rpc::request_op::Request;
    Some(match op.request.as_ref()? {
        Request::RequestRange(request) => RequestOp::Range(range(request)),
        Request::RequestPut(request) => RequestOp::Put(put(request)),
        Request::RequestDeleteRange(request) => RequestOp::DeleteRange(delete_range(request)),
        Request::RequestTxn(request) => RequestOp::Txn(txn(request)?),
    })
}

pub fn compare(compare: &rpc::Compare) -> Compare {
    use rpc::compare::{CompareResult as Relation, CompareTarget as Target, TargetUnion as Value};
    let result = match compare.result() {
        Relation::Equal => CompareResult::Equal,
        Relation::Greater => CompareResult::Greater,
        Relation::Less => CompareResult::Less,
        Relation::NotEqual => CompareResult::NotEqual,
    };
    // As in etcd, a missing value or a value for another target counts as zero.
    let target = match (compare.target(), &compare.target_union) {
        (Target::Version, Some(Value::Version(version))) => CompareTarget::Version(*version),
        (Target::Version, _) => CompareTarget::Version(0),
        (Target::Create, Some(Value::CreateRevision(at))) => CompareTarget::Create(*at),
        (Target::Create, _) => CompareTarget::Create(0),
        (Target::Mod, Some(Value::ModRevision(at))) => CompareTarget::Mod(*at),
        (Target::Mod, _) => CompareTarget::Mod(0),
        (Target::Value, Some(Value::Value(value))) => CompareTarget::Value(value[..].into()),
        (Target::Value, _) => CompareTarget::Value(Blob::default()),
        (Target::Lease, Some(Value::Lease(lease))) => CompareTarget::Lease(*lease),
        (Target::Lease, _) => CompareTarget::Lease(0),
    };
    // As in etcd, an unknown relation holds unless a value is missing, and an unknown target compares as equal.
    let (result, target) =
        match (Relation::try_from(compare.result), Target::try_from(compare.target)) {
            (Ok(_), Ok(_)) => (result, target),
            (Err(_), Ok(Target::Value)) => (CompareResult::Greater, CompareTarget::Version(0)),
            (Err(_) | Ok(Relation::Equal), _) => {
                (CompareResult::Less, CompareTarget::Version(i64::MAX))
            }
            (Ok(_), Err(_)) => (CompareResult::Greater, CompareTarget::Version(i64::MAX)),
        };
    Compare { key: compare.key[..].into(), range_end: compare.range_end[..].into(), result, target }
}
