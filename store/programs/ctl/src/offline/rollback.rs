//! Removes what a failed restore has created, so that the command can be repeated.

use std::fs;
use std::path::{Path, PathBuf};

use detcd_runtime::Disk;
use detcd_runtime::tokio::{MemberFolders, remove_etcd_marks};

pub(super) struct Rollback {
    /// The folders and their parents that did not exist, children first.
    missing: Vec<PathBuf>,
}

impl Rollback {
    pub(super) fn before_creating(folders: &[&Path]) -> Self {
        let ancestors = folders.iter().flat_map(|folder| folder.ancestors());
        let mut missing: Vec<_> = ancestors.filter(|it| !it.exists()).map(Path::to_owned).collect();
        missing.sort_by(|one, other| other.cmp(one));
        Self { missing }
    }

    /// Empties the folders that `disk` has `locked`, and removes the created folders. Errors are ignored, because the
    /// caller reports the error that made it give up.
    pub(super) fn run(&self, disk: &dyn Disk, locked: &MemberFolders) {
        for name in disk.list().unwrap_or_default() {
            let _ = disk.remove(&name);
        }
        locked.abandon();
        let _ = remove_etcd_marks(&locked.member);
        // `remove_dir` spares a parent in which another process has created something meanwhile.
        for folder in &self.missing {
            let _ = fs::remove_dir(folder);
        }
    }
}
