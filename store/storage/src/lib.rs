//! The durable state of a member: history rows and metadata of the machine, and the last applied entry.
//!
//! The storage does not interpret rows or requests. All it needs from the Raft log is the last durable index.
//!
//! The applier [stages](Storage::stage) the changes of each applied entry. Staged changes are readable at once from
//! memory, and the flusher task writes them in batches. One durable commit contains the rows, the metadata, the
//! removals and the [`LastApplied`] of the last entry, so the durable state is always exactly the state after some
//! applied entry (compare etcd #13766 and #14685).
//!
//! # Why a commit waits for the log
//!
//! Raft may consider an entry committed before the member's own copy is durable, because a quorum of others is
//! sufficient. If the state were durable beyond the log, the log could have a gap after a power loss, or end with
//! conflicting entries at indexes that the state already covers. Raft can repair neither. So a commit only covers
//! indexes up to the durable end of the log. The log's owner announces that end, and lowers it *before* it truncates a
//! conflicting tail.
//!
//! # Files
//!
//! `state.redb` is the state. `state.redb.new-<n>` is a file under construction: the first state of a new member, a
//! received snapshot, or a copy without unused pages. It is written, synced and renamed to `state.redb`, and then the
//! directory is synced. So a crash at any step leaves either the old or the new state complete in `state.redb`. Files
//! under construction were never in use. They are removed when the member starts, or when the next snapshot or copy
//! begins.
//!
//! If the file is unreadable, has a newer format or belongs to another member, the storage refuses to open it and does
//! not change it. The error names the file.
//!
//! # Failure
//!
//! After a failed write or sync, the content of the disk is unknown. The first such error is reported by
//! [`Storage::failed`]. Nothing is retried, every later call returns [`Error::Failed`], and the member must stop.

mod build;
mod cache;
mod catch_panic;
mod checksum;
mod copy;
mod database;
mod defragment;
mod delta;
mod error;
mod file;
mod flusher;
mod handle;
mod header;
mod install;
mod last_applied;
mod meter;
mod open;
mod packed;
mod page_checksums;
mod pinned;
mod queue;
mod restore;
mod rows;
mod scan;
mod sealed;
mod shared;
mod snapshot;
mod snapshot_format;
mod value_checksum;
mod values;
mod view;

use std::time::Duration;

use detcd_config::Sizes;

pub use self::build::StateBuilder;
pub use self::error::{Error, SnapshotError};
pub use self::handle::Storage;
pub use self::install::SnapshotWriter;
pub use self::last_applied::{Identity, LastApplied, Position};
pub use self::open::{Recovered, STATE_FILE};
pub use self::packed::{Encoding, Packed};
pub use self::pinned::{ChunkSize, Collect, Extent, Pinned};
pub use self::restore::Replay;
pub use self::snapshot::SnapshotReader;

/// Memory limits, chunk sizes and the commit interval.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// Maximum delay before a staged change is committed. After a power loss, the log restores missing changes. Each
    /// commit has a fixed cost, so a longer delay is cheaper.
    pub flush_interval: Duration,
    pub sizes: Sizes,
}

impl Default for Options {
    fn default() -> Self {
        Self { flush_interval: Duration::from_secs(1), sizes: Sizes::default() }
    }
}

/// The earlier name of [`LastApplied`].
pub use self::LastApplied as Mark;
