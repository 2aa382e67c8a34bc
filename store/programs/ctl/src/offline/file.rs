#![expect(clippy::disallowed_types, reason = "the tool reads the user's files")]
//! Snapshot files: the database, usually followed by its hash.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::os::unix::fs::FileTypeExt as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};

use aws_lc_rs::digest::{Context, SHA256};
use detcd_bolt::ReadAt;
use detcd_etcd_format::ImportError;

use crate::failure::{Failure, Result};
use crate::progress::Progress;

const HASH_BYTES: u64 = 32;
/// The size of a database is a multiple of this, so a remainder of 32 bytes indicates an appended
/// hash.
const SECTOR_BYTES: u64 = 512;
const CHUNK_BYTES: usize = 1 << 20;

/// An open snapshot file. Reads cover only the database, not the appended hash.
#[derive(Debug)]
pub(super) struct SnapshotPath {
    file: File,
    database_bytes: u64,
    has_hash: bool,
    pass: Mutex<Option<Pass>>,
    read_error: OnceLock<String>,
    is_abandoned: AtomicBool,
}

/// Progress of one scan of the file. A scan reads each page about once, so `read_bytes` approximates its progress.
#[derive(Debug)]
struct Pass {
    progress: Progress,
    read_bytes: u64,
}

pub(super) fn damaged(error: ImportError) -> Failure {
    Failure::error(error.to_string())
}

impl SnapshotPath {
    pub(super) fn open(path: &str) -> Result<Self> {
        let failed = |error: io::Error| match error.kind() {
            io::ErrorKind::NotFound => {
                Failure::error(format!("stat {path}: no such file or directory"))
            }
            _ if std::fs::metadata(path).is_ok_and(|it| it.file_type().is_socket()) => {
                Failure::error(format!(
                    "{path} has no data: save a snapshot, or restore the whole data directory"
                ))
            }
            _ => Failure::error(format!("{path}: {error}")),
        };
        let file = File::open(path).map_err(failed)?;
        let len = file.metadata().map_err(failed)?.len();
        let has_hash = len % SECTOR_BYTES == HASH_BYTES;
        let database_bytes = if has_hash { len - HASH_BYTES } else { len };
        Ok(Self::new(file, database_bytes, has_hash))
    }

    fn new(file: File, database_bytes: u64, has_hash: bool) -> Self {
        let (pass, read_error, is_abandoned) = Default::default();
        Self { file, database_bytes, has_hash, pass, read_error, is_abandoned }
    }

    /// Another handle to the file, whose reads show no progress.
    pub(super) fn without_progress(&self) -> Result<Self> {
        let file = self.file.try_clone().map_err(|error| Failure::error(error.to_string()))?;
        Ok(Self::new(file, self.database_bytes, self.has_hash))
    }

    /// Makes all further reads of pages through this handle fail, which ends a scan on another thread.
    pub(super) fn abandon(&self) {
        self.is_abandoned.store(true, Ordering::Relaxed);
    }

    /// Starts a progress line with the label `what`, which later reads advance.
    pub(super) fn begin(&self, what: &'static str) {
        let pass = Pass { progress: Progress::new(what), read_bytes: 0 };
        *self.pass.lock().unwrap_or_else(PoisonError::into_inner) = Some(pass);
    }

    /// Removes the progress from the terminal.
    pub(super) fn end(&self) {
        *self.pass.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// The first I/O error, if any. Callers use it to distinguish an unreadable file from a damaged one.
    pub(super) fn read_error(&self) -> Option<&String> {
        self.read_error.get()
    }

    fn read_file(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset).inspect_err(|error| {
            self.read_error.get_or_init(|| error.to_string());
        })
    }

    fn count(&self, bytes: usize) {
        if let Some(pass) = &mut *self.pass.lock().unwrap_or_else(PoisonError::into_inner) {
            pass.read_bytes += bytes as u64;
            pass.progress.at(pass.read_bytes, self.database_bytes);
        }
    }

    pub(super) fn require_hash(&self) -> Result<()> {
        if !self.has_hash {
            return Err(Failure::error("snapshot missing hash but --skip-hash-check=false"));
        }
        Ok(())
    }

    /// Verifies the database against the SHA-256 hash at the end of the file.
    pub(super) fn check_hash(&self) -> Result<()> {
        self.require_hash()?;
        let failed = |error: io::Error| Failure::error(error.to_string());
        let mut hash = Context::new(&SHA256);
        let mut buffer = vec![0; CHUNK_BYTES];
        let mut offset = 0;
        while offset < self.database_bytes {
            let left = usize::try_from(self.database_bytes - offset).unwrap_or(CHUNK_BYTES);
            let chunk = &mut buffer[..left.min(CHUNK_BYTES)];
            self.read_file(chunk, offset).map_err(failed)?;
            hash.update(chunk);
            offset += chunk.len() as u64;
            self.count(chunk.len());
        }
        let mut expected = [0; HASH_BYTES as usize];
        self.read_file(&mut expected, self.database_bytes).map_err(failed)?;
        let found = hash.finish();
        if found.as_ref() != expected {
            let text = |bytes: &[u8]| format!("{bytes:?}").replace(',', "");
            return Err(Failure::error(format!(
                "expected sha256 {}, got {}",
                text(&expected),
                text(found.as_ref())
            )));
        }
        Ok(())
    }
}

impl ReadAt for SnapshotPath {
    fn size(&self) -> io::Result<u64> {
        Ok(self.database_bytes)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        if self.is_abandoned.load(Ordering::Relaxed) {
            return Err(io::Error::other("the file is no longer needed"));
        }
        let end = offset.checked_add(buffer.len() as u64);
        if end.is_none_or(|end| end > self.database_bytes) {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.count(buffer.len());
        self.read_file(buffer, offset)
    }
}
