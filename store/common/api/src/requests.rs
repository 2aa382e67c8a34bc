//! Short forms of common requests. Other fields keep their defaults.

use bytes::Bytes;

use crate::etcdserverpb::compare::{CompareTarget, TargetUnion};
use crate::etcdserverpb::request_op::Request;
use crate::etcdserverpb::watch_request::RequestUnion;
use crate::etcdserverpb::{
    AuthUserAddRequest, Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp,
    TxnRequest, WatchCreateRequest, WatchRequest,
};

impl PutRequest {
    pub fn new(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        Self { key: key.into(), value: value.into(), ..Self::default() }
    }
}

impl AuthUserAddRequest {
    pub fn new(name: &str, password: &str) -> Self {
        Self { name: name.to_owned(), password: password.to_owned(), ..Self::default() }
    }
}

macro_rules! key_ranges {
    ($($request:ty),*) => {$(
        impl $request {
            pub fn key(key: impl Into<Bytes>) -> Self {
                Self { key: key.into(), ..Self::default() }
            }

            /// The end is exclusive.
            pub fn between(key: impl Into<Bytes>, end: impl Into<Bytes>) -> Self {
                Self { range_end: end.into(), ..Self::key(key) }
            }

            pub fn all() -> Self {
                Self::between("\0", "\0")
            }
        }
    )*};
}

key_ranges!(RangeRequest, DeleteRangeRequest, WatchCreateRequest);

impl Compare {
    /// Holds if `key` has this create revision. Revision 0 means that the key does not exist.
    pub fn created_at(key: impl Into<Bytes>, revision: i64) -> Self {
        Self::equal(key.into(), CompareTarget::Create, TargetUnion::CreateRevision(revision))
    }

    /// Holds if `key` has this mod revision. Revision 0 means that the key does not exist.
    pub fn modified_at(key: impl Into<Bytes>, revision: i64) -> Self {
        Self::equal(key.into(), CompareTarget::Mod, TargetUnion::ModRevision(revision))
    }

    fn equal(key: Bytes, target: CompareTarget, value: TargetUnion) -> Self {
        Self { key, target: target.into(), target_union: Some(value), ..Self::default() }
    }
}

macro_rules! operations {
    ($($variant:ident($request:ty)),*) => {$(
        impl From<$request> for RequestOp {
            fn from(request: $request) -> Self {
                Self { request: Some(Request::$variant(request)) }
            }
        }
    )*};
}

operations! {
    RequestRange(RangeRequest),
    RequestPut(PutRequest),
    RequestDeleteRange(DeleteRangeRequest),
    RequestTxn(TxnRequest)
}

impl From<WatchCreateRequest> for WatchRequest {
    fn from(create: WatchCreateRequest) -> Self {
        Self { request_union: Some(RequestUnion::CreateRequest(create)) }
    }
}
