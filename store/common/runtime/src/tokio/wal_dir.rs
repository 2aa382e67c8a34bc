//! Stores the write-ahead log in a separate directory (`--wal-dir`), which may be on another disk.

use std::io;
use std::sync::Arc;

use super::DirectoryDisk;
use crate::{Disk, File, WAL_PREFIX};

#[derive(Debug)]
pub struct SplitDisk {
    pub data: DirectoryDisk,
    /// Contains only the files of the log.
    pub log: DirectoryDisk,
}

impl SplitDisk {
    pub(super) fn place_of(&self, name: &str) -> &DirectoryDisk {
        if name.starts_with(WAL_PREFIX) { &self.log } else { &self.data }
    }
}

impl Disk for SplitDisk {
    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn File>> {
        self.place_of(name).open(name, create)
    }

    /// Both names must belong to the same directory.
    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.place_of(from).rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.place_of(name).remove(name)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = self.data.list()?;
        names.retain(|name| !name.starts_with(WAL_PREFIX));
        names.extend(self.log.list()?.into_iter().filter(|name| name.starts_with(WAL_PREFIX)));
        names.sort();
        Ok(names)
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.log.sync_dir()?;
        self.data.sync_dir()
    }

    fn has_log_suffix(&self) -> bool {
        self.log.has_log_suffix()
    }

    fn set_log_suffix(&self, keeps_suffix: bool) -> io::Result<()> {
        self.log.set_log_suffix(keeps_suffix)
    }

    fn read_outside(&self, path: &str) -> io::Result<Vec<u8>> {
        self.data.read_outside(path)
    }
}
