//! Adapts a [`Disk`](crate::runtime::Disk) file for redb.

use std::io;
use std::sync::Arc;

use super::page_checksums::PageChecksums;
use crate::runtime::File;

/// redb's storage backend for a file. It implements no locks, because the member has exclusive access to its data
/// directory.
#[derive(Debug)]
pub(super) struct RedbFile {
    file: Arc<dyn File>,
    pages: PageChecksums,
}

impl RedbFile {
    pub(super) fn new(file: Arc<dyn File>) -> Self {
        Self { file, pages: PageChecksums::default() }
    }
}

impl redb::StorageBackend for RedbFile {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.file.read_at(offset, out)?;
        self.pages.verify(offset, out)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.pages.truncate(len);
        self.file.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync()
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.file.write_at(offset, data)?;
        self.pages.written(offset, data);
        Ok(())
    }
}
