//! An open redb file.
//!
//! A commit has two phases: redb syncs the pages before it writes the header that refers to them. redb stores the list
//! of used pages only when it closes the file. After a crash, it reads the whole file to find them.

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use detcd_runtime::{Disk, File};
use redb::{ReadableDatabase, TableDefinition};

use super::changes::{self, Content};
use super::file::RedbFile;
use super::header::Header;
use super::value_checksum;
use crate::catch_panic::guarded;
use crate::delta::Delta;
use crate::error::{Error, damaged, io_error};
use crate::files::STATE_FILE;
use crate::last_applied::{Identity, LastApplied};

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

/// The newest version of the tables. Version 1 has no checksum of the whole state.
pub(super) const FORMAT_VERSION: u32 = 2;

/// Dropping this without [`Self::close`] writes nothing.
#[derive(Debug)]
pub(crate) struct Redb {
    /// `None` only while the file is being closed.
    redb: Option<redb::Database>,
    /// Keeps redb from using the file.
    is_abandoned: Arc<AtomicBool>,
    /// Stays set if a commit panics.
    is_suspect: AtomicBool,
    file: Arc<dyn File>,
    name: String,
}

impl Redb {
    /// The file must not be empty, because redb would initialize it.
    pub(crate) fn open(disk: &dyn Disk, cache_bytes: usize) -> Result<Self, Error> {
        let file = disk.open(STATE_FILE, false).map_err(io_error(STATE_FILE, "open the file"))?;
        Self::with_file(file, STATE_FILE, cache_bytes)
    }

    pub(super) fn create(disk: &dyn Disk, name: &str, cache_bytes: usize) -> Result<Self, Error> {
        let file = disk.open(name, true).map_err(io_error(name, "create the file"))?;
        Self::with_file(file, name, cache_bytes)
    }

    fn with_file(file: Arc<dyn File>, name: &str, cache_bytes: usize) -> Result<Self, Error> {
        let is_abandoned = Arc::default();
        let redb = redb::Builder::new()
            .set_cache_size(cache_bytes)
            .create_with_backend(RedbFile::new(Arc::clone(&file), Arc::clone(&is_abandoned)))
            .map_err(|error| open_error(name, error))?;
        Ok(Self {
            redb: Some(redb),
            is_abandoned,
            is_suspect: false.into(),
            file,
            name: name.to_owned(),
        })
    }

    /// Creates the header, which becomes durable with the next commit.
    pub(super) fn initialize(&self, owner: Identity, received: Option<u64>) -> Result<(), Error> {
        let fill = || -> Result<(), redb::Error> {
            let mut write = self.redb().begin_write()?;
            write.set_durability(redb::Durability::None)?;
            let mut about = write.open_table(ABOUT)?;
            let fields =
                [(FORMAT, FORMAT_VERSION.to_le_bytes().into()), (IDENTITY, owner.encode())];
            let received = received.map(|index| (RECEIVED, index.to_le_bytes().into()));
            for (name, value) in fields.into_iter().chain(received) {
                about.insert(name, &*value_checksum::seal(name.as_bytes(), &value))?;
            }
            Content::default().write(&mut about, true)?;
            drop(about);
            Ok(write.commit()?)
        };
        fill().map_err(self.error("initialize"))
    }

    pub(crate) fn owner(&self) -> Result<Identity, Error> {
        Header::open(self, &self.begin_read()?)?.owner()
    }

    pub(super) fn begin_read(&self) -> Result<redb::ReadTransaction, Error> {
        self.redb().begin_read().map_err(self.error("begin a read"))
    }

    /// Writes the changes and the last applied entry in one durable transaction.
    pub(crate) fn commit(
        &self,
        delta: &Delta,
        last_applied: Option<&LastApplied>,
    ) -> Result<(), Error> {
        let commit = || -> Result<(), redb::Error> {
            let mut write = self.redb().begin_write()?;
            write.set_two_phase_commit(true);
            changes::apply(&write, delta, last_applied)?;
            Ok(write.commit()?)
        };
        self.is_suspect.store(true, Ordering::Relaxed);
        let committed = commit();
        self.is_suspect.store(false, Ordering::Relaxed);
        committed.map_err(self.error("commit"))
    }

    pub(crate) fn len(&self) -> Result<u64, Error> {
        self.file.len().map_err(io_error(&self.name, "read the length"))
    }

    /// Closes the file durably.
    pub(crate) fn close(mut self) -> Result<(), Error> {
        drop(self.redb.take());
        self.file.sync().map_err(io_error(&self.name, "sync"))
    }

    fn redb(&self) -> &redb::Database {
        self.redb.as_ref().expect("the database is open until it is dropped")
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

impl Drop for Redb {
    fn drop(&mut self) {
        let Some(redb) = self.redb.take() else { return };
        self.is_abandoned.store(true, Ordering::Relaxed);
        if std::thread::panicking() || *self.is_suspect.get_mut() {
            // redb may panic twice while it closes a damaged file, which would abort the process. The leak does no
            // harm, because the member is about to stop.
            std::mem::forget(redb);
        } else if let Err(error) = guarded(move || {
            drop(redb);
            Ok(())
        }) {
            tracing::error!(%error, "closing the database failed");
        }
    }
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
