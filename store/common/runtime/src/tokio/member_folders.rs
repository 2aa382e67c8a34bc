//! Decides which folders hold a member's database and its log, and locks them.
//!
//! Existing files stay where they are. New files go to `member`, unless the operator has given etcd's folder `snap` or
//! `wal` its own disk: `member` may then be too small, or vanish with a container.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use super::disk::{DIRECTORY_MODE, LOCK_FILE, open_file};
use super::etcd_marks::{SNAP, WAL};
use super::{DirectoryDisk, ReadOnlyDirectory, SplitDisk};
use crate::disk::{SEGMENT_SUFFIX, split_segment_name};
use crate::{Disk, WAL_PREFIX};

/// How the names of a database's files begin, and those of the markers that stand in for it.
const DATABASE_PREFIXES: [&str; 5] = ["state.", "state-", "repair-", "takeover", "undo"];
/// Holds the path of `--wal-dir`, for tools that lack this flag. The path follows the file's own inode, because a copy
/// of the directory must not lead to the log of the original.
const LOG_PLACE: &str = "wal/place";

#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberFolders {
    pub member: PathBuf,
    /// Has all files except those of the log.
    pub database: PathBuf,
    pub log: PathBuf,
}

impl MemberFolders {
    /// Changes nothing. A `wal_dir` that names a default place also finds a log in the other default place.
    pub fn find(member: &Path, wal_dir: Option<&Path>) -> io::Result<Self> {
        let (member, snap, wal) = (member.to_owned(), member.join(SNAP), member.join(WAL));
        let is_database = |name: &str| DATABASE_PREFIXES.iter().any(|it| name.starts_with(it));
        let prefers_snap = is_own_disk(&snap) || member.join(LOCK_FILE).is_dir();
        let database = holder([&member, &snap], is_database, "database")?;
        let database = database.unwrap_or(if prefers_snap { &snap } else { &member });
        let named = wal_dir.map(|named| {
            let same = [&member, &wal, database].into_iter().find(|it| is_same(it, named));
            same.map_or(named, PathBuf::as_path)
        });
        let log = match named {
            Some(named) if named != member && named != wal => named,
            _ => {
                let is_log = |name: &str| match split_segment_name(name) {
                    Some((_, rest)) => [SEGMENT_SUFFIX, ".log.taken-over"].contains(&rest),
                    None => false,
                };
                let usual = if is_own_disk(&wal) || *database == snap { &wal } else { &member };
                let found = holder([&member, &wal], is_log, "log")?;
                found.map(PathBuf::as_path).or(named).unwrap_or(usual)
            }
        };
        Ok(Self { database: database.clone(), log: log.to_owned(), member })
    }

    /// Creates and locks the folders. The error is `WouldBlock` if another process uses one of them.
    pub fn lock(&self) -> io::Result<LockedFolders> {
        let open = |folder: &Path, flag: &str| {
            DirectoryDisk::open(folder).map_err(|error| match folder == self.member {
                true => error,
                false => {
                    io::Error::new(error.kind(), format!("{flag}{}: {error}", folder.display()))
                }
            })
        };
        let lock = self.member.join(LOCK_FILE);
        if [&self.database, &self.log].contains(&&self.member) {
            _ = fs::remove_dir(lock);
        } else if !lock.is_dir() {
            // An earlier release would take `member` for empty, but cannot start if its lock is a folder.
            let _unused = DirectoryDisk::open(&self.member)?;
            fs::remove_file(&lock)?;
            fs::DirBuilder::new().mode(DIRECTORY_MODE).create(&lock)?;
            fs::File::open(&self.member)?.sync_all()?;
        }
        let data = open(&self.database, "")?.with_etcd_marks_in(fs::File::open(&self.member)?);
        if is_same(&self.log, &self.database) {
            return Ok(LockedFolders::One(Arc::new(data)));
        }
        let log = open(&self.log, if self.has_outside_log() { "--wal-dir " } else { "" })?;
        Ok(LockedFolders::Two(Arc::new(SplitDisk { data, log })))
    }

    /// Whether only `--wal-dir` leads to the log.
    pub fn has_outside_log(&self) -> bool {
        self.log != self.member && self.log != self.member.join(WAL)
    }

    pub fn record_log_place(&self) -> io::Result<()> {
        let place = self.has_outside_log().then(|| real(&self.log));
        match place {
            _ if place == Self::recorded_log_place(&self.member) => Ok(()),
            None => fs::remove_file(self.member.join(LOG_PLACE)),
            Some(place) => {
                let mut file = open_file(&fs::File::open(&self.member)?, LOG_PLACE, true)?;
                file.set_len(0)?;
                let inode = format!("{} ", file.metadata()?.ino()).into_bytes();
                io::Write::write_all(
                    &mut file,
                    &[inode, place.into_os_string().into_vec()].concat(),
                )
            }
        }
    }

