//! Reads the files of a running etcd.

use std::sync::Arc;
use std::time::Duration;

use detcd_etcd_format::log::GrowingLog;
use detcd_etcd_format::{ImportError, SnapshotContent};
use detcd_runtime::{File, Runtime};

use crate::takeover::{Folders, TakeoverError, source};

const READ_BYTES: usize = 256 << 10;
/// A read can fail because etcd is writing a record, shortening or removing a file, or reusing a page.
const ATTEMPTS: usize = 20;
const ATTEMPT_PAUSE: Duration = Duration::from_millis(25);

/// Follows etcd's log from file to file.
pub(super) struct Tail {
    folders: Folders,
    /// The current file stays readable even if etcd removes it.
    file: Option<Arc<dyn File>>,
    pub(super) log: GrowingLog,
}

impl Tail {
    pub(super) fn new(folders: Folders, applied: u64) -> Self {
        Self { folders, file: None, log: GrowingLog::new(applied) }
    }

    /// Reads what etcd has appended. The tail is useless after this call was cancelled.
    pub(super) async fn read<R: Runtime>(&mut self) -> Result<(), TakeoverError> {
        let tail = std::mem::replace(self, Self::new(self.folders.clone(), 0));
        let (tail, result) = repeat::<R, _, _>(tail, Self::read_files).await;
        *self = tail;
        result
    }

    fn read_files(&mut self) -> Result<(), TakeoverError> {
        // The listing comes first, because only a file with a successor is known to be complete.
        let mut later = source::log_files(&self.folders)?;
        later.retain(|name| name.as_str() > self.log.file());
        self.read_file()?;
        for name in later {
            let file = self.folders.wal.open(&name, false)?;
            self.log.enter(&name)?;
            self.file = Some(file);
            self.read_file()?;
        }
        Ok(())
    }

    fn read_file(&mut self) -> Result<(), TakeoverError> {
        let Some(file) = &self.file else { return Ok(()) };
        let (length, mut head) = (usize::try_from(file.len()?).unwrap_or(usize::MAX), [0; 8]);
        while self.log.offset() + head.len() <= length {
            let start = self.log.offset();
            file.read_at(start as u64, &mut head)?;
            let needed = GrowingLog::record_bytes(head);
            if needed > 0 {
                let mut bytes = vec![0; needed.max(READ_BYTES).min(length - start)];
                file.read_at(start as u64, &mut bytes)?;
                self.log.read(&bytes)?;
            }
            if self.log.offset() == start {
                break;
            }
        }
        Ok(())
    }
}

/// Reads from etcd's database. Only short reads succeed, and even their results may mix two commits.
pub(super) async fn glance<R: Runtime, T: Send + 'static>(
    folders: &Folders,
    read: fn(&SnapshotContent<'_>) -> Result<T, ImportError>,
) -> Result<T, TakeoverError> {
    let attempt = move |folders: &mut Folders| {
        Ok(read(&SnapshotContent::open(&source::database(folders)?)?)?)
    };
    repeat::<R, _, _>(folders.clone(), attempt).await.1
}

async fn repeat<R: Runtime, S: Send + 'static, T: Send + 'static>(
    mut subject: S,
    attempt: impl Fn(&mut S) -> Result<T, TakeoverError> + Copy + Send + 'static,
) -> (S, Result<T, TakeoverError>) {
    let mut left = ATTEMPTS;
    loop {
        let result;
        (result, subject) = R::blocking(move || (attempt(&mut subject), subject)).await;
        left -= 1;
        if result.is_ok() || left == 0 {
            return (subject, result);
        }
        R::sleep(ATTEMPT_PAUSE).await;
    }
}
