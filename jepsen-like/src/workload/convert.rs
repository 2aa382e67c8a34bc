//! Converts between history types and wire types.

use bytes::Bytes;
use detcd_api::etcdserverpb as rpc;
use detcd_api::etcdserverpb::compare::TargetUnion;
use detcd_api::mvccpb;

use crate::history::{
    Blob, CompactRequest, CompactResponse, Compare, CompareResult, CompareTarget,
    DeleteRangeRequest, DeleteRangeResponse, Header, KeyValue, KvEvent, KvEventKind, LeaseResponse,
    PutRequest, PutResponse, RangeRequest, RangeResponse, RequestOp, ResponseOp, SortOrder,
    SortTarget, TxnRequest, TxnResponse,
};

pub fn bytes(blob: &Blob) -> Bytes {
    Bytes::copy_from_slice(blob.as_bytes())
}

pub(super) fn range(request: &RangeRequest) -> rpc::RangeRequest {
    use rpc::range_request::{SortOrder as Order, SortTarget as Target};
    let order = match request.sort_order {
        SortOrder::None => Order::None,
        SortOrder::Ascend => Order::Ascend,
        SortOrder::Descend => Order::Descend,
    };
    let target = match request.sort_target {
        SortTarget::Key => Target::Key,
        SortTarget::Version => Target::Version,
        SortTarget::Create => Target::Create,
        SortTarget::Mod => Target::Mod,
        SortTarget::Value => Target::Value,
    };
    rpc::RangeRequest {
        key: bytes(&request.key),
        range_end: bytes(&request.range_end),
        limit: request.limit,
        revision: request.revision,
        sort_order: order.into(),
        sort_target: target.into(),
        serializable: request.serializable,
        keys_only: request.keys_only,
        count_only: request.count_only,
        min_mod_revision: request.min_mod_revision,
        max_mod_revision: request.max_mod_revision,
        min_create_revision: request.min_create_revision,
        max_create_revision: request.max_create_revision,
    }
}

pub fn put(request: &PutRequest) -> rpc::PutRequest {
    rpc::PutRequest {
        key: bytes(&request.key),
        value: bytes(&request.value),
        lease: request.lease,
        prev_kv: request.prev_kv,
        ignore_value: request.ignore_value,
        ignore_lease: request.ignore_lease,
    }
}

pub(super) fn compaction(request: &CompactRequest) -> rpc::CompactionRequest {
    rpc::CompactionRequest { revision: request.revision, physical: request.physical }
}

pub fn delete_range(request: &DeleteRangeRequest) -> rpc::DeleteRangeRequest {
    rpc::DeleteRangeRequest {
        key: bytes(&request.key),
        range_end: bytes(&request.range_end),
        prev_kv: request.prev_kv,
    }
}

pub fn txn(request: &TxnRequest) -> rpc::TxnRequest {
    rpc::TxnRequest {
        compare: request.compare.iter().map(compare).collect(),
        success: request.success.iter().map(request_op).collect(),
        failure: request.failure.iter().map(request_op).collect(),
    }
}

fn compare(compare: &Compare) -> rpc::Compare {
    use rpc::compare::{CompareResult as Relation, CompareTarget as Target};
    let result = match compare.result {
        CompareResult::Equal => Relation::Equal,
        CompareResult::Greater => Relation::Greater,
        CompareResult::Less => Relation::Less,
        CompareResult::NotEqual => Relation::NotEqual,
    };
    let (target, union) = match &compare.target {
        CompareTarget::Version(version) => (Target::Version, TargetUnion::Version(*version)),
        CompareTarget::Create(at) => (Target::Create, TargetUnion::CreateRevision(*at)),
        CompareTarget::Mod(at) => (Target::Mod, TargetUnion::ModRevision(*at)),
        CompareTarget::Value(value) => (Target::Value, TargetUnion::Value(bytes(value))),
        CompareTarget::Lease(lease) => (Target::Lease, TargetUnion::Lease(*lease)),
    };
    rpc::Compare {
        result: result.into(),
        target: target.into(),
        key: bytes(&compare.key),
        range_end: bytes(&compare.range_end),
        target_union: Some(union),
    }
}

