//! A disk whose calls take a random time, so that real threads interleave at every call.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use detcd_runtime::{Disk, File};

use crate::rng::Rng;

const PAUSE_MICROS_MAX: u64 = 300;

/// Wraps a disk or a file.
#[derive(Debug)]
pub struct Jittery<T> {
    inner: T,
    calls: Arc<AtomicU64>,
}

impl<T> Jittery<T> {
    pub fn new(inner: T) -> Self {
        Self { inner, calls: Arc::default() }
    }

    /// Pauses before or after one call in four.
    #[expect(clippy::disallowed_methods, reason = "the pause must block a real thread")]
    fn call<U>(&self, call: impl FnOnce(&T) -> U) -> U {
        let mut rng = Rng(self.calls.fetch_add(1, Ordering::Relaxed));
        let mut pause = || {
            if rng.below(8) == 0 {
                std::thread::sleep(Duration::from_micros(rng.below(PAUSE_MICROS_MAX)));
            }
        };
        pause();
        let result = call(&self.inner);
        pause();
        result
    }
}

impl<D: Disk> Disk for Jittery<D> {
    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn File>> {
        let inner = self.call(|disk| disk.open(name, create))?;
        Ok(Arc::new(Jittery { inner, calls: self.calls.clone() }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.call(|disk| disk.rename(from, to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.call(|disk| disk.remove(name))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.call(Disk::list)
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.call(Disk::sync_dir)
    }
}

impl File for Jittery<Arc<dyn File>> {
    fn len(&self) -> io::Result<u64> {
        self.call(|file| file.len())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.call(|file| file.set_len(len))
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.call(|file| file.read_at(offset, buffer))
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.call(|file| file.write_at(offset, data))
    }

    fn sync(&self) -> io::Result<()> {
        self.call(|file| file.sync())
    }
}
