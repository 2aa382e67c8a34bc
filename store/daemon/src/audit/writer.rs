//! Writes queued records to the audit file, and stores the last revision that the file covers.

use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::thread;
use std::time::Duration;

use super::file::AuditFile;
use super::queue::Queue;
use super::record::Record;

/// Pause between two batches. It limits the fsyncs that compete with those of the write-ahead log.
const BATCH_PAUSE: Duration = Duration::from_millis(10);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const RETRIES_PER_ERROR: u64 = 60;
const CHUNK_BYTES: usize = 1 << 20;
const EMPTY_STORE_REVISION: i64 = 1;
const POSITION_DIGITS: usize = 20;

/// Writes records until the queue is closed and empty.
pub(super) fn run(queue: &Queue, file: &AuditFile, position: &Position) {
    while let Some((records, revision)) = queue.take() {
        write(records, file);
        retry(|| position.store(revision));
        thread::sleep(BATCH_PAUSE);
    }
}

fn write(records: Vec<Record>, file: &AuditFile) {
    let mut chunk = String::new();
    let mut add = |line: String| {
        if chunk.len() >= CHUNK_BYTES {
            retry(|| file.append(&chunk));
            chunk.clear();
        }
        chunk.extend([line.as_str(), "\n"]);
    };
    for record in records {
        match record {
            Record::Changes(changes) => changes.lines().for_each(&mut add),
            Record::Gap(gap) => {
                tracing::warn!(first = gap.first, last = gap.last, "the audit log has a gap");
                add(gap.line());
            }
        }
    }
    if !chunk.is_empty() {
        retry(|| file.append(&chunk));
    }
}

fn retry(write: impl Fn() -> io::Result<()>) {
    let mut failures = 0_u64;
    while let Err(error) = write() {
        if failures.is_multiple_of(RETRIES_PER_ERROR) {
            tracing::error!(%error, "cannot write the audit log; retrying");
        }
        failures += 1;
        thread::sleep(RETRY_PAUSE);
    }
    if failures > 0 {
        tracing::info!("the audit log is writable again");
    }
}

/// A small file with the revision up to which the audit log is synced. The audit log's last line does not show this
/// revision, because later changes may have been filtered out, or the log may have been rotated.
///
/// This file needs no fsync: an old or lost position only makes the reported gap larger than the real one.
pub(super) struct Position(File);

impl Position {
    pub(super) fn open(member: &Path) -> io::Result<(Self, i64)> {
        let path = member.join("audit-position");
        let file =
            File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        let mut digits = Vec::new();
        (&file).take(POSITION_DIGITS as u64).read_to_end(&mut digits)?;
        let revision = String::from_utf8_lossy(&digits).parse().unwrap_or(EMPTY_STORE_REVISION);
        Ok((Self(file), revision))
    }

    fn store(&self, revision: i64) -> io::Result<()> {
        self.0.write_all_at(format!("{revision:0POSITION_DIGITS$}\n").as_bytes(), 0)
    }
}
