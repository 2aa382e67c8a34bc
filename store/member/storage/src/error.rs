//! The errors of the storage.

use std::io;
use std::sync::Arc;

use super::history::Damage;

pub(super) const SYNC: &str = "sync";
pub(super) const SYNC_DIRECTORY: &str = "sync the directory";

/// An error of the storage.
///
/// Once the storage is open, `Io`, `Database`, `Damaged` and `LogClosed` are fatal:
/// [`Storage::failed`](super::Storage::failed) also reports them, and all later calls return `Failed`.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The disk failed an operation on a file.
    #[error("{file}: cannot {operation}: {source}")]
    Io {
        file: String,
        /// The failed operation, as an infinitive that follows "cannot" in the message.
        operation: &'static str,
        source: io::Error,
    },
    /// redb failed an operation on a file of format 1, usually because of the disk.
    #[error("{file}: cannot {operation}: {source}")]
    Database {
        file: String,
        /// The failed operation, as an infinitive that follows "cannot" in the message.
        operation: &'static str,
        source: Box<redb::Error>,
    },
    /// The content is damaged, or detcd did not write the file.
    #[error("{file}: damaged, or not a database of detcd: {reason}")]
    Damaged { file: String, reason: String },
    #[error("{file}: written in format {found}, this version reads up to format {supported}")]
    NewerFormat { file: String, found: u32, supported: u32 },
    #[error("{file}: belongs to cluster {found:x}, not to cluster {expected:x}")]
    OtherCluster { file: String, found: u64, expected: u64 },
    /// The file belongs to another member of the same cluster.
    #[error("{file}: belongs to member {found:x}, this is member {expected:x}")]
    OtherMember { file: String, found: u64, expected: u64 },
    /// A received snapshot cannot be installed. The state is unchanged.
    #[error("snapshot refused: {0}")]
    Snapshot(#[from] SnapshotError),
    /// An earlier call on this reader or writer was cancelled or failed.
    #[error("the snapshot transfer was interrupted by an earlier cancelled or failed call")]
    Interrupted,
    /// The write-ahead log closed while the storage was waiting for entries to become durable in the log.
    #[error("the log closed while index {wanted} was waiting to be flushed")]
    LogClosed { wanted: u64 },
    /// The storage failed earlier, so the member must stop.
    #[error("storage failed earlier: {0}")]
    Failed(Arc<str>),
    /// The disk has no room for a copy or a received snapshot. The state is unchanged.
    #[error("{file}: no space left on device")]
    Full { file: String },
    /// A received snapshot replaced the state during a defragmentation.
    #[error("the state was replaced while it was copied")]
    Replaced,
    /// No entry was ever applied.
    #[error("nothing was applied yet")]
    Empty,
    #[error("storage is stopped")]
    Stopped,
}

impl Error {
    pub(super) fn is_fatal(&self) -> bool {
        matches!(self, Self::Io { .. } | Self::Database { .. } | Self::Damaged { .. })
            && self.repairable().is_none()
    }

    /// Whether stored data is wrong or unreadable.
    pub(super) fn is_damage(&self) -> bool {
        matches!(self, Self::Damaged { .. } | Self::Io { operation: "read", .. })
    }

    /// The damage after whose repair the failed step can be repeated.
    pub(super) fn repairable(&self) -> Option<&Damage> {
        let Self::Io { source, .. } = self else { return None };
        source.get_ref()?.downcast_ref()
    }

    /// Converts a disk-full error to [`Self::Full`], which is not fatal. Use this only for data that no commit
    /// covers yet.
    pub(super) fn in_unused_file(self) -> Self {
        let kind = match &self {
            // A failed sync of the directory may also have lost the names of other files.
            Self::Io { operation: SYNC_DIRECTORY, .. } => return self,
            Self::Io { source, .. } => source.kind(),
            Self::Database { source, .. } => match &**source {
                redb::Error::Io(source) => source.kind(),
                _ => return self,
            },
            _ => return self,
        };
        match self {
            Self::Io { file, .. } | Self::Database { file, .. }
                if matches!(kind, io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) =>
            {
                Self::Full { file }
            }
            error => error,
        }
    }
}

pub(super) fn io_error<'a>(
    name: &'a str,
    operation: &'static str,
) -> impl Fn(io::Error) -> Error + 'a {
    move |source| Error::Io { file: name.to_owned(), operation, source }
}

pub(super) fn damaged(name: &str, reason: &str) -> Error {
    Error::Damaged { file: name.to_owned(), reason: reason.to_owned() }
}

/// Why a received snapshot is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The stream does not begin like a snapshot.
    #[error("not a snapshot of detcd")]
    Foreign,
    #[error("written in format {found}, this version reads up to format {supported}")]
    NewerFormat { found: u32, supported: u32 },
    #[error("taken in cluster {found:x}, this is cluster {expected:x}")]
    OtherCluster { found: u64, expected: u64 },
    /// The stream ended without an end frame.
    #[error("ends after {bytes} bytes without an end frame")]
    Torn { bytes: u64 },
    /// A frame of this kind is not allowed at this point in the stream.
    #[error("unexpected frame of kind {kind} at byte {offset}")]
    Frame { kind: u8, offset: u64 },
    #[error("undecodable frame of kind {kind} at byte {offset}")]
    Content { kind: u8, offset: u64 },
    #[error("frame of {len} bytes at byte {offset}, the limit is {max}")]
    TooLong { len: u64, offset: u64, max: u64 },
    #[error("checksum {found:08x}, computed {expected:08x}")]
    Checksum { found: u32, expected: u32 },
    /// The counts in the end frame differ from the number of received rows and metadata values.
    #[error(
        "holds {rows} rows and {meta} metadata values, its end frame says {rows_said} and {meta_said}"
    )]
    Counts { rows: u64, meta: u64, rows_said: u64, meta_said: u64 },
    /// The snapshot is older than the applied state.
    #[error("covers index {found}, index {applied} is applied here")]
    Behind { found: u64, applied: u64 },
}
