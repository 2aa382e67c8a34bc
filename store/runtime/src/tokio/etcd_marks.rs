//! Marks a member's folder for programs that expect etcd's layout.
//!
//! Supervisors take a folder without `wal/` for unused, and some then delete it. etcd would serve an empty store beside
//! detcd's files, but cannot start if `snap` is a regular file. A backup job that copies `snap/db` then fails too,
//! instead of saving a useless file.

use std::io::Write as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::{fs, io};

use super::disk::{DIRECTORY_MODE, open_file};

const SNAP: &str = "snap";
const WAL: &str = "wal";
/// Keeps `wal` from being empty, because some archivers skip empty folders.
const WAL_NOTE: &str = "wal/README";
const NOTE: &str = "This is a data directory of detcd. etcd cannot start here, and there is no snap/db.\n\
    For a backup, run `detcdctl snapshot save`, or stop the member and copy the whole directory.\n\
    To move to etcd, save a snapshot and restore it with etcdutl.\n";

/// Creates the marks that are missing in `member`. Does nothing while etcd's folder `snap` is there.
pub fn write_etcd_marks(member: &Path) -> io::Result<()> {
    if member.join(SNAP).is_dir() || has_marks(member) {
        return Ok(());
    }
    write_note(&member.join(SNAP))?;
    fs::DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(member.join(WAL))?;
    write_note(&member.join(WAL_NOTE))?;
    fs::File::open(member.join(WAL))?.sync_all()?;
    fs::File::open(member)?.sync_all()
}

fn has_marks(member: &Path) -> bool {
    [SNAP, WAL_NOTE].iter().all(|name| member.join(name).is_file())
}

fn write_note(path: &Path) -> io::Result<()> {
    let mut file = open_file(path, true)?;
    file.write_all(NOTE.as_bytes())?;
    file.sync_all()
}

/// Removes the marks from `member`. The folder `wal` stays if it has other files.
pub fn remove_etcd_marks(member: &Path) -> io::Result<()> {
    for path in [SNAP, WAL_NOTE].map(|name| member.join(name)) {
        if path.is_file() {
            fs::remove_file(path)?;
        }
    }
    _ = fs::remove_dir(member.join(WAL));
    Ok(())
}
