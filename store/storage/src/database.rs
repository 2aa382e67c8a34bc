//! Stores a state in the tables of one redb file.
//!
//! - `history`: revision → row.
//! - `meta`: the machine's metadata.
//! - `about`: the header, with format, owner, last applied entry, size and checksum.
//!
//! Each commit contains rows, metadata, removals and the last applied entry together. A commit has two phases: redb
//! syncs the pages before it writes the header that refers to them. Commits do not store the list of used pages,
//! because this would make small commits several times as expensive, especially in large files. redb stores the list
//! only when it closes the file. After a crash, it therefore reads the whole file and verifies all checksums, as bbolt
//! does without a synced freelist. If a page does not match the last commit, the file cannot be used, because two-phase
//! commits leave no older state to return to.

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use detcd_runtime::{Disk, File};
use redb::{ReadableDatabase, ReadableTableMetadata, TableDefinition, WriteTransaction};

use super::catch_panic::guarded;
use super::checksum::Checksum;
use super::delta::{Content, Delta};
use super::error::Error;
use super::file::RedbFile;
use super::last_applied::{Identity, LastApplied};
use super::page_checksums::PageChecksums;
use super::value_checksum;
use super::view::View;

pub(super) const HISTORY: TableDefinition<'_, &[u8; 16], &[u8]> = TableDefinition::new("history");
pub(super) const META: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("meta");
pub(super) const ABOUT: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("about");

pub(super) const FORMAT: &str = "format";
pub(super) const IDENTITY: &str = "identity";
pub(super) const LAST_APPLIED: &str = "mark";
/// Header key for the last log index of the snapshot from which this database was installed.
pub(super) const RECEIVED: &str = "received";
pub(super) const STORED: &str = "stored";
/// Header key for the highest value that [`STORED`] has had in this file. Older files lack it.
pub(super) const PEAK: &str = "peak";
/// Header key for the checksum of the whole state.
pub(super) const SUM: &str = "sum";

/// The format of new files, and the newest format that this version can read. Files of format 1 have no checksum of the
/// whole state.
pub(super) const FORMAT_VERSION: u32 = 2;

#[derive(Debug)]
pub(super) struct Database {
    /// The open database; `None` only while it is being closed.
    redb: Option<redb::Database>,
    /// Whether an error has occurred. If so, nothing more may be written.
    doomed: AtomicBool,
    /// Whether the file is useless after a drop: it was replaced, or it is new and still needs [`Self::close`].
    is_disposable: AtomicBool,
    /// Set when a disposable database is dropped, to keep redb from using the file.
    is_abandoned: Arc<AtomicBool>,
    file: Arc<dyn File>,
    pages: PageChecksums,
    name: String,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Size {
    /// File size in bytes.
    pub(super) total: u64,
    /// Total size of keys and values in bytes.
    pub(super) stored: u64,
    /// The highest value of `stored` since the file was created.
    pub(super) peak: u64,
}

impl Database {
    /// Opens an existing file. `pages` has the known CRCs of its pages.
    pub(super) fn open(
        disk: &dyn Disk,
        name: &str,
        cache_bytes: usize,
        pages: PageChecksums,
    ) -> Result<Self, Error> {
        let file = disk.open(name, false).map_err(io_error(name, "open the file"))?;
        if file.len().map_err(io_error(name, "read the length"))? == 0 {
            // redb would treat an empty file as a new database and initialize it.
            return Err(damaged(name, "the file is empty"));
        }
        Self::with_file(file, name, cache_bytes, pages)
    }

    /// Creates an empty database. Overwrites an existing file. Dropping the database without [`Self::close`] writes
    /// nothing, so it does not block a task that is cancelled.
    pub(super) fn create(disk: &dyn Disk, name: &str, cache_bytes: usize) -> Result<Self, Error> {
        let file = disk.open(name, true).map_err(io_error(name, "create the file"))?;
        file.set_len(0).map_err(io_error(name, "empty the file"))?;
        let database = Self::with_file(file, name, cache_bytes, PageChecksums::default())?;
        database.dispose();
        Ok(database)
    }

