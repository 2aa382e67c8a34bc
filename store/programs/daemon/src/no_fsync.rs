//! `--unsafe-no-fsync`: a disk that skips every sync, for tests and benchmarks of clients.

use std::io;
use std::sync::Arc;

use detcd_node::runtime::{Disk, File};

#[derive(Debug)]
pub(crate) struct Unsynced<T: ?Sized>(pub(crate) Arc<T>);

impl Disk for Unsynced<dyn Disk> {
    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(Unsynced(self.0.open(name, create)?)))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.0.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.remove(name)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.0.list()
    }

    fn sync_dir(&self) -> io::Result<()> {
        Ok(())
    }

    fn has_log_suffix(&self) -> bool {
        self.0.has_log_suffix()
    }

    fn set_log_suffix(&self, keeps_suffix: bool) -> io::Result<()> {
        self.0.set_log_suffix(keeps_suffix)
    }

    fn read_outside(&self, path: &str) -> io::Result<Vec<u8>> {
        self.0.read_outside(path)
    }
}

impl File for Unsynced<dyn File> {
    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.0.read_at(offset, buffer)
    }

    fn read_cached_at(&self, offset: u64, buffer: &mut [u8]) -> bool {
        self.0.read_cached_at(offset, buffer)
    }

    fn prefetch(&self, offset: u64, len: u64) -> bool {
        self.0.prefetch(offset, len)
    }

    fn read_uncached_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.0.read_uncached_at(offset, buffer)
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.0.write_at(offset, data)
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}
