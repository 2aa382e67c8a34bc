//! Implements [`Disk`] with a directory of the real file system.

use std::fs;
use std::io::{self, Read as _};
use std::os::unix::fs::{DirBuilderExt, FileExt};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags};

use crate::{Disk, File};

/// A process that uses the directory holds a lock on this file.
pub const LOCK_FILE: &str = "lock";

/// Modes of new directories and files. Only the owner can read the data. The umask can restrict access further.
pub(super) const DIRECTORY_MODE: u32 = 0o700;
const FILE_MODE: Mode = Mode::RUSR.union(Mode::WUSR);

/// Maximum size of a file that `read_outside` accepts. The largest such files are certificate revocation lists.
const OUTSIDE_BYTES_MAX: u64 = 64 << 20;

/// A directory that only one process can use at a time.
///
/// All calls use one handle of the directory. So a volume that is mounted on its path later gets none of its files.
#[derive(Debug)]
pub struct DirectoryDisk {
    directory: fs::File,
    lock: Arc<Lock>,
    is_marked: bool,
    /// A failed sync may have lost the names that other threads have created, so their syncs must fail too.
    has_failed_sync: Mutex<bool>,
}

/// The locked file that keeps other processes out. The operating system releases the lock when the process ends, even
/// after a crash.
#[derive(Debug)]
struct Lock(fs::File);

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
        let lock = open_file(&directory, LOCK_FILE, true)?;
        lock.try_lock().map_err(|error| match error {
            fs::TryLockError::WouldBlock => {
                io::Error::new(io::ErrorKind::WouldBlock, "it is in use by another process")
            }
            fs::TryLockError::Error(error) => error,
        })?;
        Ok(Self {
            directory,
            lock: Arc::new(Lock(lock)),
            is_marked: false,
            has_failed_sync: false.into(),
        })
    }

    /// Makes the directory get its [marks](super::write_etcd_marks) before its first file.
    #[must_use]
    pub fn with_etcd_marks(self) -> Self {
        Self { is_marked: true, ..self }
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        // Closing the file releases the lock only if no copy of the descriptor is open. A child process holds such a
        // copy between `fork` and `exec`.
        let _ = self.0.unlock();
    }
}

impl Disk for DirectoryDisk {
    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn File>> {
        if create && self.is_marked {
            super::etcd_marks::write_in(&self.directory)?;
        }
        let file = open_file(&self.directory, name, create)?;
        Ok(Arc::new(DirectoryFile { file, _lock: Some(Arc::clone(&self.lock)) }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        Ok(rustix::fs::renameat(&self.directory, from, &self.directory, to)?)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        Ok(rustix::fs::unlinkat(&self.directory, name, AtFlags::empty())?)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        file_names(&self.directory)
    }

    fn sync_dir(&self) -> io::Result<()> {
        let mut has_failed = self.has_failed_sync.lock().unwrap_or_else(PoisonError::into_inner);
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
    fn dropping_the_disk_unlocks_the_directory_although_a_copy_of_the_descriptor_is_open() {
        let path = std::env::temp_dir().join(format!("detcd-unlock-{}", std::process::id()));
        let disk = DirectoryDisk::open(&path).unwrap();
        let _inherited = disk.lock.0.try_clone().unwrap();
        assert_eq!(DirectoryDisk::open(&path).unwrap_err().kind(), io::ErrorKind::WouldBlock);
        drop(disk);
        DirectoryDisk::open(&path).unwrap();
        fs::remove_dir_all(path).unwrap();
    }

    #[test]
    fn a_directory_that_takes_over_the_path_gets_no_files() {
        let base = std::env::temp_dir().join(format!("detcd-handle-{}", std::process::id()));
        let (path, moved) = (base.join("member"), base.join("moved"));
        let disk = DirectoryDisk::open(&path).unwrap().with_etcd_marks();
        fs::rename(&path, &moved).unwrap();
        fs::create_dir(&path).unwrap();
        for name in ["kept", "removed"] {
            disk.open(name, true).unwrap();
        }
        disk.rename("kept", "renamed").unwrap();
        disk.remove("removed").unwrap();
        disk.sync_dir().unwrap();
        assert_eq!(disk.list().unwrap(), ["renamed", "snap"]);
        assert!(moved.join("renamed").exists());
        assert_eq!(fs::read_dir(&path).unwrap().count(), 0);
        fs::remove_dir_all(base).unwrap();
    }

    #[test]
    fn an_open_file_keeps_the_directory_locked() {
        let path = std::env::temp_dir().join(format!("detcd-open-file-{}", std::process::id()));
        let file = DirectoryDisk::open(&path).unwrap().open("database", true).unwrap();
        assert_eq!(DirectoryDisk::open(&path).unwrap_err().kind(), io::ErrorKind::WouldBlock);
        drop(file);
        DirectoryDisk::open(&path).unwrap();
        fs::remove_dir_all(path).unwrap();
    }
}
