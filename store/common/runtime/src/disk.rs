//! The interface to a member's data directory.

use std::fmt::Debug;
use std::io;
use std::sync::Arc;

/// The names of all write-ahead log files start with this prefix, so a [`Disk`] can store them separately.
pub const WAL_PREFIX: &str = "wal-";

pub(crate) const SEGMENT_SUFFIX: &str = ".log";

/// Splits a name after the two numbers of a log segment.
pub(crate) fn split_segment_name(name: &str) -> Option<(&str, &str)> {
    let (stem, rest) = name.split_at(name.find('.').unwrap_or(name.len()));
    let (sequence, index) = stem.strip_prefix(WAL_PREFIX)?.split_once('-')?;
    let is_number = |it: &str| it.len() == 16 && it.bytes().all(|byte| byte.is_ascii_hexdigit());
    (is_number(sequence) && is_number(index)).then_some((stem, rest))
}

/// The name that an operator sees in a directory of data format 3, where no file has the suffix `.log`.
pub fn stored_name(name: &str) -> String {
    match split_segment_name(name) {
        Some((stem, rest)) => [stem, rest.strip_prefix(SEGMENT_SUFFIX).unwrap_or(rest)].concat(),
        None => name.to_owned(),
    }
}

/// Gives `to` the content of `from`, without a sync.
pub fn copy_file(from: &dyn File, to: &dyn File) -> io::Result<()> {
    const CHUNK_BYTES: usize = 1 << 20;
    let (len, mut buffer) = (from.len()?, vec![0; CHUNK_BYTES]);
    for offset in (0..len).step_by(CHUNK_BYTES) {
        let chunk = &mut buffer[..(len - offset).min(CHUNK_BYTES as u64) as usize];
        from.read_at(offset, chunk)?;
        to.write_at(offset, chunk)?;
    }
    to.set_len(len)
}

/// A flat directory of files.
///
/// Fault model: creations, renames and removals survive a crash only after [`Disk::sync_dir`] has returned; before
/// that, each of them may or may not have happened. Any call may fail. After a failed sync, data may be lost although
/// it can still be read, so the caller must stop and never retry.
///
/// Names are plain file names without separators. Calls block; see [`Runtime::blocking`](super::Runtime::blocking).
pub trait Disk: Send + Sync + Debug + 'static {
    /// Opens a file for reading and writing; `create` creates a missing file.
    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn File>>;
    /// Renames a file, and replaces `to` if it exists.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Returns the names of all files, sorted.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Makes all creations, renames and removals durable.
    fn sync_dir(&self) -> io::Result<()>;
    /// Reads a file whose path is given in the configuration, such as a certificate. The path is not relative to the
    /// data directory.
    fn read_outside(&self, path: &str) -> io::Result<Vec<u8>> {
        let _ = path;
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Whether other programs see the log's files as `*.log`, as in data formats 1 and 2.
    fn has_log_suffix(&self) -> bool {
        false
    }
    /// Durably changes [`Self::has_log_suffix`]. Open files and the names in all other calls are not affected.
    fn set_log_suffix(&self, keeps_suffix: bool) -> io::Result<()> {
        let _ = keeps_suffix;
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// An open file.
///
/// Fault model: a write is visible to later reads at once, but survives a crash only after [`File::sync`] has returned.
/// After a crash, each unsynced 512-byte sector holds its synced content or any later version. An unsynced change of
/// the length may be lost. Reads may fail or return damaged data.
///
/// Calls are synchronous, because the storage engine and fsync are synchronous.
#[expect(clippy::len_without_is_empty, reason = "no caller needs it")]
pub trait File: Send + Sync + Debug + 'static {
    fn len(&self) -> io::Result<u64>;
    /// Truncates the file or extends it with zeros.
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// Fills `buffer` from `offset`; `UnexpectedEof` if the file is too short.
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
    /// Like [`Self::read_at`], but never waits for the device, so any task may call it. Returns false if the data is
    /// not in memory, or after any error. The content of `buffer` is then unspecified.
    fn read_cached_at(&self, offset: u64, buffer: &mut [u8]) -> bool {
        let _ = (offset, buffer);
        false
    }
    /// Asks the device for a range that will soon be read, without waiting for it. Returns false if that was needless,
    /// because the range begins in memory, or impossible.
    fn prefetch(&self, offset: u64, len: u64) -> bool {
        let _ = (offset, len);
        false
    }
    /// Like [`Self::read_at`], but reads the device even if the operating system has the data in memory.
    fn read_uncached_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.read_at(offset, buffer)
    }
    /// Writes all of `data` at `offset` and extends the file if necessary.
    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()>;
    /// Makes all writes and the length durable.
    fn sync(&self) -> io::Result<()>;
}
