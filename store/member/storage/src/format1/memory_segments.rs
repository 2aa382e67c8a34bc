//! Keeps the segments in memory if the disk has no room for them. This loses nothing in data format 1, because the redb
//! file has all rows.

use std::io;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use detcd_runtime::{Disk, File};

use crate::files::segment_id;

/// Beyond this size, the segments report a full disk. A store within the default quota fits, with its removed rows.
const BYTES_MAX: usize = 3 << 30;

/// A segment on this disk has no name, and exists only while it is open.
#[derive(Debug)]
pub(crate) struct MemorySegments {
    disk: Arc<dyn Disk>,
    used: Arc<AtomicUsize>,
}

impl MemorySegments {
    pub(crate) fn new(disk: Arc<dyn Disk>) -> Self {
        Self { disk, used: Arc::default() }
    }
}

impl Disk for MemorySegments {
    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn File>> {
        match segment_id(name) {
            Some(_) if create => {
                Ok(Arc::new(MemoryFile { bytes: Mutex::default(), used: Arc::clone(&self.used) }))
            }
            _ => self.disk.open(name, create),
        }
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.disk.remove(name)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.disk.list()
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.disk.sync_dir()
    }
}

#[derive(Debug)]
struct MemoryFile {
    bytes: Mutex<Vec<u8>>,
    /// The size of all segments.
    used: Arc<AtomicUsize>,
}

impl Drop for MemoryFile {
    fn drop(&mut self) {
        self.used.fetch_sub(self.bytes().len(), Relaxed);
    }
}

impl MemoryFile {
    fn bytes(&self) -> MutexGuard<'_, Vec<u8>> {
        self.bytes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl File for MemoryFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.bytes().len() as u64)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let (mut bytes, len) = (self.bytes(), len as usize);
        let after = |used| Some(used - bytes.len() + len).filter(|it| *it <= BYTES_MAX);
        self.used.fetch_update(Relaxed, Relaxed, after).map_err(|_| io::ErrorKind::StorageFull)?;
        bytes.resize(len, 0);
        Ok(())
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let bytes = self.bytes();
        io::Read::read_exact(&mut bytes.get(offset as usize..).unwrap_or_default(), buffer)
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.set_len(self.len()?.max(offset + data.len() as u64))?;
        self.bytes()[offset as usize..][..data.len()].copy_from_slice(data);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}
