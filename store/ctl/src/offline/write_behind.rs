//! Keeps the disk busy while files are still being written, so that the writer's own syncs have little left to do.

use std::io;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use detcd_node::runtime::Disk;

const PAUSE: Duration = Duration::from_millis(5);

/// Runs `write` while another thread syncs all files of `disk` again and again.
pub(super) fn during<T>(disk: &dyn Disk, write: impl FnOnce() -> T) -> T {
    thread::scope(|scope| {
        let (_writing, ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            // Errors need no report, because the writer's own sync reports a failed write too.
            while ended.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) && sync(disk).is_ok()
            {
            }
        });
        write()
    })
}

fn sync(disk: &dyn Disk) -> io::Result<()> {
    disk.list()?.iter().try_for_each(|name| disk.open(name, false)?.sync())
}
