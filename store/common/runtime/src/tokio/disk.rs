//! Implements [`Disk`] with a directory of the real file system.

use std::fs;
use std::io::{self, Read as _};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt as _};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::SystemTime;

use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags};

use super::{etcd_marks, log_names};
use crate::{Disk, File};

/// A process that uses the directory holds a lock on this file.
pub const LOCK_FILE: &str = "lock";

/// Modes of new directories and files. Only the owner can read the data. The umask can restrict access further.
pub(super) const DIRECTORY_MODE: u32 = 0o700;
pub(super) const FILE_MODE: Mode = Mode::RUSR.union(Mode::WUSR);

/// Maximum size of a file that `read_outside` accepts. The largest such files are certificate revocation lists.
const OUTSIDE_BYTES_MAX: u64 = 64 << 20;

/// A directory that only one process can use at a time.
///
/// All calls use one handle of the directory. So a volume that is mounted on its path later gets none of its files.
#[derive(Debug)]
pub struct DirectoryDisk {
    directory: fs::File,
    lock: Arc<Lock>,
    marks: Mutex<Marks>,
    /// The folder for the marks, if it is not `directory`.
    member: Option<fs::File>,
    /// Calls hold the lock while they use a stored name.
    has_log_suffix: RwLock<bool>,
    /// A failed sync may have lost the names that other threads have created, so their syncs must fail too.
    has_failed_sync: Mutex<bool>,
}

