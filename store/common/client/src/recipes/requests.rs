//! Builds the requests that several recipes need.

use detcd_api::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, RequestOp,
};

use super::Result;
use super::retry::retry;
use crate::Client;

/// All keys that begin with `name/`. In ASCII, `0` follows `/`.
pub(super) fn children(name: &str) -> RangeRequest {
    RangeRequest::between(format!("{name}/"), format!("{name}0"))
}

pub(super) async fn read(client: &Client, range: &RangeRequest) -> Result<RangeResponse> {
    retry(|| async { client.kv().range(range.clone()).await }).await
}

pub(super) fn put(key: &str, value: &str, lease: i64) -> RequestOp {
    PutRequest { lease, ..PutRequest::new(key.to_owned(), value.to_owned()) }.into()
}

pub(super) fn delete(key: String) -> RequestOp {
    DeleteRangeRequest::key(key).into()
}

pub(super) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
