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
//! - `state-<n>.seg` are the segments, which hold the rows (`history`).
//! - `state.redb` is the root. It lists the segments, and holds everything else (`manifest`).
//! - `state.redb.new-<n>` is a draft of the next root. It is synced and then renamed, so a crash leaves the old or the
//!   new state. A start removes all drafts, and the segments that the root does not list.
//!
//! In [`Format::Redb`], the root is a complete database of an earlier release (`format1`). Each commit also updates
//! that file, until [`Storage::set_format`] replaces it with a manifest.
//!
//! If the root is unreadable, has a newer format or belongs to another member, the storage refuses to open it and does
//! not change it. The error names the file.
//!
//! # Failure
//!
//! After a failed write or sync, the content of the disk is unknown. The first such error is reported by
//! [`Storage::failed`]. Nothing is retried, every later call returns [`Error::Failed`], and the member must stop.
//! Only a write to a segment or the manifest that finds no space is repeated, because it changes no committed byte.
//! A damaged block is fatal too, unless a [`RowSource`] supplies its rows (`repair`).

mod build;
mod cache;
mod catch_panic;
mod database;
mod defragment;
mod delta;
mod error;
mod files;
mod flusher;
mod format1;
mod handle;
mod history;
mod install;
mod kept_rows;
mod last_applied;
mod manifest;
mod meter;
mod open;
mod packed;
mod pinned;
mod queue;
mod receive;
mod repair;
mod restore;
mod rewrite;
mod root;
mod rows;
mod scan;
mod scrub;
mod shared;
mod snapshot;
mod snapshot_format;
mod steps;
mod upkeep;
mod values;
mod view;
mod wire;

use std::time::Duration;

use detcd_config::Sizes;

pub use self::build::StateBuilder;
pub use self::error::{Error, SnapshotError};
pub use self::files::{STATE_FILE, owns};
pub use self::handle::Storage;
pub use self::history::RowCopy;
pub use self::install::SnapshotWriter;
pub use self::last_applied::{Identity, LastApplied, Position};
pub use self::manifest::MANIFEST_MAGIC;
pub use self::open::Recovered;
pub use self::packed::{Encoding, Packed};
pub use self::pinned::{ChunkSize, Collect, Extent, Pinned};
pub use self::repair::{Answer, RowSource};
pub use self::restore::Replay;
pub use self::root::Format;
pub use self::snapshot::SnapshotReader;
pub use self::steps::Frozen;
pub use self::values::Wanted;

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

#[deprecated(note = "use `LastApplied`")]
pub type Mark = LastApplied;
