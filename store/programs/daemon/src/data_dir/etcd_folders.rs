//! Sets etcd's files aside, and brings them back.
//!
//! Only files move, and only within their disk, because a folder may be a mount point, a link, or part of an image's
//! layer. Each function can be repeated after a crash.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use detcd_node::etcd_format::log::sequence_of;
use detcd_node::runtime::tokio::{fence_out_etcd, is_own_disk, remove_etcd_marks};

pub(super) const SNAP: &str = "snap";
pub(super) const WAL: &str = "wal";
const DATABASE: &str = "db";
/// The name under which a takeover sets etcd's files aside.
pub(super) const OLD: &str = "etcd";

/// The usual place for the files of `folder`, and the place if that folder has its own disk.
fn places(member: &Path, folder: &str, name: &str) -> [PathBuf; 2] {
    [member.join(name).join(folder), member.join(folder).join(name)]
}

/// A folder that shows that `name` was used before.
pub(super) fn used(member: &Path, name: &str) -> Option<PathBuf> {
    ["", SNAP, WAL].map(|it| member.join(it).join(name)).into_iter().find(|it| it.exists())
}

/// The folder in which a takeover has put etcd's database.
pub(super) fn with_old_database(member: &Path) -> Option<PathBuf> {
    places(member, SNAP, OLD).into_iter().find(|folder| folder.join(DATABASE).is_file())
}

/// The folder that has etcd's log after a takeover.
pub(super) fn with_old_log(member: &Path, wal_dir: Option<PathBuf>) -> Option<PathBuf> {
    let mut folders = places(member, WAL, OLD).into_iter().chain([member.join(WAL)]).chain(wal_dir);
    folders.find(|folder| entries(folder, is_etcds).is_ok_and(|names| !names.is_empty()))
}

/// Keeps etcd from starting in `member`, and sets its files aside under `name`.
pub(super) fn set_aside(member: &Path, name: &str) -> io::Result<()> {
    fence_out_etcd(member)?;
    for folder in [WAL, SNAP] {
        let (from, [usual, inside]) = (member.join(folder), places(member, folder, name));
        match move_entries(&from, if is_own_disk(&from) { &inside } else { &usual }, is_etcds) {
            // Old kernels do not tell of a bind mount, and a folder with a quota acts like a disk.
            Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
                move_entries(&from, &inside, is_etcds)?;
            }
            moved => moved?,
        }
    }
    Ok(())
}

pub(super) fn bring_back(member: &Path) -> io::Result<()> {
    fence_out_etcd(member)?;
    for folder in [WAL, SNAP] {
        for old in places(member, folder, OLD) {
            // Earlier releases moved the whole folder, even if it was a link to another disk.
            if old.is_symlink() {
                remove_etcd_marks(member)?;
                fs::rename(old, member.join(folder))?;
            } else if old.is_dir() {
                move_entries(&old, &member.join(folder), |_| true)?;
                fs::remove_dir(old)?;
            }
        }
    }
    // The folder stays if an operator has put other files there.
    _ = fs::remove_dir(member.join(OLD));
    remove_etcd_marks(member)?;
    sync([member, &member.join(SNAP)])
}

/// Includes the files that etcd has allocated ahead, has not finished, or has replaced by a repaired copy.
fn is_etcds(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let name = name.trim_end_matches(".broken");
    let has_name = sequence_of(name).is_some()
        || [DATABASE, "0.tmp", "1.tmp"].contains(&name)
        || name.starts_with("db.tmp")
        || name.trim_end_matches(".db").ends_with(".snap");
    has_name && path.is_file()
}

fn entries(folder: &Path, is_wanted: fn(&Path) -> bool) -> io::Result<Vec<OsString>> {
    let names = fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name()));
    let mut names = names.collect::<io::Result<Vec<_>>>()?;
    names.retain(|name| is_wanted(&folder.join(name)));
    Ok(names)
}

fn move_entries(from: &Path, to: &Path, is_wanted: fn(&Path) -> bool) -> io::Result<()> {
    fs::create_dir_all(to)?;
    // Both parents may be new, and must outlive a crash before the files do.
    sync(to.ancestors().skip(1).take(2))?;
    for name in entries(from, is_wanted)? {
        fs::rename(from.join(&name), to.join(&name))?;
    }
    sync([to, from])
}

fn sync<'a>(folders: impl IntoIterator<Item = &'a Path>) -> io::Result<()> {
    folders.into_iter().try_for_each(|folder| File::open(folder)?.sync_all())
}
