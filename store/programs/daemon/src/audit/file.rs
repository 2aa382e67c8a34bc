//! Appends whole lines to the audit file and syncs them.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::SyncSender;

use detcd_audit::AuditFile;

use crate::log_file::start_cleaner;
use crate::log_rotation::Rotation;

pub(super) struct RotatedFile {
    path: PathBuf,
    /// The rotation settings, and a channel that wakes the cleanup thread.
    rotation: Option<(Rotation, SyncSender<()>)>,
    /// Whether the last rotation failed and was reported.
    has_warned: AtomicBool,
}

impl RotatedFile {
    pub(super) fn new(path: PathBuf, rotation: Option<Rotation>) -> io::Result<Self> {
        let cleaner = rotation.map(|rotation| start_cleaner(rotation, path.clone())).transpose()?;
        Ok(Self { path, rotation: rotation.zip(cleaner), has_warned: false.into() })
    }

    /// If the file cannot be renamed, it grows beyond its limit, so that no record is lost.
    fn rotate_if_full(&self) {
        if let Some((rotation, cleaner)) = &self.rotation
            && fs::metadata(&self.path).is_ok_and(|file| file.len() >= rotation.bytes_max)
        {
            let renamed = fs::rename(&self.path, Rotation::next_path(&self.path));
            let has_warned = self.has_warned.swap(renamed.is_err(), Ordering::Relaxed);
            match renamed {
                Ok(()) => {
                    // If the channel is full, a wake-up is already pending.
                    let _ = cleaner.try_send(());
                }
                Err(_) if has_warned => {}
                Err(error) => tracing::warn!(%error, "cannot rotate the audit log"),
            }
        }
    }
}

impl AuditFile for RotatedFile {
    /// Reopens the file each time, so that logrotate can move it without sending a signal.
    fn append(&self, lines: &str) -> io::Result<()> {
        self.rotate_if_full();
        let mut file = open(&self.path)?;
        let length = file.metadata()?.len();
        if length == 0 {
            File::open(self.path.with_file_name("."))?.sync_all()?;
        } else {
            end_torn_line(&mut file, length)?;
        }
        let written = file.write_all(lines.as_bytes()).and_then(|()| file.sync_data());
        if written.is_err() {
            // Undo a partial write, as caused by a full disk. If this fails too, the next call terminates the torn
            // line.
            let _ = file.set_len(length);
        }
        written
    }
}

pub(super) fn open(path: &Path) -> io::Result<File> {
    let file = File::options().read(true).append(true).create(true).mode(0o600).open(path)?;
    if !file.metadata()?.is_file() {
        return Err(io::Error::other("the audit log must be a regular file"));
    }
    Ok(file)
}

/// Appends a newline if a crash left the last line incomplete, so that the next record starts on its own line.
fn end_torn_line(file: &mut File, length: u64) -> io::Result<()> {
    let mut last = [0];
    file.read_exact_at(&mut last, length - 1)?;
    if last == *b"\n" { Ok(()) } else { file.write_all(b"\n") }
}
