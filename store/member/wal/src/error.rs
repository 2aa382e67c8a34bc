//! Errors of the log.

use std::io;

use detcd_runtime::stored_name;

use super::{Identity, Position};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot {operation} write-ahead log file {}: {source}", stored_name(.file))]
    Io { operation: &'static str, file: String, source: io::Error },
    /// Synced data is missing or damaged.
    #[error("write-ahead log segment {} is corrupt at offset {offset}: {damage}", stored_name(.segment))]
    Corrupt { segment: String, offset: u64, damage: Damage },
    #[error(
        "write-ahead log segment {} belongs to member {:x} of cluster {:x}, \
         not to member {:x} of cluster {:x}",
        stored_name(.segment), found.member_id, found.cluster_id, expected.member_id, expected.cluster_id
    )]
    Identity { segment: String, found: Identity, expected: Identity },
    #[error(
        "write-ahead log segment {} has format version {found}, \
         this program knows {supported}",
        stored_name(.segment)
    )]
    Version { segment: String, found: u32, supported: u32 },
    /// The checksum of a frame is valid, but the kind of the frame is unknown.
    #[error(
        "write-ahead log segment {} has a frame of unknown kind {kind} at offset {offset}",
        stored_name(.segment)
    )]
    Kind { segment: String, offset: u64, kind: u32 },
    #[error("write-ahead log segment with sequence {sequence:x} is missing")]
    Missing { sequence: u64 },
    /// The request is inconsistent with the log's content. Nothing was changed.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// An earlier write or sync failed. The log is unusable until the member restarts.
    #[error("the write-ahead log failed before: {reason}")]
    Failed { reason: String },
    #[error("the write-ahead log is stopped")]
    Stopped,
}

/// What is wrong with a segment.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    /// The checksum of the header does not match.
    #[error("the header is damaged")]
    Header,
    #[error("the file is larger than a segment can be")]
    Length,
    #[error("the header does not match the file name")]
    Name,
    /// The segment's first frame, which summarises the log before it, is missing, damaged, or contradicts earlier
    /// segments.
    #[error("the checkpoint is damaged or contradicts the segments before")]
    Checkpoint,
    /// A frame is corrupt. It cannot be a torn write: a later batch exists, or all its sectors were written.
    #[error("a frame is damaged, and no interrupted write explains that")]
    Frame,
    /// The checksum matches, but the content is invalid.
    #[error("the content of a frame cannot be decoded")]
    Content,
    /// An entry is corrupt when it is read back, although it was valid when it was written or recovered.
    #[error("an entry has changed since it was written")]
    Entry,
    /// The frame is valid by itself, but contradicts the log before it.
    #[error("a frame is inconsistent with the preceding log: {0}")]
    Order(Refusal),
}

/// Why a request is inconsistent with the log's content.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Entries must be consecutive. Only an installed snapshot may leave a gap.
    #[error("cannot append entry {found}: the next entry must be {expected}")]
    Gap { expected: u64, found: u64 },
    /// Terms never decrease along a log.
    #[error("entry {index} has term {found}, less than term {before} before it")]
    Term { index: u64, before: u64, found: u64 },
    /// The entry is beyond the end of the log.
    #[error("there is no entry {index}")]
    Absent { index: u64 },
    #[error("entry {index} is gone, the log is purged up to {purged}")]
    Purged { index: u64, purged: u64 },
    /// The log contains another entry at this index.
    #[error("entry {} has term {} here, not {}", found.index, found.term, expected.term)]
    Conflict { found: Position, expected: Position },
    /// Committed entries cannot be truncated.
    #[error("cannot remove entry {index}: entry {committed} is committed")]
    Committed { index: u64, committed: u64 },
    /// The entry is larger than a frame can be.
    #[error("{bytes} bytes are more than the {bytes_max} that a frame can hold")]
    TooLarge { bytes: usize, bytes_max: usize },
}

/// Returns a `map_err` closure that adds the operation and the file name to an I/O error.
pub(super) fn failed(operation: &'static str, file: &str) -> impl FnOnce(io::Error) -> Error {
    let file = file.to_owned();
    move |source| Error::Io { operation, file, source }
}