/// The locked file that keeps other processes out. The operating system releases the lock when the process ends, even
/// after a crash.
#[derive(Debug)]
struct Lock(Mutex<fs::File>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Marks {
    Unwanted,
    Due,
    Written,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn take_lock(directory: &fs::File) -> io::Result<fs::File> {
    let lock = open_file(directory, LOCK_FILE, true)?;
    lock.try_lock().map_err(|error| match error {
        fs::TryLockError::WouldBlock => {
            io::Error::new(io::ErrorKind::WouldBlock, "it is in use by another process")
        }
        fs::TryLockError::Error(error) => error,
    })?;
    Ok(lock)
}

pub(super) fn open_file(directory: &fs::File, name: &str, create: bool) -> io::Result<fs::File> {
    let mut flags = OFlags::RDWR | OFlags::CLOEXEC;
    flags.set(OFlags::CREATE, create);
    Ok(rustix::fs::openat(directory, name, flags, FILE_MODE)?.into())
}

/// The names of all files except the lock, sorted.
pub(super) fn file_names(directory: &fs::File) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in Dir::read_from(directory)? {
        let entry = entry?;
        let kind = match entry.file_type() {
            FileType::Unknown => FileType::from_raw_mode(
                rustix::fs::statat(directory, entry.file_name(), AtFlags::SYMLINK_NOFOLLOW)?
                    .st_mode,
            ),
            kind => kind,
        };
        let name = entry.file_name().to_string_lossy();
        if kind == FileType::RegularFile && name != LOCK_FILE {
            names.push(name.into_owned());
        }
    }
    names.sort();
    Ok(names)
}

impl DirectoryDisk {
    /// Opens the directory, and creates it and its parents if they are missing. The error is `WouldBlock` if another
    /// process uses the directory.
    pub fn open(path: &Path) -> io::Result<Self> {
        let missing: Vec<&Path> = path
            .ancestors()
            .take_while(|directory| !directory.as_os_str().is_empty() && !directory.exists())
            .collect();
        fs::DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(path)?;
        // Fsync the parent of each new directory. Otherwise a crash could lose the directory, including files already
        // synced in it.
        for directory in missing {
            let parent = directory.parent().filter(|parent| !parent.as_os_str().is_empty());
            fs::File::open(parent.unwrap_or(Path::new(".")))?.sync_all()?;
        }
        let directory = fs::File::open(path)?;
        let lock = Arc::new(Lock(take_lock(&directory)?.into()));
        log_names::reject_second_log(&directory)?;
        Ok(Self {
            has_log_suffix: log_names::any_has_suffix(&directory)?.into(),
            directory,
            lock,
            marks: Marks::Unwanted.into(),
            member: None,
            has_failed_sync: false.into(),
        })
    }

    /// Makes the directory get its [marks](super::write_etcd_marks) before its first file.
    #[must_use]
    pub fn with_etcd_marks(self) -> Self {
        Self { marks: Marks::Due.into(), ..self }
    }

    pub(super) fn with_etcd_marks_in(self, member: fs::File) -> Self {
        Self { member: Some(member), ..self.with_etcd_marks() }
    }

    /// Writes the missing marks, if the directory is to have any. A member can serve without them, and some file
    /// systems have no sockets, so a failure is only logged.
    pub fn mark(&self) {
        if *locked(&self.marks) == Marks::Unwanted {
            return;
        }
        *locked(&self.marks) = match etcd_marks::write_in(self.member()) {
            Ok(()) if etcd_marks::are_in(self.member()) => Marks::Written,
            Ok(()) => Marks::Due,
            Err(error) => {
                tracing::warn!(
                    %error,
                    "cannot create member/snap/db or member/wal, so a supervisor of etcd may take \
                     the directory for unused; check its permissions and free space"
                );
                Marks::Unwanted
            }
        };
    }

    fn member(&self) -> &fs::File {
        self.member.as_ref().unwrap_or(&self.directory)
    }

    /// Whether the lock and the marks are still in their places.
    pub fn is_intact(&self) -> bool {
        let is_marked = *locked(&self.marks) == Marks::Written;
        self.has_lock() && (!is_marked || etcd_marks::are_in(self.member()))
    }

    fn has_lock(&self) -> bool {
        match (self.inode(LOCK_FILE), locked(&self.lock.0).metadata()) {
            (Ok(named), Ok(open)) => named == Some(open.ino()),
            _ => true,
        }
    }

    /// Makes the directory [intact](Self::is_intact) again.
    pub fn mend(&self) -> io::Result<()> {
        if !self.has_lock() {
            *locked(&self.lock.0) = take_lock(&self.directory)?;
        }
        self.mark();
        Ok(())
    }

    /// Identifies the file that has this name now.
    pub fn inode(&self, name: &str) -> io::Result<Option<u64>> {
        let stat =
            |[name]: [String; 1]| rustix::fs::statat(&self.directory, name, AtFlags::empty());
        match self.with_stored([name], stat) {
            Err(rustix::io::Errno::NOENT) => Ok(None),
            found => Ok(Some(found?.st_ino)),
        }
    }

    /// When a file was last created, renamed or removed.
    pub fn modified(&self) -> io::Result<SystemTime> {
        self.directory.metadata()?.modified()
    }

    fn with_stored<T, const N: usize>(
        &self,
        names: [&str; N],
        call: impl FnOnce([String; N]) -> T,
    ) -> T {
        let has_suffix = self.has_log_suffix.read().unwrap_or_else(PoisonError::into_inner);
        call(names.map(|name| log_names::find(&self.directory, name, *has_suffix)))
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        // Closing the file releases the lock only if no copy of the descriptor is open. A child process holds such a
        // copy between `fork` and `exec`.
        let _ = locked(&self.0).unlock();
    }
}

impl Disk for DirectoryDisk {
    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn File>> {
        if create && *locked(&self.marks) == Marks::Due {
            self.mark();
        }
        let file = self.with_stored([name], |[name]| open_file(&self.directory, &name, create))?;
        Ok(Arc::new(DirectoryFile { file, _lock: Some(Arc::clone(&self.lock)) }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.with_stored([from, to], |[from, to]| {
            Ok(rustix::fs::renameat(&self.directory, from, &self.directory, to)?)
        })
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.with_stored([name], |[name]| {
            Ok(rustix::fs::unlinkat(&self.directory, name, AtFlags::empty())?)
        })
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.with_stored([], |[]| log_names::list(&self.directory))
    }

    fn has_log_suffix(&self) -> bool {
        *self.has_log_suffix.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn set_log_suffix(&self, keeps_suffix: bool) -> io::Result<()> {
        let mut has_suffix = self.has_log_suffix.write().unwrap_or_else(PoisonError::into_inner);
        // After a failure, the newest files have the suffix, so later files need it too.
        *has_suffix = true;
        log_names::rename_all(&self.directory, keeps_suffix, || self.sync_dir())?;
        *has_suffix = keeps_suffix;
        Ok(())
    }

    fn sync_dir(&self) -> io::Result<()> {
        let mut has_failed = locked(&self.has_failed_sync);
        if *has_failed {
            return Err(io::Error::other("an earlier sync of the directory failed"));
        }
        self.directory.sync_all().inspect_err(|_| *has_failed = true)
    }

    fn read_outside(&self, path: &str) -> io::Result<Vec<u8>> {
        read_outside(path)
    }
}

pub(super) fn read_outside(path: &str) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    fs::File::open(path)?.take(OUTSIDE_BYTES_MAX + 1).read_to_end(&mut content)?;
    if content.len() as u64 > OUTSIDE_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, "the file is too large"));
    }
    Ok(content)
}

