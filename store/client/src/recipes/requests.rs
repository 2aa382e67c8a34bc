//! Builds the requests that several recipes need.

use bytes::Bytes;
use detcd_api::etcdserverpb::compare::{CompareTarget, TargetUnion};
use detcd_api::etcdserverpb::request_op::Request;
use detcd_api::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, RequestOp,
};

use super::Result;
use super::retry::retry;
use crate::Client;

pub(super) fn key(key: &[u8]) -> RangeRequest {
    RangeRequest { key: Bytes::copy_from_slice(key), ..Default::default() }
}

/// All keys that begin with `name/`. In ASCII, `0` follows `/`.
pub(super) fn children(name: &str) -> RangeRequest {
    let (key, range_end) = (format!("{name}/").into(), format!("{name}0").into());
    RangeRequest { key, range_end, ..Default::default() }
}

pub(super) async fn read(client: &Client, range: &RangeRequest) -> Result<RangeResponse> {
    retry(|| async { client.kv().range(range.clone()).await }).await
}

/// A condition that `key` has this create revision. Revision 0 means that the key does not exist.
pub(super) fn created_at(key: &str, revision: i64) -> Compare {
    Compare {
        key: key.to_owned().into(),
        target: CompareTarget::Create.into(),
        target_union: Some(TargetUnion::CreateRevision(revision)),
        ..Default::default()
    }
}

pub(super) fn put(key: &str, value: &str, lease: i64) -> RequestOp {
    let (key, value) = (key.to_owned().into(), value.to_owned().into());
    let put = PutRequest { key, value, lease, ..Default::default() };
    RequestOp { request: Some(Request::RequestPut(put)) }
}

pub(super) fn delete(key: String) -> RequestOp {
    let delete = DeleteRangeRequest { key: key.into(), ..Default::default() };
    RequestOp { request: Some(Request::RequestDeleteRange(delete)) }
}

pub(super) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
