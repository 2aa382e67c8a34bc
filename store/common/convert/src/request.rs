//! Converts gRPC requests to the state machine's types, and back again to store them in the log.

use bytes::Bytes;
use detcd_api::etcdserverpb as rpc;
use detcd_api::etcdserverpb::compare::{self, CompareTarget as Field, TargetUnion};
use detcd_api::etcdserverpb::range_request;
use detcd_api::etcdserverpb::request_op::Request as Op;
use detcd_machine::{
    Compact, Compare, CompareResult, CompareTarget, DeleteRange, Put, Range, SortOrder, SortTarget,
    Txn, TxnOp,
};

pub fn range(request: rpc::RangeRequest) -> Range {
    Range {
        sort_order: match request.sort_order() {
            range_request::SortOrder::None => SortOrder::None,
            range_request::SortOrder::Ascend => SortOrder::Ascend,
            range_request::SortOrder::Descend => SortOrder::Descend,
        },
        sort_target: match request.sort_target() {
            range_request::SortTarget::Key => SortTarget::Key,
            range_request::SortTarget::Version => SortTarget::Version,
            range_request::SortTarget::Create => SortTarget::Create,
            range_request::SortTarget::Mod => SortTarget::Mod,
            range_request::SortTarget::Value => SortTarget::Value,
        },
        key: request.key,
        range_end: request.range_end,
        limit: request.limit,
        revision: request.revision,
        keys_only: request.keys_only,
        count_only: request.count_only,
        min_mod_revision: request.min_mod_revision,
        max_mod_revision: request.max_mod_revision,
        min_create_revision: request.min_create_revision,
        max_create_revision: request.max_create_revision,
    }
}

pub fn put(request: rpc::PutRequest) -> Put {
    Put {
        key: request.key,
        value: request.value,
        lease: request.lease,
        prev_kv: request.prev_kv,
        ignore_value: request.ignore_value,
        ignore_lease: request.ignore_lease,
    }
}

pub fn delete_range(request: rpc::DeleteRangeRequest) -> DeleteRange {
    DeleteRange { key: request.key, range_end: request.range_end, prev_kv: request.prev_kv }
}

/// Converts a transaction. Empty operations cannot occur, because validation refuses them.
pub fn txn(request: rpc::TxnRequest) -> Txn {
    let ops = |ops: Vec<rpc::RequestOp>| ops.into_iter().filter_map(|op| op.request).map(txn_op);
    Txn {
        compare: request.compare.into_iter().map(compare).collect(),
        success: ops(request.success).collect(),
        failure: ops(request.failure).collect(),
    }
}

fn txn_op(op: Op) -> TxnOp {
    match op {
        Op::RequestRange(request) => TxnOp::Range(range(request)),
        Op::RequestPut(request) => TxnOp::Put(put(request)),
        Op::RequestDeleteRange(request) => TxnOp::DeleteRange(delete_range(request)),
        Op::RequestTxn(request) => TxnOp::Txn(txn(request)),
    }
}

/// Converts a comparison. `target` selects the field to compare. If `target_union` holds a value for a different field,
/// the selected field is compared with zero or an empty value.
///
/// Unknown enum values behave as in etcd. With an unknown `target`, both sides count as equal. With an unknown
/// `result`, the comparison is true unless it tests the value of a missing key. Such a comparison is replaced by an
/// equivalent version comparison. The replacement keeps the key range, so read permission is still checked.
fn compare(request: rpc::Compare) -> Compare {
    let relation = match compare::CompareResult::try_from(request.result) {
        Ok(compare::CompareResult::Equal) => Some(CompareResult::Equal),
        Ok(compare::CompareResult::Greater) => Some(CompareResult::Greater),
        Ok(compare::CompareResult::Less) => Some(CompareResult::Less),
        Ok(compare::CompareResult::NotEqual) => Some(CompareResult::NotEqual),
        Err(_) => None,
    };
    let target = Field::try_from(request.target).ok();
    let union = request.target_union;
    let (result, target) = match (relation, target) {
        (Some(result), Some(target)) => (result, compare_target(target, union)),
        (None, Some(Field::Value)) => (CompareResult::Greater, CompareTarget::Version(0)),
        // Must always hold: every version is less than `i64::MAX`.
        (None | Some(CompareResult::Equal), _) => {
            (CompareResult::Less, CompareTarget::Version(i64::MAX))
        }
        // Must never hold: no version is greater than `i64::MAX`.
        (Some(_), None) => (CompareResult::Greater, CompareTarget::Version(i64::MAX)),
    };
    Compare { key: request.key, range_end: request.range_end, result, target }
}

fn compare_target(target: Field, union: Option<TargetUnion>) -> CompareTarget {
    match (target, union) {
        (Field::Version, Some(TargetUnion::Version(it))) => CompareTarget::Version(it),
        (Field::Version, _) => CompareTarget::Version(0),
        (Field::Create, Some(TargetUnion::CreateRevision(it))) => CompareTarget::CreateRevision(it),
        (Field::Create, _) => CompareTarget::CreateRevision(0),
        (Field::Mod, Some(TargetUnion::ModRevision(it))) => CompareTarget::ModRevision(it),
        (Field::Mod, _) => CompareTarget::ModRevision(0),
        (Field::Value, Some(TargetUnion::Value(it))) => CompareTarget::Value(it),
        (Field::Value, _) => CompareTarget::Value(Bytes::new()),
        (Field::Lease, Some(TargetUnion::Lease(it))) => CompareTarget::Lease(it),
        (Field::Lease, _) => CompareTarget::Lease(0),
    }
}