fn request_op(op: &RequestOp) -> rpc::RequestOp {
    match op {
        RequestOp::Range(request) => range(request).into(),
        RequestOp::Put(request) => put(request).into(),
        RequestOp::DeleteRange(request) => delete_range(request).into(),
        RequestOp::Txn(request) => txn(request).into(),
    }
}

pub fn header(header: Option<&rpc::ResponseHeader>) -> Header {
    header.map_or(Header::default(), |header| Header {
        revision: header.revision,
        member_id: header.member_id,
        raft_term: header.raft_term,
    })
}

pub fn key_value(kv: mvccpb::KeyValue) -> KeyValue {
    KeyValue {
        key: Blob::from(kv.key.as_ref()),
        value: Blob::from(kv.value.as_ref()),
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        lease: kv.lease,
    }
}

pub fn range_response(response: rpc::RangeResponse) -> RangeResponse {
    RangeResponse {
        header: header(response.header.as_ref()),
        kvs: response.kvs.into_iter().map(key_value).collect(),
        more: response.more,
        count: response.count,
    }
}

pub fn put_response(response: rpc::PutResponse) -> PutResponse {
    PutResponse {
        header: header(response.header.as_ref()),
        prev_kv: response.prev_kv.map(key_value),
    }
}

pub fn delete_range_response(response: rpc::DeleteRangeResponse) -> DeleteRangeResponse {
    DeleteRangeResponse {
        header: header(response.header.as_ref()),
        deleted: response.deleted,
        prev_kvs: response.prev_kvs.into_iter().map(key_value).collect(),
    }
}

pub fn txn_response(response: rpc::TxnResponse) -> TxnResponse {
    TxnResponse {
        header: header(response.header.as_ref()),
        succeeded: response.succeeded,
        responses: response.responses.into_iter().filter_map(response_op).collect(),
    }
}

/// Converts one response within a transaction. Returns `None` if it is empty, because a history
/// cannot represent that. The checker then reports the missing response.
fn response_op(op: rpc::ResponseOp) -> Option<ResponseOp> {
    use rpc::response_op::Response;
    Some(match op.response? {
        Response::ResponseRange(response) => ResponseOp::Range(range_response(response)),
        Response::ResponsePut(response) => ResponseOp::Put(put_response(response)),
        Response::ResponseDeleteRange(response) => {
            ResponseOp::DeleteRange(delete_range_response(response))
        }
        Response::ResponseTxn(response) => ResponseOp::Txn(txn_response(response)),
    })
}

pub fn compact_response(response: &rpc::CompactionResponse) -> CompactResponse {
    CompactResponse { header: header(response.header.as_ref()) }
}

pub fn event(event: mvccpb::Event) -> KvEvent {
    let kind = match event.r#type() {
        mvccpb::event::EventType::Put => KvEventKind::Put,
        mvccpb::event::EventType::Delete => KvEventKind::Delete,
    };
    let kv = event.kv.map(key_value).unwrap_or_default();
    KvEvent { kind, kv, prev_kv: event.prev_kv.map(key_value) }
}

pub fn grant_response(response: &rpc::LeaseGrantResponse) -> LeaseResponse {
    let header = header(response.header.as_ref());
    LeaseResponse::Grant { header, id: response.id, ttl: response.ttl }
}

pub fn revoke_response(response: &rpc::LeaseRevokeResponse) -> LeaseResponse {
    LeaseResponse::Revoke { header: header(response.header.as_ref()) }
}

pub fn keep_alive_response(response: &rpc::LeaseKeepAliveResponse) -> LeaseResponse {
    let header = header(response.header.as_ref());
    LeaseResponse::KeepAlive { header, id: response.id, ttl: response.ttl }
}

pub fn time_to_live_response(response: &rpc::LeaseTimeToLiveResponse) -> LeaseResponse {
    LeaseResponse::TimeToLive {
        header: header(response.header.as_ref()),
        id: response.id,
        ttl: response.ttl,
        granted_ttl: response.granted_ttl,
        keys: response.keys.iter().map(|key| Blob::from(key.as_ref())).collect(),
    }
}

pub fn leases_response(response: &rpc::LeaseLeasesResponse) -> LeaseResponse {
    let leases = response.leases.iter().map(|lease| lease.id).collect();
    LeaseResponse::List { header: header(response.header.as_ref()), leases }
}
