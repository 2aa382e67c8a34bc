//! Adapts a [`Disk`](crate::runtime::Disk) file for redb.

use std::io;
use std::sync::Arc;

use crate::runtime::File;

/// redb's storage backend for a file. It implements no locks, because the member has exclusive access to its data
/// directory.
#[derive(Debug)]
pub(super) struct RedbFile(pub(super) Arc<dyn File>);

impl redb::StorageBackend for RedbFile {
    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.0.read_at(offset, out)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync()
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.0.write_at(offset, data)
    }
}
