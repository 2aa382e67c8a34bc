//! Creates and opens the folders of a member.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use detcd_node::runtime::Disk;
use detcd_node::runtime::tokio::{DirectoryDisk, LOCK_FILE, SplitDisk};

/// Creates and locks the folders. `wal_dir` is empty if the write-ahead log is in `member`.
pub(super) fn open(member: &Path, wal_dir: &str) -> io::Result<Arc<dyn Disk>> {
    let data = DirectoryDisk::open(member)?;
    if wal_dir.is_empty() || Path::new(wal_dir).canonicalize().ok() == Some(member.canonicalize()?)
    {
        return Ok(Arc::new(data));
    }
    let log = DirectoryDisk::open(wal_dir.as_ref())
        .map_err(|error| io::Error::new(error.kind(), format!("--wal-dir {wal_dir}: {error}")))?;
    Ok(Arc::new(SplitDisk { data, log }))
}

/// Empty or missing folders that a command is about to fill.
pub(super) struct NewFolders {
    folders: [PathBuf; 2],
    /// The folders and their parents that did not exist, children first.
    missing: Vec<PathBuf>,
}

impl NewFolders {
    pub(super) fn note(folders: [&Path; 2]) -> Self {
        let ancestors = folders.iter().flat_map(|folder| folder.ancestors());
        let mut missing: Vec<_> = ancestors.filter(|it| !it.exists()).map(Path::to_owned).collect();
        missing.sort_by(|one, other| other.cmp(one));
        Self { folders: folders.map(Path::to_owned), missing }
    }

    /// Removes the files of `disk` and the created folders, so that the command can be repeated. Errors are ignored,
    /// because the caller reports the error that made it give up.
    #[expect(clippy::disallowed_methods, reason = "`Disk` does not list its lock")]
    pub(super) fn undo(&self, disk: &dyn Disk) {
        for name in disk.list().unwrap_or_default() {
            let _ = disk.remove(&name);
        }
        for folder in &self.folders {
            let _ = fs::remove_file(folder.join(LOCK_FILE));
        }
        // `remove_dir` spares a parent in which another process has created something meanwhile.
        for folder in &self.missing {
            let _ = fs::remove_dir(folder);
        }
    }
}
