//! Requests, with the fields of etcd's API.

use serde::{Deserialize, Serialize};

use super::{Blob, LeaseRequest, LockRequest};

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    Range(RangeRequest),
    Put(PutRequest),
    DeleteRange(DeleteRangeRequest),
    Txn(TxnRequest),
    Compact(CompactRequest),
    Lease(LeaseRequest),
    Lock(LockRequest),
}

/// A read of a range. An empty `range_end` means one key, a single zero byte means all keys from
/// `key` on; otherwise the end is exclusive.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RangeRequest {
    pub key: Blob,
    #[serde(skip_serializing_if = "is_default")]
    pub range_end: Blob,
    /// The maximum number of returned keys; 0 for no limit.
    #[serde(skip_serializing_if = "is_default")]
    pub limit: i64,
    /// The revision to read at; 0 or less for the current revision.
    #[serde(skip_serializing_if = "is_default")]
    pub revision: i64,
    #[serde(skip_serializing_if = "is_default")]
    pub sort_order: SortOrder,
    #[serde(skip_serializing_if = "is_default")]
    pub sort_target: SortTarget,
    /// Whether the member answers from its local state, which may be stale.
    #[serde(skip_serializing_if = "is_default")]
    pub serializable: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub keys_only: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub count_only: bool,
    /// Omits keys with a lower mod revision; 0 disables the filter.
    #[serde(skip_serializing_if = "is_default")]
    pub min_mod_revision: i64,
    /// Omits keys with a higher mod revision; 0 disables the filter.
    #[serde(skip_serializing_if = "is_default")]
    pub max_mod_revision: i64,
    /// Omits keys with a lower create revision; 0 disables the filter.
    #[serde(skip_serializing_if = "is_default")]
    pub min_create_revision: i64,
    /// Omits keys with a higher create revision; 0 disables the filter.
    #[serde(skip_serializing_if = "is_default")]
    pub max_create_revision: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SortOrder {
    /// No order is requested. etcd sorts in ascending order by default.
    #[default]
    None,
    Ascend,
    Descend,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SortTarget {
    #[default]
    Key,
    Version,
    Create,
    Mod,
    Value,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PutRequest {
    pub key: Blob,
    /// Workloads write the operation's id into the value, so that all values differ.
    pub value: Blob,
    /// The lease to attach the key to; 0 detaches the key from its current lease.
    #[serde(skip_serializing_if = "is_default")]
    pub lease: i64,
    #[serde(skip_serializing_if = "is_default")]
    pub prev_kv: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub ignore_value: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub ignore_lease: bool,
}

/// `range_end` has the same meaning as in [`RangeRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DeleteRangeRequest {
    pub key: Blob,
    #[serde(skip_serializing_if = "is_default")]
    pub range_end: Blob,
    #[serde(skip_serializing_if = "is_default")]
    pub prev_kv: bool,
}

/// Executes `success` if all comparisons hold, and `failure` otherwise.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TxnRequest {
    /// The conditions of the transaction. An empty list counts as true.
    #[serde(skip_serializing_if = "is_default")]
    pub compare: Vec<Compare>,
    #[serde(skip_serializing_if = "is_default")]
    pub success: Vec<RequestOp>,
    #[serde(skip_serializing_if = "is_default")]
    pub failure: Vec<RequestOp>,
}

impl TxnRequest {
    /// The operations of both branches, without those inside nested transactions.
    pub(crate) fn branches(&self) -> impl Iterator<Item = &RequestOp> {
        self.success.iter().chain(&self.failure)
    }

    /// As in etcd, a nested transaction counts as a write.
    pub(crate) fn reads_only(&self) -> bool {
        self.branches().all(|op| matches!(op, RequestOp::Range(_)))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RequestOp {
    /// A read, which sees the earlier writes of the same transaction.
    Range(RangeRequest),
    Put(PutRequest),
    DeleteRange(DeleteRangeRequest),
    Txn(TxnRequest),
}

/// A comparison with one key, or with every key of a range.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Compare {
    pub key: Blob,
    /// The end of the key range, as in [`RangeRequest`]. The comparison must hold for every
    /// existing key in the range.
    #[serde(default, skip_serializing_if = "is_default")]
    pub range_end: Blob,
    pub result: CompareResult,
    pub target: CompareTarget,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CompareResult {
    Equal,
    Greater,
    Less,
    NotEqual,
}

/// The compared field, and the value to compare with.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CompareTarget {
    Version(i64),
    Create(i64),
    Mod(i64),
    Value(Blob),
    Lease(i64),
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CompactRequest {
    pub revision: i64,
    /// Whether the response waits until the compacted data is physically removed.
    #[serde(skip_serializing_if = "is_default")]
    pub physical: bool,
}

/// Lets serde omit default values from history files. This keeps the files small, because most requests set only two of
/// up to thirteen fields.
pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
