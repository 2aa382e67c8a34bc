//! Replicated commands.
//!
//! The API validates a command before it is proposed: keys are not empty, enum values are known, and a transaction does
//! not contain too many operations or put a key twice. [`Machine::apply`](crate::Machine::apply) checks only conditions
//! that depend on the state.

use bytes::Bytes;

use crate::alarm::AlarmCommand;
use crate::auth::AuthCommand;
use crate::cluster::ClusterCommand;
use crate::lease::LeaseCommand;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    Put(Put),
    DeleteRange(DeleteRange),
    Txn(Txn),
    /// Removes the history before a revision.
    Compact(Compact),
    SetMember(MemberAttributes),
    Auth(AuthCommand),
    Alarm(AlarmCommand),
    Lease(LeaseCommand),
    Cluster(ClusterCommand),
}

impl Command {
    /// Whether a put has an empty key, in any branch of a transaction. A database with such a key counts as damaged.
    pub fn puts_empty_key(&self) -> bool {
        match self {
            Self::Put(put) => put.key.is_empty(),
            Self::Txn(txn) => txn.puts_empty_key(),
            _ => false,
        }
    }
}

/// A read of one key or a range of keys. `range_end` is encoded as in etcd. Empty means one key, a single zero byte
/// means all keys from `key` on, and any other value is an exclusive end.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Range {
    pub key: Bytes,
    pub range_end: Bytes,
    /// The maximum number of keys to return; 0 or less means no limit.
    pub limit: i64,
    /// The revision to read at; 0 or less means the current revision.
    pub revision: i64,
    pub sort_order: SortOrder,
    pub sort_target: SortTarget,
    pub keys_only: bool,
    pub count_only: bool,
    /// Returns only keys modified at or after this revision; 0 disables the filter.
    pub min_mod_revision: i64,
    /// Returns only keys last modified at or before this revision; 0 disables the filter.
    pub max_mod_revision: i64,
    /// Returns only keys created at or after this revision; 0 disables the filter.
    pub min_create_revision: i64,
    /// Returns only keys created at or before this revision; 0 disables the filter.
    pub max_create_revision: i64,
}

impl Range {
    /// Whether the result is filtered by the revisions of its keys.
    #[must_use]
    pub fn has_filter(&self) -> bool {
        let of_changes = [self.min_mod_revision, self.max_mod_revision];
        of_changes != [0; 2] || [self.min_create_revision, self.max_create_revision] != [0; 2]
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SortOrder {
    /// Sorts in ascending order, like `Ascend`, but may apply the limit before sorting, as in etcd.
    #[default]
    None,
    Ascend,
    Descend,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SortTarget {
    #[default]
    Key,
    Version,
    Create,
    Mod,
    Value,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Put {
    pub key: Bytes,
    pub value: Bytes,
    /// The lease to attach; 0 detaches the key from its lease.
    pub lease: i64,
    /// Return the previous key-value.
    pub prev_kv: bool,
    /// Keep the current value; the key must exist.
    pub ignore_value: bool,
    /// Keep the current lease; the key must exist.
    pub ignore_lease: bool,
}

/// Deletes one key or a range of keys. `range_end` has the same meaning as in [`Range`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DeleteRange {
    pub key: Bytes,
    pub range_end: Bytes,
    /// Return the deleted key-values.
    pub prev_kv: bool,
}

/// Executes `success` if all comparisons hold, otherwise `failure`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Txn {
    /// The conditions of the transaction. If there are none, `success` is executed.
    pub compare: Vec<Compare>,
    pub success: Vec<TxnOp>,
    pub failure: Vec<TxnOp>,
}

impl Txn {
    /// Whether both branches, including nested transactions, only read.
    pub fn is_read_only(&self) -> bool {
        self.success.iter().chain(&self.failure).all(|op| match op {
            TxnOp::Range(_) => true,
            TxnOp::Put(_) | TxnOp::DeleteRange(_) => false,
            TxnOp::Txn(nested) => nested.is_read_only(),
        })
    }

    /// The reads, puts and deletions of all branches.
    pub fn operations(&self) -> Vec<&TxnOp> {
        let all = self.success.iter().chain(&self.failure);
        all.flat_map(|op| if let TxnOp::Txn(nested) = op { nested.operations() } else { vec![op] })
            .collect()
    }

    fn puts_empty_key(&self) -> bool {
        self.success.iter().chain(&self.failure).any(|op| match op {
            TxnOp::Put(put) => put.key.is_empty(),
            TxnOp::Range(_) | TxnOp::DeleteRange(_) => false,
            TxnOp::Txn(nested) => nested.puts_empty_key(),
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TxnOp {
    /// A read, which sees earlier writes of the same transaction.
    Range(Range),
    Put(Put),
    DeleteRange(DeleteRange),
    Txn(Txn),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Compare {
    pub key: Bytes,
    /// The end of the key range, encoded as in [`Range`]. The comparison must hold for every existing key in the range.
    pub range_end: Bytes,
    /// The required relation: `Greater` means that the key's field is greater than the target value.
    pub result: CompareResult,
    pub target: CompareTarget,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CompareResult {
    #[default]
    Equal,
    Greater,
    Less,
    NotEqual,
}

/// The compared field and the value to compare it with. For a missing key, all numeric fields are 0.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CompareTarget {
    Version(i64),
    CreateRevision(i64),
    ModRevision(i64),
    /// A comparison of values never holds for a missing key.
    Value(Bytes),
    Lease(i64),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Compact {
    /// The oldest revision that stays readable.
    pub revision: i64,
}

/// The attributes that a member publishes after it has started.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MemberAttributes {
    pub id: u64,
    pub name: String,
    pub client_urls: Vec<String>,
}
