//! Builds the requests that several recipes need.

use bytes::Bytes;
use detcd_client::api::etcdserverpb::compare::{CompareTarget, TargetUnion};
use detcd_client::api::etcdserverpb::request_op::Request;
use detcd_client::api::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, RequestOp,
};

use crate::retry::retry;
use crate::{Client, Result};

pub(crate) fn key(key: &[u8]) -> RangeRequest {
    RangeRequest { key: Bytes::copy_from_slice(key), ..Default::default() }
}

/// All keys that begin with `name/`. In ASCII, `0` follows `/`.
pub(crate) fn children(name: &str) -> RangeRequest {
    let (key, range_end) = (format!("{name}/").into(), format!("{name}0").into());
    RangeRequest { key, range_end, ..Default::default() }
}

pub(crate) async fn read(client: &Client, range: &RangeRequest) -> Result<RangeResponse> {
    retry(|| async { client.kv().range(range.clone()).await }).await
}

/// A condition that `key` has this create revision. Revision 0 means that the key does not exist.
pub(crate) fn created_at(key: &str, revision: i64) -> Compare {
    Compare {
        key: key.to_owned().into(),
        target: CompareTarget::Create.into(),
        target_union: Some(TargetUnion::CreateRevision(revision)),
        ..Default::default()
    }
}

pub(crate) fn put(key: &str, value: &str, lease: i64) -> RequestOp {
    let (key, value) = (key.to_owned().into(), value.to_owned().into());
    let put = PutRequest { key, value, lease, ..Default::default() };
    RequestOp { request: Some(Request::RequestPut(put)) }
}

pub(crate) fn delete(key: String) -> RequestOp {
    let delete = DeleteRangeRequest { key: key.into(), ..Default::default() };
    RequestOp { request: Some(Request::RequestDeleteRange(delete)) }
}

pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
