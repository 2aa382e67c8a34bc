//! Marks a member's folder for programs that expect etcd's layout.
//!
//! Supervisors take a folder without `wal/` for unused, and some then delete it. etcd would serve an empty store beside
//! detcd's files, but cannot start if `snap` is a regular file. A backup job that copies `snap/db` then fails too,
//! instead of saving a useless file.

use std::io::Write as _;
use std::path::Path;
use std::{fs, io};

use rustix::fs::{AtFlags, FileType, Mode, OFlags};
use rustix::io::Errno;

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
    write_in(&fs::File::open(member)?)
}

pub(super) fn write_in(member: &fs::File) -> io::Result<()> {
    let is = |name, kind| {
        rustix::fs::statat(member, name, AtFlags::empty())
            .is_ok_and(|it| FileType::from_raw_mode(it.st_mode) == kind)
    };
    let has_marks = [SNAP, WAL_NOTE].iter().all(|name| is(*name, FileType::RegularFile));
    if has_marks || is(SNAP, FileType::Directory) {
        return Ok(());
    }
    write_note(member, SNAP)?;
    match rustix::fs::mkdirat(member, WAL, Mode::from_raw_mode(DIRECTORY_MODE as _)) {
        Err(Errno::EXIST) => {}
        created => created?,
    }
    write_note(member, WAL_NOTE)?;
    rustix::fs::fsync(rustix::fs::openat(member, WAL, OFlags::CLOEXEC, Mode::empty())?)?;
    member.sync_all()
}

fn write_note(member: &fs::File, name: &str) -> io::Result<()> {
    let mut file = open_file(member, name, true)?;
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
