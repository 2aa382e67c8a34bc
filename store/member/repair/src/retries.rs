//! Repeats the failed disk calls that may succeed the second time.
//!
//! A call that finds the disk full first gets the space of damaged files that were set aside.
//! A read must fail twice to count as damage, because a member cannot return to its files once its rejoin has begun.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;

use detcd_runtime::{Disk, File};

use crate::set_aside;

/// Wraps a member's data directory.
pub fn reclaiming(disk: Arc<dyn Disk>) -> Arc<dyn Disk> {
    let spare = Arc::new(Spare { disk: Arc::clone(&disk), releases: AtomicU64::default() });
    Arc::new(Retrying { inner: disk, spare })
}

#[derive(Debug)]
struct Spare {
    disk: Arc<dyn Disk>,
    /// How often files were removed. Another thread may make the room that a call has missed.
    releases: AtomicU64,
}

impl Spare {
    /// Returns whether the disk was full.
    fn release_after<T>(&self, result: &io::Result<T>) -> bool {
        use io::ErrorKind::{QuotaExceeded, StorageFull};
        let is_full =
            result.as_ref().is_err_and(|it| matches!(it.kind(), StorageFull | QuotaExceeded));
        if is_full && let Ok(names @ [_, ..]) = set_aside::damaged(&*self.disk).as_deref() {
            self.releases.fetch_add(1, SeqCst);
            for name in names.iter().filter(|name| self.disk.remove(name).is_ok()) {
                tracing::warn!(
                    file = name,
                    "removed a file that was set aside, because the disk is full"
                );
            }
        }
        is_full
    }

    fn retrying<T>(&self, call: impl Fn() -> io::Result<T>) -> io::Result<T> {
        let (before, result) = (self.releases.load(SeqCst), call());
        if self.release_after(&result) && self.releases.load(SeqCst) != before {
            call()
        } else {
            result
        }
    }
}

fn read_twice(mut read: impl FnMut() -> io::Result<()>) -> io::Result<()> {
    let Err(error) = read() else { return Ok(()) };
    read()
        .inspect(|()| tracing::warn!(%error, "a read has needed a second attempt; check the disk"))
}

#[derive(Debug)]
struct Retrying<T: ?Sized> {
    spare: Arc<Spare>,
    inner: Arc<T>,
}

impl Disk for Retrying<dyn Disk> {
    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn File>> {
        let inner = self.spare.retrying(|| self.inner.open(name, create))?;
        Ok(Arc::new(Retrying { inner, spare: Arc::clone(&self.spare) }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.spare.retrying(|| self.inner.rename(from, to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.inner.remove(name)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.inner.sync_dir()
    }

    fn has_log_suffix(&self) -> bool {
        self.inner.has_log_suffix()
    }

    fn set_log_suffix(&self, keeps_suffix: bool) -> io::Result<()> {
        self.inner.set_log_suffix(keeps_suffix)
    }

    fn read_outside(&self, path: &str) -> io::Result<Vec<u8>> {
        self.inner.read_outside(path)
    }
}

impl File for Retrying<dyn File> {
    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.spare.retrying(|| self.inner.set_len(len))
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        read_twice(|| self.inner.read_at(offset, buffer))
    }

    fn read_cached_at(&self, offset: u64, buffer: &mut [u8]) -> bool {
        self.inner.read_cached_at(offset, buffer)
    }

    fn prefetch(&self, offset: u64, len: u64) -> bool {
        self.inner.prefetch(offset, len)
    }

    fn read_uncached_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        read_twice(|| self.inner.read_uncached_at(offset, buffer))
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.spare.retrying(|| self.inner.write_at(offset, data))
    }

    /// A failed sync must not be repeated. The space then serves the next start.
    fn sync(&self) -> io::Result<()> {
        let result = self.inner.sync();
        self.spare.release_after(&result);
        result
    }
}

#[cfg(test)]
mod tests {
    use detcd_testing::disk::TestDisk;

    use super::*;

    #[test]
    fn a_full_disk_gives_up_damaged_files_and_keeps_diverged_ones() {
        let disk = TestDisk::new();
        for name in ["state.redb.damaged-1", "state.redb.diverged-1"] {
            disk.put(name, &[1; 100]);
        }
        let file = reclaiming(Arc::new(disk.clone())).open("state.redb", true).unwrap();
        disk.leave_room(Some(10));
        file.write_at(0, &[2; 10]).unwrap();
        assert_eq!(disk.names().len(), 3);
        file.write_at(10, &[2; 100]).unwrap();
        assert_eq!(disk.names(), ["state.redb", "state.redb.diverged-1"]);
        assert_eq!(file.write_at(110, &[2]).unwrap_err().kind(), io::ErrorKind::StorageFull);
    }
}
