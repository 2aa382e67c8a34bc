//! A log file that can be reopened and rotated.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, SyncSender};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;

use crate::log_rotation::Rotation;

#[derive(Debug)]
pub(crate) struct LogFile {
    path: PathBuf,
    open: Mutex<Open>,
    /// The rotation settings, and a channel that wakes the cleanup thread; `None` if rotation is
    /// disabled.
    rotation: Option<(Rotation, SyncSender<()>)>,
}

#[derive(Debug)]
struct Open {
    file: File,
    bytes: u64,
}

impl Open {
    fn new(path: &Path) -> io::Result<Self> {
        let file = File::options().create(true).append(true).open(path)?;
        Ok(Self { bytes: file.metadata()?.len(), file })
    }
}

impl LogFile {
    pub(crate) fn open(path: &Path, rotation: Option<Rotation>) -> io::Result<Self> {
        let open = Mutex::new(Open::new(path)?);
        let rotation = match rotation {
            Some(rotation) => Some((rotation, start_cleaner(rotation, path.to_owned())?)),
            None => None,
        };
        Ok(Self { path: path.to_owned(), open, rotation })
    }

    /// Continues in a new file if a tool such as logrotate has moved the current one.
    pub(crate) fn reopen(&self) -> io::Result<()> {
        let mut open = self.lock();
        *open = Open::new(&self.path)?;
        Ok(())
    }

    fn rotate(&self, open: &mut Open) -> io::Result<()> {
        match fs::rename(&self.path, Rotation::next_path(&self.path)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let permissions = open.file.metadata()?.permissions();
        *open = Open::new(&self.path)?;
        open.file.set_permissions(permissions)
    }

    fn lock(&self) -> MutexGuard<'_, Open> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Starts the thread that compresses and removes rotated files. Compression takes seconds, so it
/// must not block logging.
pub(crate) fn start_cleaner(rotation: Rotation, path: PathBuf) -> io::Result<SyncSender<()>> {
    let (wake, woken) = mpsc::sync_channel(1);
    thread::Builder::new().name("log rotation".to_owned()).spawn(move || {
        for () in woken {
            if let Err(error) = rotation.clean_up(&path) {
                tracing::warn!(%error, "cannot compress or remove a rotated log file");
            }
        }
    })?;
    Ok(wake)
}

impl Write for &LogFile {
    /// Each call receives one whole line, so a rotation never splits a line.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut open = self.lock();
        if let Some((rotation, cleaner)) = &self.rotation
            && open.bytes > 0
            && open.bytes + line.len() as u64 > rotation.bytes_max
        {
            if let Err(error) = self.rotate(&mut open) {
                // Keep writing to the oversized file, and retry the rotation after another
                // `bytes_max` bytes.
                open.bytes = 0;
                let _ = writeln!(io::stderr(), "cannot rotate {}: {error}", self.path.display());
            }
            // If the channel is full, a wake-up is already pending.
            let _ = cleaner.try_send(());
        }
        open.bytes += line.len() as u64;
        open.file.write_all(line).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
