//! Adds several files to a directory atomically.
//!
//! The files are written under temporary names, and creating a marker file is the commit point. A member that finds the
//! marker at startup finishes renaming the files and then removes the marker.

use std::io;
use std::sync::Arc;

use detcd_runtime::{Disk, File};
use detcd_storage as storage;

/// The suffix of temporary file names. A prefix would not work, because `SplitDisk` uses the start of a file's name to
/// decide whether the file belongs in `--wal-dir`.
const SUFFIX: &str = ".taken-over";
const MARKER: &str = "takeover";
/// A staged file that declares the staged database a durable, verified copy of a running etcd.
/// It holds the copy's last entry, because a restored cluster can repeat IDs, terms and indexes.
pub(super) const VERIFIED: &str = "verified";

/// The name of the new database before [`publish`].
pub fn staged_state() -> String {
    temporary(storage::STATE_FILE)
}

/// Whether the file belongs to the database, before or after [`publish`].
pub fn is_database_file(name: &str) -> bool {
    name == temporary(VERIFIED) || storage::owns(name.strip_suffix(SUFFIX).unwrap_or(name))
}

/// A disk that transparently appends `SUFFIX` to every file name.
#[derive(Debug)]
pub(super) struct Staging {
    pub(super) disk: Arc<dyn Disk>,
}

fn temporary(name: &str) -> String {
    format!("{name}{SUFFIX}")
}

fn staged(disk: &dyn Disk) -> io::Result<Vec<String>> {
    let names = disk.list()?;
    Ok(names.iter().filter_map(|name| name.strip_suffix(SUFFIX)).map(str::to_owned).collect())
}

/// Whether the marker file exists: all converted files are written, but [`conclude`] has not run yet.
pub fn is_staged(disk: &dyn Disk) -> io::Result<bool> {
    Ok(disk.list()?.iter().any(|name| name == MARKER))
}

pub(super) fn mark_verified(staged: &dyn Disk, last_entry: &[u8]) -> io::Result<()> {
    staged.sync_dir()?;
    let file = staged.open(VERIFIED, true)?;
    file.write_at(0, last_entry)?;
    file.sync()?;
    staged.sync_dir()
}

pub(super) fn has_verified_copy(disk: &dyn Disk) -> io::Result<bool> {
    Ok(staged(disk)?.iter().any(|name| name == VERIFIED))
}

/// Keeps only the verified copy.
pub(super) fn discard_log(disk: &dyn Disk) -> io::Result<()> {
    for name in staged(disk)?.iter().filter(|name| *name != VERIFIED && !storage::owns(name)) {
        disk.remove(&temporary(name))?;
    }
    disk.sync_dir()
}

/// Removes the files of an interrupted or failed attempt.
pub(super) fn discard(disk: &dyn Disk) -> io::Result<()> {
    if has_verified_copy(disk)? {
        disk.remove(&temporary(VERIFIED))?;
        disk.sync_dir()?;
    }
    for name in staged(disk)? {
        disk.remove(&temporary(&name))?;
    }
    disk.sync_dir()
}

/// Creates the marker file, which declares the staged files complete. They must already be durable.
pub(super) fn complete(disk: &dyn Disk) -> io::Result<()> {
    disk.sync_dir()?;
    disk.open(MARKER, true)?.sync()?;
    disk.sync_dir()
}

/// Gives the complete files their final names. Repeating this after a crash is safe.
pub fn publish(disk: &dyn Disk) -> io::Result<()> {
    for name in staged(disk)? {
        match name.as_str() {
            VERIFIED => disk.remove(&temporary(&name))?,
            _ => disk.rename(&temporary(&name), &name)?,
        }
    }
    disk.sync_dir()
}

/// Completes the takeover by removing the marker file.
pub fn conclude(disk: &dyn Disk) -> io::Result<()> {
    disk.remove(MARKER)?;
    disk.sync_dir()
}

impl Disk for Staging {
    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn File>> {
        self.disk.open(&temporary(name), create)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.disk.rename(&temporary(from), &temporary(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.disk.remove(&temporary(name))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        staged(&*self.disk)
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.disk.sync_dir()
    }
}
