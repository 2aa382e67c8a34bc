//! Responses, with the fields of etcd's API.

use serde::{Deserialize, Serialize};

use super::{Blob, LeaseResponse, LockResponse, request::is_default};

/// In responses inside a transaction, the header contains only the revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Header {
    pub revision: i64,
    /// The etcd member id of the responding member; 0 if not recorded.
    #[serde(skip_serializing_if = "is_default")]
    pub member_id: u64,
    /// The Raft term of the responding member; 0 if not recorded.
    #[serde(skip_serializing_if = "is_default")]
    pub raft_term: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct KeyValue {
    pub key: Blob,
    #[serde(skip_serializing_if = "is_default")]
    pub value: Blob,
    #[serde(skip_serializing_if = "is_default")]
    pub create_revision: i64,
    #[serde(skip_serializing_if = "is_default")]
    pub mod_revision: i64,
    /// The number of writes since the key was created.
    #[serde(skip_serializing_if = "is_default")]
    pub version: i64,
    /// The id of the key's lease; 0 if the key has no lease.
    #[serde(skip_serializing_if = "is_default")]
    pub lease: i64,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Response {
    Range(RangeResponse),
    Put(PutResponse),
    DeleteRange(DeleteRangeResponse),
    Txn(TxnResponse),
    Compact(CompactResponse),
    Lease(LeaseResponse),
    Lock(LockResponse),
}

impl Response {
    pub fn header(&self) -> &Header {
        match self {
            Self::Range(response) => &response.header,
            Self::Put(response) => &response.header,
            Self::DeleteRange(response) => &response.header,
            Self::Txn(response) => &response.header,
            Self::Compact(response) => &response.header,
            Self::Lease(response) => response.header(),
            Self::Lock(response) => response.header(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RangeResponse {
    pub header: Header,
    pub kvs: Vec<KeyValue>,
    /// Whether the result was truncated by the request's limit.
    #[serde(skip_serializing_if = "is_default")]
    pub more: bool,
    /// The number of keys in the range, regardless of the limit.
    pub count: i64,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PutResponse {
    pub header: Header,
    #[serde(skip_serializing_if = "is_default")]
    pub prev_kv: Option<KeyValue>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DeleteRangeResponse {
    pub header: Header,
    pub deleted: i64,
    #[serde(skip_serializing_if = "is_default")]
    pub prev_kvs: Vec<KeyValue>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TxnResponse {
    pub header: Header,
    pub succeeded: bool,
    /// One response per executed operation.
    pub responses: Vec<ResponseOp>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ResponseOp {
    Range(RangeResponse),
    Put(PutResponse),
    DeleteRange(DeleteRangeResponse),
    Txn(TxnResponse),
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CompactResponse {
    pub header: Header,
}
