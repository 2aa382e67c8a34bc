//! Implements [`Disk`] with a directory that belongs to another program and is only read.

use std::io;
use std::io::ErrorKind::{NotADirectory, NotFound};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::disk::{DirectoryFile, read_outside};
use super::log_names;
use crate::{Disk, File};

/// A directory that refuses all writes. A missing directory counts as empty, and so does a file in its place.
#[derive(Debug)]
pub struct ReadOnlyDirectory {
    path: PathBuf,
}

fn refused<T>() -> io::Result<T> {
    Err(io::Error::new(io::ErrorKind::PermissionDenied, "the directory is read-only"))
}

impl ReadOnlyDirectory {
    pub fn new(path: &Path) -> Self {
        Self { path: path.to_owned() }
    }
}

impl Disk for ReadOnlyDirectory {
    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn File>> {
        if create {
            return refused();
        }
        let name = log_names::find(&std::fs::File::open(&self.path)?, name, false);
        Ok(Arc::new(DirectoryFile::read_only(&self.path.join(name))?))
    }

    fn rename(&self, _from: &str, _to: &str) -> io::Result<()> {
        refused()
    }

    fn remove(&self, _name: &str) -> io::Result<()> {
        refused()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        match std::fs::File::open(&self.path).and_then(|directory| log_names::list(&directory)) {
            Err(error) if matches!(error.kind(), NotFound | NotADirectory) => Ok(Vec::new()),
            names => names,
        }
    }

    fn read_outside(&self, path: &str) -> io::Result<Vec<u8>> {
        read_outside(path)
    }

    fn sync_dir(&self) -> io::Result<()> {
        refused()
    }
}
