//! The operations of a workload.

use std::fmt;

use super::plan::Store;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Call {
    List(List),
    /// Writes a stored key again.
    Put {
        prev_kv: bool,
    },
    Create,
    /// Creates keys, and deletes them.
    Delete {
        keys: u64,
        prev_kv: bool,
    },
    Txn {
        compares: u64,
        reads: u64,
        puts: u64,
    },
    Resume(Resume),
    /// Creates a watcher, and cancels it.
    Watch,
    Grant,
    /// Grants a lease, attaches a key, and revokes the lease.
    Revoke,
    KeepAlive,
    TimeToLive,
    Leases,
    Lock,
    Election,
    /// Opens a connection, and reads a key.
    Connect,
    MemberList,
    Status,
    Hash,
    HashKv,
}

/// A range of `width` keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct List {
    pub width: u64,
    pub limit: u64,
    pub order: Order,
    pub keys_only: bool,
    pub count_only: bool,
    pub serializable: bool,
    /// Reads the oldest version that no compaction removes.
    pub is_old: bool,
}

impl List {
    pub(crate) const GET: Self = Self {
        width: 1,
        limit: 0,
        order: Order::Key,
        keys_only: false,
        count_only: false,
        serializable: false,
        is_old: false,
    };
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Order {
    Key,
    Descending,
    Value,
}

/// A new stream whose watchers each read the history of `width` keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Resume {
    pub watchers: u64,
    pub width: u64,
    pub prev_kv: bool,
}

impl Call {
    /// About how many rows a server reads or writes for the call.
    pub(super) fn rows(self, store: &Store) -> u64 {
        match self {
            Self::List(list) => list.width,
            Self::Delete { keys, .. } => keys,
            Self::Txn { compares, reads, puts } => compares + reads + puts,
            Self::Resume(Resume { watchers, width, .. }) => {
                (watchers * width).max(store.keys) * store.versions
            }
            Self::Leases => store.leases,
            Self::Hash | Self::HashKv => store.keys * store.versions,
            _ => 1,
        }
    }

    pub(crate) fn writes(self) -> bool {
        match self {
            Self::Txn { puts, .. } => puts > 0,
            Self::Put { .. } | Self::Create | Self::Delete { .. } => true,
            Self::Grant | Self::Revoke | Self::Lock | Self::Election => true,
            _ => false,
        }
    }
}

impl fmt::Display for Call {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let previous = |prev_kv| if prev_kv { " with prev_kv" } else { "" };
        match *self {
            Self::List(list) => list.fmt(out),
            Self::Put { prev_kv } => write!(out, "put{}", previous(prev_kv)),
            Self::Delete { keys, prev_kv } => write!(out, "delete {keys}{}", previous(prev_kv)),
            Self::Txn { compares, reads, puts } => {
                write!(out, "txn ({compares} compares, {reads} reads, {puts} puts)")
            }
            Self::Resume(Resume { watchers, width, prev_kv }) => {
                write!(out, "resume {watchers} of width {width}{}", previous(prev_kv))
            }
            _ => write!(out, "{self:?}"),
        }
    }
}

impl fmt::Display for List {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "range {}", self.width)?;
        if self.limit > 0 {
            write!(out, " limit {}", self.limit)?;
        }
        let options = [
            (self.order == Order::Descending, "descending"),
            (self.order == Order::Value, "by value"),
            (self.keys_only, "keys only"),
            (self.count_only, "count only"),
            (self.serializable, "serializable"),
            (self.is_old, "old"),
        ];
        options.iter().filter(|it| it.0).try_for_each(|(_, name)| write!(out, " {name}"))
    }
}
