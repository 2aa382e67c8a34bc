//! A private temporary folder for one snapshot.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use tempfile::TempDir;

const PREFIX: &str = ".detcd-backup-";
const LOCK: &str = "lock";

/// Removes the folder when it is dropped.
pub(crate) struct Scratch {
    /// Shows other processes that the folder is in use.
    _lock: File,
    folder: TempDir,
}

impl Scratch {
    /// Also removes the folders that killed processes have left in `parent`.
    pub(crate) fn new(parent: &Path) -> io::Result<Self> {
        // Such a folder may have filled the disk, so that no new one fits.
        Self::create(parent).or_else(|_| {
            remove_abandoned(parent, rustix::process::geteuid().as_raw());
            Self::create(parent)
        })
    }

    fn create(parent: &Path) -> io::Result<Self> {
        let private = Permissions::from_mode(0o700);
        let folder =
            tempfile::Builder::new().prefix(PREFIX).permissions(private).tempdir_in(parent)?;
        let lock = File::create(folder.path().join(LOCK))?;
        // Cleaning up is best effort: the backup continues if the file system has no locks or a removal fails.
        if lock.lock().is_ok() {
            remove_abandoned(parent, lock.metadata()?.uid());
        }
        Ok(Self { _lock: lock, folder })
    }

    pub(crate) fn file(&self) -> PathBuf {
        self.path("snapshot")
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }
}

fn remove_abandoned(parent: &Path, owner: u32) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let _ = remove_if_abandoned(&entry, owner);
    }
}

fn remove_if_abandoned(entry: &fs::DirEntry, owner: u32) -> io::Result<()> {
    let path = entry.path();
    if entry.file_name().to_string_lossy().starts_with(PREFIX)
        && entry.metadata()?.uid() == owner
        // Skip a folder that holds only its lock file: its creator may be just about to take the lock.
        && fs::read_dir(&path)?.count() > 1
        && File::options().write(true).open(path.join(LOCK))?.try_lock().is_ok()
    {
        fs::remove_dir_all(path)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_abandoned_folders_are_removed() {
        let parent = TempDir::new().unwrap();
        let [used, killed] = [(); 2].map(|()| Scratch::new(parent.path()).unwrap());
        let files = [used.file(), killed.file()];
        files.iter().for_each(|file| fs::write(file, "data").unwrap());
        drop(killed._lock);
        Scratch::new(parent.path()).unwrap();
        assert_eq!(files.map(|file| file.exists()), [true, false]);
    }
}
