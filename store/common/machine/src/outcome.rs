//! The result of applying a command.

use std::sync::Arc;

use bytes::Bytes;

use crate::alarm::Alarm;
use crate::auth::AuthRejection;
use crate::lease::LeaseOutcome;
use crate::row::{KeyValue, Revision, Row};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applied {
    /// The store's revision after the command.
    pub revision: i64,
    /// The result for the client that sent the command. Every member computes the same result.
    pub outcome: Result<Outcome, Rejection>,
    /// The watch events of `revision` in the order of the changes.
    pub events: Vec<Event>,
    /// The caller must store these changes in one transaction with the applied index.
    pub changes: Vec<Change>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    Put(PutOutcome),
    DeleteRange(DeleteRangeOutcome),
    Range(RangeOutcome),
    Txn(TxnOutcome),
    Compact,
    SetMember,
    /// The auth revision after the command.
    Auth(u64),
    /// The alarm that was activated or deactivated; `None` if the alarm to deactivate was not active.
    Alarm(Option<Alarm>),
    Lease(LeaseOutcome),
    Cluster,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PutOutcome {
    /// The previous key-value. `None` if the key did not exist, or if the request did not set `prev_kv`.
    pub prev_kv: Option<Arc<KeyValue>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DeleteRangeOutcome {
    pub deleted: i64,
    /// The deleted key-values, sorted by key. Empty if the request did not set `prev_kv`.
    pub prev_kvs: Vec<Arc<KeyValue>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RangeOutcome {
    /// The matching key-values. Their values are empty for a keys-only request.
    pub kvs: Vec<Arc<KeyValue>>,
    /// Whether `limit` truncated the result.
    pub more: bool,
    /// Number of keys in the range at the revision, ignoring limit and filters.
    pub count: i64,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TxnOutcome {
    /// Whether all comparisons held.
    pub succeeded: bool,
    /// One outcome for each executed operation.
    pub responses: Vec<Outcome>,
}

/// Why a command is refused. Every member refuses the command for the same reason, and the state does not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// `ignore_value` or `ignore_lease` was set for a missing key.
    #[error("key not found")]
    KeyNotFound,
    #[error("lease not found")]
    LeaseNotFound,
    #[error("revision compacted")]
    Compacted,
    #[error("future revision")]
    FutureRevision,
    /// A permission is missing, or the change of users, roles or permissions is invalid.
    #[error(transparent)]
    Auth(#[from] AuthRejection),
    /// The database of a member has reached its quota.
    #[error("database space exceeded")]
    NoSpace,
    /// The members' data has diverged.
    #[error("corrupt cluster")]
    Corrupt,
    #[error("lease already exists")]
    LeaseExists,
    /// The leader has not determined the cluster version yet.
    #[error("cluster version unavailable")]
    ClusterVersionUnavailable,
    /// The target is not the minor version just below the cluster version.
    #[error("invalid downgrade target version")]
    InvalidDowngradeTarget,
    #[error("downgrade in process")]
    DowngradeInProcess,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    pub kind: EventKind,
    /// The key-value after the change. For a delete, only `key` and `mod_revision` are set.
    pub kv: Arc<KeyValue>,
    /// The revision of the row that holds the event's `prev_kv`, which is the key's value before the whole request.
    /// `None` if the key did not exist then. Also `None` for a put if the same request had deleted the key first.
    pub prev: Option<Revision>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EventKind {
    Put,
    Delete,
}

/// A change that the caller must store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    Put {
        revision: Revision,
        row: Row,
    },
    /// Removes a compacted row.
    Remove {
        revision: Revision,
    },
    /// Creates a metadata key or replaces its value.
    SetMeta {
        key: MetaKey,
        value: Bytes,
    },
    RemoveMeta {
        key: MetaKey,
    },
}

/// The keys under which metadata is stored. Metadata is all state except the key-value history.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum MetaKey {
    Revision,
    /// The oldest readable revision.
    Compacted,
    /// The revision up to which compaction has removed rows.
    CompactionDone,
    Digest,
    Member(u64),
    Auth,
    AuthUser(String),
    AuthRole(String),
    /// The `HashKV` hashes of the most recent compactions.
    CompactionHashes,
    Alarms,
    Lease(i64),
    /// A removed member; the value is empty.
    RemovedMember(u64),
    ClusterVersion,
    /// The target of the downgrade in progress; an empty value means that there is none.
    Downgrade,
}
