//! Names and creates the files of a database, and removes them after their last use.

use std::io::ErrorKind;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use detcd_runtime::{Disk, File};
use tokio::sync::Notify;

use super::error::{Error, SYNC, SYNC_DIRECTORY, damaged, io_error};
use super::repair::RowSource;

/// The root of the database: the manifest in format 2, and the redb file in format 1. With one name for both, a rename
/// changes the format atomically, and an earlier release cannot mistake a directory of format 2 for an empty one.
pub const STATE_FILE: &str = "state.redb";

/// The name prefix of a root that is not in use yet.
const DRAFT_PREFIX: &str = "state.redb.new-";

/// Whether the file belongs to a database.
pub fn owns(name: &str) -> bool {
    name == STATE_FILE || is_draft(name) || segment_id(name).is_some()
}

pub(super) fn is_draft(name: &str) -> bool {
    name.strip_prefix(DRAFT_PREFIX)
        .is_some_and(|n| !n.is_empty() && n.bytes().all(|byte| byte.is_ascii_digit()))
}

pub(super) fn draft_name(id: u64) -> String {
    format!("{DRAFT_PREFIX}{id}")
}

pub(super) fn segment_name(id: u64) -> String {
    format!("state-{id:010}.seg")
}

pub(super) fn segment_id(name: &str) -> Option<u64> {
    let id = name.strip_prefix("state-")?.strip_suffix(".seg")?.parse().ok()?;
    (name == segment_name(id)).then_some(id)
}

pub(super) fn list(disk: &dyn Disk) -> Result<Vec<String>, Error> {
    disk.list().map_err(io_error(STATE_FILE, "list the directory"))
}

pub(super) fn sync_dir(disk: &dyn Disk) -> Result<(), Error> {
    disk.sync_dir().map_err(io_error(STATE_FILE, SYNC_DIRECTORY))
}

/// Removes the files durably. A missing file is no error.
pub(super) fn remove(disk: &dyn Disk, names: &[String]) -> Result<(), Error> {
    for name in names {
        match disk.remove(name) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            removed => removed.map_err(io_error(name, "remove the file"))?,
        }
    }
    if names.is_empty() { Ok(()) } else { sync_dir(disk) }
}

/// Gives out the ids of new files, and collects the names of files that are no longer used.
#[derive(Debug, Default)]
pub(super) struct Registry {
    next_id: AtomicU64,
    unused: Mutex<Vec<String>>,
    /// Wakes the task that frees space.
    pub(super) wake: Notify,
    /// Without a source, damage in any file is fatal.
    pub(super) source: OnceLock<Box<dyn RowSource>>,
}

impl Registry {
    pub(super) fn new_id(&self) -> u64 {
        self.next_id.fetch_add(1, Ordering::Relaxed)
    }

    pub(super) fn reserve(&self, id: u64) {
        self.next_id.fetch_max(id.saturating_add(1), Ordering::Relaxed);
    }

    pub(super) fn claim(self: &Arc<Self>, name: String) -> Claim {
        Claim { name, registry: Some(Arc::clone(self)) }
    }

    pub(super) fn unused(&self) -> MutexGuard<'_, Vec<String>> {
        self.unused.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Keeps a file from being removed. Dropping the claim only lists the file as unused, so any thread may drop it.
#[derive(Debug)]
pub(super) struct Claim {
    pub(super) name: String,
    registry: Option<Arc<Registry>>,
}

impl Claim {
    pub(super) fn is_repairable(&self) -> bool {
        self.registry.as_ref().is_some_and(|it| it.source.get().is_some())
    }

    /// Durably replaces [`STATE_FILE`] with this file.
    pub(super) fn publish(mut self, disk: &dyn Disk) -> Result<(), Error> {
        disk.rename(&self.name, STATE_FILE).map_err(io_error(&self.name, "rename the file"))?;
        self.registry = None;
        sync_dir(disk)
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        if let Some(registry) = &self.registry {
            registry.unused().push(std::mem::take(&mut self.name));
            registry.wake.notify_one();
        }
    }
}

/// An open file whose errors contain its name.
#[derive(Debug, Clone)]
pub(super) struct NamedFile {
    file: Arc<dyn File>,
    name: String,
    is_uncached: bool,
}

impl NamedFile {
    pub(super) fn open(disk: &dyn Disk, name: &str) -> Result<Self, Error> {
        let file = disk.open(name, false).map_err(io_error(name, "open the file"))?;
        Ok(Self { file, name: name.to_owned(), is_uncached: false })
    }

    pub(super) fn create(disk: &dyn Disk, name: &str) -> Result<Self, Error> {
        let file = disk.open(name, true).map_err(io_error(name, "create the file"))?;
        Ok(Self { file, name: name.to_owned(), is_uncached: false })
    }

    /// The same file, with reads that reach the device.
    pub(super) fn uncached(&self) -> Self {
        Self { is_uncached: true, ..self.clone() }
    }

    pub(super) fn len(&self) -> Result<u64, Error> {
        self.file.len().map_err(io_error(&self.name, "read the length"))
    }

    pub(super) fn truncate(&self, len: u64) -> Result<(), Error> {
        self.file.set_len(len).map_err(io_error(&self.name, "truncate the file"))
    }

    pub(super) fn read(&self, offset: u64, buffer: &mut [u8]) -> Result<(), Error> {
        let read = match self.is_uncached {
            true => self.file.read_uncached_at(offset, buffer),
            false => self.file.read_at(offset, buffer),
        };
        read.map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof => self.damaged("the file is too short"),
            _ => io_error(&self.name, "read")(error),
        })
    }

    pub(super) fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> bool {
        self.file.read_cached_at(offset, buffer)
    }

    pub(super) fn prefetch(&self, span: Range<usize>) -> bool {
        self.file.prefetch(span.start as u64, span.len() as u64)
    }

    pub(super) fn write(&self, offset: u64, data: &[u8]) -> Result<(), Error> {
        self.file.write_at(offset, data).map_err(io_error(&self.name, "write"))
    }

    pub(super) fn sync(&self) -> Result<(), Error> {
        self.file.sync().map_err(io_error(&self.name, SYNC))
    }

    pub(super) fn damaged(&self, reason: &str) -> Error {
        damaged(&self.name, reason)
    }
}
