//! Encodes and decodes the state in the format of etcd's database files. The maintenance API uses this format for
//! hashes and snapshots. A row is an `mvccpb.KeyValue`, so the responses to ranges use [`encode_row`] too.
//!
//! This package does no I/O; its callers read and write the bytes.

mod hash;
mod import;
pub mod log;
mod membership;
mod metadata;
mod raft_snapshot;
mod row;

pub use self::hash::RowHasher;
pub use self::import::{ImportError, SnapshotContent};
pub use self::membership::FileMembership;
pub use self::metadata::{Entries, FileMember, FileState, before_rows, behind_rows};
pub use self::raft_snapshot::{RaftSnapshot, file_name as raft_snapshot_name};
pub use self::row::{RowKey, decode_row, encode_row, encoded_row_len};

/// A `Snapshot` call with this metadata gets a file without rows. etcd ignores it.
pub const WITHOUT_KEYS: &str = "detcd-without-keys";
