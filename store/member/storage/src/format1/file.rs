//! Adapts a [`Disk`](detcd_runtime::Disk) file for redb.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use detcd_runtime::File;

/// redb's storage backend for a file. It implements no locks, because the member has exclusive access to its data
/// directory.
#[derive(Debug)]
pub(super) struct RedbFile {
    file: Arc<dyn File>,
    /// Once this is set, all calls fail without touching the disk.
    is_abandoned: Arc<AtomicBool>,
}

impl RedbFile {
    pub(super) fn new(file: Arc<dyn File>, is_abandoned: Arc<AtomicBool>) -> Self {
        Self { file, is_abandoned }
    }

    fn usable(&self) -> io::Result<&dyn File> {
        if self.is_abandoned.load(Ordering::Relaxed) {
            return Err(io::Error::other("the file is abandoned"));
        }
        Ok(&*self.file)
    }
}

impl redb::StorageBackend for RedbFile {
    fn len(&self) -> io::Result<u64> {
        self.usable()?.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.usable()?.read_at(offset, out)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.usable()?.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.usable()?.sync()
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.usable()?.write_at(offset, data)
    }
}
