//! The replicated state machine of detcd.
//!
//! Every member applies the same [`Command`]s in the same order and reaches the same state. So this package must not
//! use clocks, randomness, hash-map order or floating-point numbers. It must not do I/O either, or depend on async
//! code, the wire format or Raft.
//!
//! [`Machine`] keeps the index (the revisions of each key) in memory and reads rows (values by revision) through
//! [`Rows`]. It returns the effects of a command as [`Change`]s, which the caller must store. [`RangeReader`] reads a
//! range at a pinned revision in bounded steps. [`Restorer`] rebuilds the machine from stored data.

mod alarm;
mod auth;
mod changes;
mod check;
mod cluster;
mod command;
mod compaction;
mod compaction_hash;
mod compared_values;
mod digest;
mod encoding;
mod import;
mod index;
mod inspect;
mod kept_rows;
mod lease;
mod lists;
mod machine;
mod outcome;
mod prefetch;
mod reader;
mod restore;
mod row;
mod span;
mod txn;
mod write;

pub use alarm::{Alarm, AlarmCommand, AlarmKind};
pub use auth::{
    Auth, AuthCommand, AuthRejection, Permission, PermissionKind, Requester, Role, User,
};
pub use changes::Changes;
pub use check::Fingerprint;
pub use cluster::{ClusterCommand, Version, VersionError};
pub use command::{
    Command, Compact, Compare, CompareResult, CompareTarget, DeleteRange, MemberAttributes, Put,
    Range, SortOrder, SortTarget, Txn, TxnOp,
};
pub use compaction_hash::{HashSource, HashSpan, SpanHash};
pub use compared_values::ComparedValues;
pub use encoding::{DecodeError, RowHeader, RowRef, ValueHeader};
pub use import::Import;
pub use inspect::LiveKey;
pub use kept_rows::KeptRows;
pub use lease::{Lease, LeaseCheckpoint, LeaseCommand, LeaseGrant, LeaseOutcome, LeaseTable};
pub use lists::List;
pub use machine::Machine;
pub use outcome::{
    Applied, Change, DeleteRangeOutcome, Event, EventKind, MetaKey, Outcome, PutOutcome,
    RangeOutcome, Rejection, TxnOutcome,
};
pub use reader::{Chunk, RangeReader};
pub use restore::{RestoreError, Restorer, RowHeaders, SortedRestorer};
pub use row::{KeyValue, Revision, Row, Rows};
pub use write::DELETION_BYTES;