/// Drops the request's `physical` flag. The API layer implements that flag by waiting until the rows are removed.
pub fn compact(request: &rpc::CompactionRequest) -> Compact {
    Compact { revision: request.revision }
}

pub(super) fn range_request(range: &Range) -> rpc::RangeRequest {
    rpc::RangeRequest {
        key: range.key.clone(),
        range_end: range.range_end.clone(),
        limit: range.limit,
        revision: range.revision,
        sort_order: match range.sort_order {
            SortOrder::None => range_request::SortOrder::None,
            SortOrder::Ascend => range_request::SortOrder::Ascend,
            SortOrder::Descend => range_request::SortOrder::Descend,
        }
        .into(),
        sort_target: match range.sort_target {
            SortTarget::Key => range_request::SortTarget::Key,
            SortTarget::Version => range_request::SortTarget::Version,
            SortTarget::Create => range_request::SortTarget::Create,
            SortTarget::Mod => range_request::SortTarget::Mod,
            SortTarget::Value => range_request::SortTarget::Value,
        }
        .into(),
        serializable: false,
        keys_only: range.keys_only,
        count_only: range.count_only,
        min_mod_revision: range.min_mod_revision,
        max_mod_revision: range.max_mod_revision,
        min_create_revision: range.min_create_revision,
        max_create_revision: range.max_create_revision,
    }
}

pub(super) fn put_request(put: &Put) -> rpc::PutRequest {
    rpc::PutRequest {
        key: put.key.clone(),
        value: put.value.clone(),
        lease: put.lease,
        prev_kv: put.prev_kv,
        ignore_value: put.ignore_value,
        ignore_lease: put.ignore_lease,
    }
}

pub(super) fn delete_range_request(delete: &DeleteRange) -> rpc::DeleteRangeRequest {
    rpc::DeleteRangeRequest {
        key: delete.key.clone(),
        range_end: delete.range_end.clone(),
        prev_kv: delete.prev_kv,
    }
}

pub(super) fn txn_request(txn: &Txn) -> rpc::TxnRequest {
    rpc::TxnRequest {
        compare: txn.compare.iter().map(compare_request).collect(),
        success: txn.success.iter().map(request_op).collect(),
        failure: txn.failure.iter().map(request_op).collect(),
    }
}

fn request_op(op: &TxnOp) -> rpc::RequestOp {
    match op {
        TxnOp::Range(range) => range_request(range).into(),
        TxnOp::Put(put) => put_request(put).into(),
        TxnOp::DeleteRange(delete) => delete_range_request(delete).into(),
        TxnOp::Txn(txn) => txn_request(txn).into(),
    }
}

fn compare_request(compare: &Compare) -> rpc::Compare {
    let (target, union) = match &compare.target {
        CompareTarget::Version(version) => (Field::Version, TargetUnion::Version(*version)),
        CompareTarget::CreateRevision(revision) => {
            (Field::Create, TargetUnion::CreateRevision(*revision))
        }
        CompareTarget::ModRevision(revision) => (Field::Mod, TargetUnion::ModRevision(*revision)),
        CompareTarget::Value(value) => (Field::Value, TargetUnion::Value(value.clone())),
        CompareTarget::Lease(lease) => (Field::Lease, TargetUnion::Lease(*lease)),
    };
    let result = match compare.result {
        CompareResult::Equal => compare::CompareResult::Equal,
        CompareResult::Greater => compare::CompareResult::Greater,
        CompareResult::Less => compare::CompareResult::Less,
        CompareResult::NotEqual => compare::CompareResult::NotEqual,
    };
    rpc::Compare {
        result: result.into(),
        target: target.into(),
        key: compare.key.clone(),
        target_union: Some(union),
        range_end: compare.range_end.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(result: i32, target: i32, union: Option<TargetUnion>) -> Compare {
        let (key, range_end) = ("k".into(), "z".into());
        compare(rpc::Compare { result, target, target_union: union, key, range_end })
    }

    #[test]
    fn the_target_decides_which_value_is_compared() {
        let compared = with(1, 2, Some(TargetUnion::ModRevision(9)));
        assert_eq!(compared.target, CompareTarget::ModRevision(9));
        assert_eq!(compared.result, CompareResult::Greater);
        assert_eq!(compared.range_end, "z");
        for union in [None, Some(TargetUnion::ModRevision(9))] {
            let target = |target| with(0, target, union.clone()).target;
            assert_eq!(target(0), CompareTarget::Version(0));
            assert_eq!(target(1), CompareTarget::CreateRevision(0));
            assert_eq!(target(3), CompareTarget::Value(Bytes::new()));
            assert_eq!(target(4), CompareTarget::Lease(0));
        }
    }

    #[test]
    fn unknown_targets_count_as_equal_and_unknown_relations_hold() {
        for (result, target) in [(0, 9), (9, 0), (9, 9)] {
            let always = with(result, target, None);
            assert_eq!(always.result, CompareResult::Less);
            assert_eq!(always.target, CompareTarget::Version(i64::MAX));
            assert_eq!(
                (always.key, always.range_end),
                ("k".into(), "z".into()),
                "the range is kept"
            );
        }
        let never = with(3, 9, None);
        assert_eq!(never.result, CompareResult::Greater);
        assert_eq!(never.target, CompareTarget::Version(i64::MAX));
        let exists = with(9, 3, None);
        assert_eq!(exists.result, CompareResult::Greater);
        assert_eq!(exists.target, CompareTarget::Version(0));
    }
}
