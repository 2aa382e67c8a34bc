//! Keeps the disk busy while files are still being written, so that the writer's own syncs have little left to do.

use std::io;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use detcd_runtime::Disk;

const PAUSE: Duration = Duration::from_millis(5);

/// Runs `write` while another thread syncs the last segment again and again. Fails if one of those syncs fails,
/// because some kernels report a failed write to only one caller.
pub(super) fn during<T>(disk: &dyn Disk, write: impl FnOnce() -> T) -> io::Result<T> {
    thread::scope(|scope| {
        let (writing, ended) = mpsc::channel::<()>();
        let syncing = scope.spawn(move || -> io::Result<()> {
            while ended.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
                if let Some(name) = disk.list()?.iter().rfind(|name| name.ends_with(".seg")) {
                    disk.open(name, false)?.sync()?;
                }
            }
            Ok(())
        });
        let written = write();
        drop(writing);
        syncing.join().expect("syncing does not panic").map(|()| written)
    })
}
