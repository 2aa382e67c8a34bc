//! Converts between a member's data and etcd's files: snapshots, restores and takeovers.

pub mod export;
pub mod lost_log;
mod raft_records;
pub mod restore;
pub mod snapshot_file;
pub mod takeover;
