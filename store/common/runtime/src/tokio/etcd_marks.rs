//! Marks a member's folder for programs that expect etcd's layout.
//!
//! Supervisors take a member for unused unless it has the folders `snap` and `wal`, and a `snap/db` that is no folder.
//! That `db` is a socket, which no program can open: a job that copies it fails instead of saving a useless file, and
//! does not hang as with a named pipe.
//!
//! Archivers skip sockets, and etcd would then serve an empty store. But etcd first tests `snap` by writing the file
//! `.touch`, so a folder of that name keeps it out.

use std::io::Write as _;
use std::os::unix::fs::FileTypeExt as _;
use std::path::Path;
use std::{fs, io};

use rustix::fs::{AtFlags, FileType, Mode, OFlags};

use super::disk::{DIRECTORY_MODE, open_file};

pub(super) const SNAP: &str = "snap";
pub(super) const WAL: &str = "wal";
const DATABASE: &str = "snap/db";
const FENCE: &str = "snap/.touch";
/// Parents come first.
const FOLDERS: [&str; 3] = [SNAP, FENCE, WAL];
/// They keep the folders from being empty, because archivers and cleaners drop empty folders.
const NOTES: [&str; 2] = ["snap/.touch/README", "wal/README"];
const NOTE: &str = "This is a data directory of detcd. etcd cannot start here, and snap/db has no data.\n\
    For a backup, run `detcdctl snapshot save`, or stop the member and copy the whole directory.\n\
    To move to etcd, save a snapshot and restore it with etcdutl.\n";

/// Creates the marks that are missing in `member`. Does nothing while etcd's database is there.
pub fn write_etcd_marks(member: &Path) -> io::Result<()> {
    write_in(&fs::File::open(member)?)
}

/// Keeps etcd from starting, even while its files are still in `member`.
pub fn fence_out_etcd(member: &Path) -> io::Result<()> {
    write_folders(&fs::File::open(member)?)
}

fn kind(member: &fs::File, name: &str) -> Option<FileType> {
    let found = rustix::fs::statat(member, name, AtFlags::empty()).ok()?;
    Some(FileType::from_raw_mode(found.st_mode))
}

pub(super) fn are_in(member: &fs::File) -> bool {
    NOTES.iter().chain([&DATABASE]).all(|name| kind(member, name).is_some())
}

pub(super) fn write_in(member: &fs::File) -> io::Result<()> {
    if are_in(member) || kind(member, DATABASE) == Some(FileType::RegularFile) {
        return Ok(());
    }
    write_folders(member)?;
    if kind(member, DATABASE).is_none() {
        write_socket(member)?;
    }
    sync(member, SNAP)
}

fn write_folders(member: &fs::File) -> io::Result<()> {
    for folder in FOLDERS {
        // An earlier release has a note named `snap`, and a killed etcd may leave its `.touch`.
        if folder != WAL && kind(member, folder) == Some(FileType::RegularFile) {
            rustix::fs::unlinkat(member, folder, AtFlags::empty())?;
        }
        if kind(member, folder).is_none() {
            rustix::fs::mkdirat(member, folder, Mode::from_raw_mode(DIRECTORY_MODE as _))?;
        }
    }
    NOTES.iter().try_for_each(|name| write_note(member, name))?;
    FOLDERS.iter().try_for_each(|folder| sync(member, folder))?;
    member.sync_all()
}

#[cfg(target_os = "linux")]
fn write_socket(member: &fs::File) -> io::Result<()> {
    rustix::fs::mknodat(member, DATABASE, FileType::Socket, super::disk::FILE_MODE, 0)?;
    // Earlier releases refuse a `db` that is newer than their own database.
    let epoch = rustix::fs::Timespec::default();
    let times = rustix::fs::Timestamps { last_access: epoch, last_modification: epoch };
    Ok(rustix::fs::utimensat(member, DATABASE, &times, AtFlags::empty())?)
}

#[cfg(not(target_os = "linux"))]
fn write_socket(_: &fs::File) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

fn write_note(member: &fs::File, name: &str) -> io::Result<()> {
    if kind(member, name).is_some() {
        return Ok(());
    }
    open_file(member, name, true)?.write_all(NOTE.as_bytes())
}

fn sync(member: &fs::File, folder: &str) -> io::Result<()> {
    Ok(rustix::fs::fsync(rustix::fs::openat(member, folder, OFlags::CLOEXEC, Mode::empty())?)?)
}

/// Removes the marks from `member`. A folder stays if it has other files, or is a link or a mount point.
pub fn remove_etcd_marks(member: &Path) -> io::Result<()> {
    let database = member.join(DATABASE);
    if database.metadata().is_ok_and(|it| it.file_type().is_socket()) {
        fs::remove_file(database)?;
    }
    for path in NOTES.iter().chain([&SNAP]).map(|name| member.join(name)) {
        if path.is_file() {
            fs::remove_file(path)?;
        }
    }
    for folder in FOLDERS.iter().rev() {
        _ = fs::remove_dir(member.join(folder));
    }
    Ok(())
}