    fn with_file(
        file: Arc<dyn File>,
        name: &str,
        cache_bytes: usize,
        pages: PageChecksums,
    ) -> Result<Self, Error> {
        let is_abandoned = Arc::default();
        let redb = redb::Builder::new()
            .set_cache_size(cache_bytes)
            .create_with_backend(RedbFile::new(
                Arc::clone(&file),
                pages.clone(),
                Arc::clone(&is_abandoned),
            ))
            .map_err(|error| open_error(name, error))?;
        Ok(Self {
            redb: Some(redb),
            doomed: AtomicBool::new(false),
            is_disposable: AtomicBool::new(false),
            is_abandoned,
            file,
            pages,
            name: name.to_owned(),
        })
    }

    pub(super) fn pages(&self) -> PageChecksums {
        self.pages.clone()
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Creates the tables and stores the cluster id and member id. They become durable with the next commit.
    pub(super) fn initialize(&self, identity: Identity) -> Result<(), Error> {
        let write = self.begin_write(redb::Durability::None)?;
        self.fill_about(&write, identity).map_err(self.error("initialize"))?;
        write.commit().map_err(self.error("initialize"))
    }

    fn fill_about(&self, write: &WriteTransaction, identity: Identity) -> Result<(), redb::Error> {
        write.open_table(HISTORY)?;
        write.open_table(META)?;
        let mut about = write.open_table(ABOUT)?;
        let format = FORMAT_VERSION.to_le_bytes();
        about.insert(FORMAT, &*value_checksum::seal(FORMAT.as_bytes(), &format))?;
        about.insert(IDENTITY, &*value_checksum::seal(IDENTITY.as_bytes(), &identity.encode()))?;
        Content::default().write(&mut about, true)?;
        Ok(())
    }

    /// A consistent view of the last commit.
    pub(super) fn view(self: &Arc<Self>) -> Result<View, Error> {
        View::open(self)
    }

    pub(super) fn begin_read(&self) -> Result<redb::ReadTransaction, Error> {
        self.redb().begin_read().map_err(self.error("begin a read"))
    }

    /// Writes `delta`, which becomes durable with the next [`Self::commit`].
    pub(super) fn write(&self, delta: &Delta) -> Result<(), Error> {
        let write = self.begin_write(redb::Durability::None)?;
        delta.apply(&write, None).map_err(self.error("write"))?;
        write.commit().map_err(self.error("write"))
    }

    /// Writes the changes in `delta` and the last applied entry `last_applied` in one durable transaction.
    pub(super) fn commit(&self, delta: &Delta, last_applied: &LastApplied) -> Result<Size, Error> {
        let mut write = self.begin_write(redb::Durability::Immediate)?;
        write.set_two_phase_commit(true);
        let Content { stored, peak, .. } =
            delta.apply(&write, Some(last_applied)).map_err(self.error("commit"))?;
        // This reader makes redb free the replaced pages in the next commit. Otherwise redb would free them in an extra
        // commit in memory, after which each cache miss locks all 131 write buffers and large reads slow down.
        let _reader = self.begin_read()?;
        write.commit().map_err(self.error("commit"))?;
        Ok(Size { total: self.len()?, stored, peak })
    }

    /// Records that the state was installed from a snapshot that ends at log index `index`. The record becomes durable
    /// with the next [`Self::commit`].
    pub(super) fn note_received(&self, index: u64) -> Result<(), Error> {
        let write = self.begin_write(redb::Durability::None)?;
        let sealed = value_checksum::seal(RECEIVED.as_bytes(), &index.to_le_bytes());
        write
            .open_table(ABOUT)
            .map_err(redb::Error::from)
            .and_then(|mut about| Ok(about.insert(RECEIVED, &*sealed).map(drop)?))
            .map_err(self.error("write"))?;
        write.commit().map_err(self.error("write"))
    }

    pub(super) fn sync(&self) -> Result<(), Error> {
        let mut write = self.begin_write(redb::Durability::Immediate)?;
        write.set_two_phase_commit(true);
        write.commit().map_err(self.error("commit"))
    }

    /// Returns a closure that fsyncs the file. The closure uses no redb transaction, so it can run concurrently with
    /// further writes.
    pub(super) fn write_back(&self) -> impl FnOnce() -> Result<(), Error> + use<> {
        let (file, name) = (Arc::clone(&self.file), self.name.clone());
        move || file.sync().map_err(io_error(&name, "sync"))
    }

    pub(super) fn count_rows(&self) -> Result<u64, Error> {
        let read = self.begin_read()?;
        let history = read.open_table(HISTORY).map_err(self.error("count rows"))?;
        history.len().map_err(self.error("count rows"))
    }

    pub(super) fn sum(&self) -> Result<Checksum, Error> {
        let read = self.begin_read()?;
        let about = read.open_table(ABOUT).map_err(self.error("read the checksum"))?;
        let sum = about.get(SUM).map_err(self.error("read the checksum"))?;
        let bytes = sum
            .and_then(|sum| value_checksum::unseal(SUM.as_bytes(), sum.value())?.try_into().ok());
        bytes
            .map(Checksum::from_bytes)
            .ok_or_else(|| damaged(&self.name, "the checksum is missing"))
    }

    pub(super) fn len(&self) -> Result<u64, Error> {
        self.file.len().map_err(io_error(&self.name, "read the length"))
    }

    /// Closes the database durably.
    pub(super) fn close(mut self) -> Result<(), Error> {
        drop(self.redb.take());
        self.file.sync().map_err(io_error(&self.name, "sync"))
    }

    /// Marks the file as no longer needed, so that redb does not commit when the database is dropped. The last reader
    /// may drop the database on a runtime thread, where a commit would stall other tasks. Closing a large deleted file
    /// can still block that thread.
    pub(super) fn dispose(&self) {
        self.is_disposable.store(true, Ordering::Relaxed);
    }

    /// Prevents all further writes, including those that dropping the database would cause.
    pub(super) fn doom(&self) {
        self.doomed.store(true, Ordering::Relaxed);
    }

    fn redb(&self) -> &redb::Database {
        self.redb.as_ref().expect("the database is open until it is dropped")
    }

    fn begin_write(&self, durability: redb::Durability) -> Result<WriteTransaction, Error> {
        let mut write = self.redb().begin_write().map_err(self.error("begin a commit"))?;
        write.set_durability(durability).map_err(self.error("begin a commit"))?;
        Ok(write)
    }

    /// Converts any of redb's error types to an error that names the file and the operation.
    pub(super) fn error<E: Into<redb::Error>>(
        &self,
        operation: &'static str,
    ) -> impl Fn(E) -> Error + '_ {
        move |error| match error.into() {
            redb::Error::Io(error) if error.kind() == ErrorKind::InvalidData => {
                damaged(&self.name, &error.to_string())
            }
            error => {
                Error::Database { file: self.name.clone(), operation, source: Box::new(error) }
            }
        }
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        let Some(redb) = self.redb.take() else { return };
        self.is_abandoned.store(*self.is_disposable.get_mut(), Ordering::Relaxed);
        if self.doomed.load(Ordering::Relaxed) {
            // Closing would write to a damaged file or a failed disk. Leaking the database does no harm, because the
            // member is about to stop.
            std::mem::forget(redb);
        } else if let Err(error) = guarded(move || {
            drop(redb);
            Ok(())
        }) {
            tracing::error!(%error, "closing the database failed");
        }
    }
}

pub(super) fn io_error<'a>(
    name: &'a str,
    operation: &'static str,
) -> impl Fn(std::io::Error) -> Error + 'a {
    move |source| Error::Io { file: name.to_owned(), operation, source }
}

pub(super) fn damaged(name: &str, reason: &str) -> Error {
    Error::Damaged { file: name.to_owned(), reason: reason.to_owned() }
}

fn open_error(name: &str, error: redb::DatabaseError) -> Error {
    match redb::Error::from(error) {
        redb::Error::Io(source) if !is_damage(source.kind()) => {
            Error::Io { file: name.to_owned(), operation: "open the database", source }
        }
        redb::Error::Corrupted(reason) => damaged(name, &reason),
        error => damaged(name, &error.to_string()),
    }
}

/// Whether this error kind indicates corrupt content rather than a disk failure.
fn is_damage(kind: ErrorKind) -> bool {
    matches!(kind, ErrorKind::InvalidData | ErrorKind::UnexpectedEof)
}
