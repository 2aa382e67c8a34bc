//! Writes queued records to the audit file, and stores the last revision that the file covers.

use std::io;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use detcd_runtime::{Disk, File, Runtime};

use crate::AuditFile;
use crate::queue::Queue;
use crate::record::Record;

/// Pause between two batches. It limits the fsyncs that compete with those of the write-ahead log.
const BATCH_PAUSE: Duration = Duration::from_millis(10);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const RETRIES_PER_ERROR: u64 = 60;
const CHUNK_BYTES: usize = 1 << 20;
const EMPTY_STORE_REVISION: i64 = 1;
const POSITION_DIGITS: usize = 20;

/// Writes records until the queue is closed and empty.
pub(crate) async fn run<R: Runtime>(
    queue: Arc<Queue>,
    file: Arc<dyn AuditFile>,
    position: Position,
) {
    while let Some((records, revision)) = queue.take().await {
        write::<R>(records, &file).await;
        let position = position.clone();
        retry::<R>(move || position.store(revision)).await;
        R::sleep(BATCH_PAUSE).await;
    }
}

async fn write<R: Runtime>(records: Vec<Record>, file: &Arc<dyn AuditFile>) {
    let append = |chunk: String| {
        let file = file.clone();
        retry::<R>(move || file.append(&chunk))
    };
    let mut chunk = String::new();
    for record in records {
        if let Record::Gap(gap) = &record {
            tracing::warn!(first = gap.first, last = gap.last, "the audit log has a gap");
        }
        for line in record.lines(R::wall_clock()) {
            if chunk.len() >= CHUNK_BYTES {
                append(mem::take(&mut chunk)).await;
            }
            chunk.extend([line.as_str(), "\n"]);
        }
    }
    if !chunk.is_empty() {
        append(chunk).await;
    }
}

async fn retry<R: Runtime>(write: impl Fn() -> io::Result<()> + Send + Sync + 'static) {
    let write = Arc::new(write);
    for failures in 0_u64.. {
        let attempt = write.clone();
        let Err(error) = R::blocking(move || attempt()).await else {
            if failures > 0 {
                tracing::info!("the audit log is writable again");
            }
            return;
        };
        if failures.is_multiple_of(RETRIES_PER_ERROR) {
            tracing::error!(%error, "cannot write the audit log; retrying");
        }
        R::sleep(RETRY_PAUSE).await;
    }
}

/// A small file with the revision up to which the audit log is synced. The audit log's last line does not show this
/// revision, because later changes may have been filtered out, or the log may have been rotated.
///
/// This file needs no fsync: an old or lost position only makes the reported gap larger than the real one.
#[derive(Clone)]
pub(crate) struct Position(Arc<dyn File>);

impl Position {
    pub(crate) fn open(disk: &dyn Disk) -> io::Result<(Self, i64)> {
        let file = disk.open("audit-position", true)?;
        let mut digits = [0; POSITION_DIGITS];
        if file.len()? >= POSITION_DIGITS as u64 {
            file.read_at(0, &mut digits)?;
        }
        let revision = String::from_utf8_lossy(&digits).parse().unwrap_or(EMPTY_STORE_REVISION);
        Ok((Self(file), revision))
    }

    fn store(&self, revision: i64) -> io::Result<()> {
        self.0.write_at(0, format!("{revision:0POSITION_DIGITS$}\n").as_bytes())
    }
}