    /// The `--wal-dir` of the member's last start.
    pub fn recorded_log_place(member: &Path) -> Option<PathBuf> {
        let file = member.join(LOG_PLACE);
        let (inode, record) = (format!("{} ", file.metadata().ok()?.ino()), fs::read(file).ok()?);
        Some(OsString::from_vec(record.strip_prefix(inode.as_bytes())?.to_vec()).into())
    }

    /// Removes the locks and the record of the log's place, as far as possible. They do no harm if they stay.
    pub fn abandon(&self) {
        for folder in [&self.database, &self.log] {
            _ = fs::remove_file(folder.join(LOCK_FILE));
        }
        _ = fs::remove_dir(self.member.join(LOCK_FILE));
        _ = fs::remove_file(self.member.join(LOG_PLACE));
    }
}

#[derive(Debug, Clone)]
pub enum LockedFolders {
    One(Arc<DirectoryDisk>),
    Two(Arc<SplitDisk>),
}

impl LockedFolders {
    pub fn disk(&self) -> Arc<dyn Disk> {
        match self {
            Self::One(disk) => disk.clone(),
            Self::Two(disk) => disk.clone(),
        }
    }

    pub fn place_of(&self, name: &str) -> &DirectoryDisk {
        match self {
            Self::One(disk) => disk,
            Self::Two(disk) => disk.place_of(name),
        }
    }

    /// The database's folder comes first.
    pub fn all(&self) -> impl Iterator<Item = &DirectoryDisk> {
        let log = matches!(self, Self::Two(_)).then(|| self.place_of(WAL_PREFIX));
        [self.place_of("")].into_iter().chain(log)
    }
}

/// The folder that has a wanted file.
fn holder<'a>(
    folders: [&'a PathBuf; 2],
    is_wanted: impl Fn(&str) -> bool,
    what: &str,
) -> io::Result<Option<&'a PathBuf>> {
    let holds = |folder: &Path| match ReadOnlyDirectory::new(folder).list() {
        Ok(names) => Ok(names.iter().any(|name| is_wanted(name))),
        Err(error) => Err(io::Error::new(error.kind(), format!("{}: {error}", folder.display()))),
    };
    let [first, second] = folders;
    match (holds(first)?, holds(second)) {
        (true, Ok(true)) if !is_same(first, second) => Err(io::Error::other(format!(
            "both {} and {} have files of a {what}: move the outdated ones away",
            first.display(),
            second.display()
        ))),
        (true, _) => Ok(Some(first)),
        (false, holds) => Ok(holds?.then_some(second)),
    }
}

/// Whether links or mounts lead to one folder, which need not exist yet.
fn is_same(one: &Path, other: &Path) -> bool {
    let identity =
        |path: &Path| path.metadata().map(|it| (it.dev(), it.ino())).map_err(|_| real(path));
    identity(one) == identity(other)
}

/// Resolves the links in the part of the path that exists.
fn real(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or(path.to_owned());
    let resolve = |start: &Path| {
        let mut resolved = start.canonicalize().ok()?;
        resolved.extend(path.strip_prefix(start).ok()?);
        Some(resolved)
    };
    path.ancestors().find_map(resolve).unwrap_or(path)
}

/// Whether `path` is a link or a mount point.
pub fn is_own_disk(path: &Path) -> bool {
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};
        // A bind mount may have the device of its parent.
        let found = statx(CWD, path, AtFlags::empty(), StatxFlags::empty());
        if found.is_ok_and(|it| it.stx_attributes.contains(StatxAttributes::MOUNT_ROOT)) {
            return true;
        }
    }
    let device = |path: &Path| path.metadata().map(|it| it.dev()).ok();
    path.is_symlink() || (path.is_dir() && device(path) != path.parent().and_then(device))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_does_not_know_the_log_of_its_original() {
        let root = tempfile::tempdir().unwrap();
        let [original, copy, log] =
            ["original", "copy", "log"].map(|it| real(root.path()).join(it));
        for member in [&original, &copy] {
            fs::create_dir_all(member.join(WAL)).unwrap();
        }
        MemberFolders::find(&original, Some(&log)).unwrap().record_log_place().unwrap();
        fs::copy(original.join(LOG_PLACE), copy.join(LOG_PLACE)).unwrap();
        assert_eq!(
            [original, copy].map(|it| MemberFolders::recorded_log_place(&it)),
            [Some(log), None]
        );
    }
}