#[derive(Debug)]
pub(super) struct DirectoryFile {
    file: fs::File,
    /// The directory stays locked while a file is open, because closing the database still writes to it.
    _lock: Option<Arc<Lock>>,
}

impl DirectoryFile {
    pub(super) fn read_only(path: &Path) -> io::Result<Self> {
        Ok(Self { file: fs::File::open(path)?, _lock: None })
    }
}

impl File for DirectoryFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }

    #[cfg(target_os = "linux")]
    fn read_cached_at(&self, offset: u64, buffer: &mut [u8]) -> bool {
        let (len, flags) = (buffer.len(), rustix::io::ReadWriteFlags::NOWAIT);
        rustix::io::preadv2(&self.file, &mut [io::IoSliceMut::new(buffer)], offset, flags)
            == Ok(len)
    }

    #[cfg(target_os = "linux")]
    fn prefetch(&self, offset: u64, len: u64) -> bool {
        use rustix::fs::{Advice, fadvise};
        !self.read_cached_at(offset, &mut [0])
            && fadvise(&self.file, offset, len.try_into().ok(), Advice::WillNeed).is_ok()
    }

    #[cfg(target_os = "linux")]
    fn read_uncached_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        super::direct_read::read_at(&self.file, offset, buffer)
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.file.write_all_at(data, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lock_ends_with_the_disk_and_its_files_although_a_copy_of_the_descriptor_is_open() {
        let folder = tempfile::tempdir().unwrap();
        let open = || DirectoryDisk::open(folder.path());
        let disk = open().unwrap();
        let _inherited = locked(&disk.lock.0).try_clone().unwrap();
        assert_eq!(open().unwrap_err().kind(), io::ErrorKind::WouldBlock);
        let file = disk.open("database", true).unwrap();
        drop(disk);
        assert_eq!(open().unwrap_err().kind(), io::ErrorKind::WouldBlock, "a file is still open");
        drop(file);
        open().unwrap();
    }

    #[test]
    fn a_directory_that_takes_over_the_path_gets_no_files() {
        let base = tempfile::tempdir().unwrap();
        let (path, moved) = (base.path().join("member"), base.path().join("moved"));
        let disk = DirectoryDisk::open(&path).unwrap().with_etcd_marks();
        fs::rename(&path, &moved).unwrap();
        fs::create_dir(&path).unwrap();
        for name in ["kept", "removed"] {
            disk.open(name, true).unwrap();
        }
        disk.rename("kept", "renamed").unwrap();
        disk.remove("removed").unwrap();
        disk.sync_dir().unwrap();
        assert_eq!(disk.list().unwrap(), ["renamed"]);
        assert!(moved.join("renamed").exists() && moved.join("snap/db").exists());
        assert_eq!(fs::read_dir(&path).unwrap().count(), 0);
    }
}
