//! A disk that remembers the name and the length that each open file must have.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, Weak};
use std::time::SystemTime;

use detcd_node::replica::evidence;
use detcd_node::runtime::tokio::LockedFolders;
use detcd_node::runtime::{Disk, File};
use detcd_node::wal;

use super::Loss;

#[derive(Debug, Clone)]
pub(crate) struct GuardedDisk(pub(super) Arc<Shared>);

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) folders: LockedFolders,
    pub(super) data_dir: PathBuf,
    /// Every change holds this lock for reading. So its writer sees the files as a crash would leave them.
    pub(super) changes: RwLock<()>,
    pub(super) files: Mutex<BTreeMap<String, Weak<GuardedFile>>>,
    /// The files whose names speak against the member's data. They are closed, but must return with that data.
    pub(super) findings: Mutex<BTreeSet<String>>,
    pub(super) loss: Mutex<Option<Loss>>,
    pub(super) has_cut_database: AtomicBool,
    /// Each inspection that has found removed files holds this lock for reading. An exit would lose those files.
    pub(super) saving: RwLock<()>,
}

#[derive(Debug)]
pub(super) struct GuardedFile {
    disk: GuardedDisk,
    /// The name and the inode; `None` after the member itself has removed or replaced the file.
    pub(super) link: Mutex<Option<(String, u64)>>,
    pub(super) file: RwLock<Arc<dyn File>>,
    pub(super) len: Mutex<u64>,
    /// When the file's folder had last changed, as of the previous sync.
    folder_modified: Mutex<Option<SystemTime>>,
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn read<T>(lock: &RwLock<T>) -> RwLockReadGuard<'_, T> {
    lock.read().unwrap_or_else(PoisonError::into_inner)
}

fn is_finding(name: &str) -> bool {
    evidence::owns(name) || name == wal::TORN_TAIL
}

impl GuardedDisk {
    pub(crate) fn new(folders: LockedFolders, data_dir: PathBuf) -> Self {
        let names = folders.disk().list().unwrap_or_default();
        Self(Arc::new(Shared {
            findings: Mutex::new(names.into_iter().filter(|it| is_finding(it)).collect()),
            folders,
            data_dir: std::path::absolute(&data_dir).unwrap_or(data_dir),
            changes: RwLock::default(),
            files: Mutex::default(),
            loss: Mutex::default(),
            has_cut_database: false.into(),
            saving: RwLock::default(),
        }))
    }

    pub(super) fn unguarded(&self) -> Arc<dyn Disk> {
        self.0.folders.disk()
    }

    pub(super) fn is_saving(&self) -> bool {
        self.0.saving.try_write().is_err()
    }

    pub(super) fn take_cut_database(&self) -> bool {
        self.0.has_cut_database.swap(false, Ordering::SeqCst)
    }

    /// After the loss of the log, the database must still commit what the member has applied.
    fn check_usable(&self, name: &str) -> io::Result<()> {
        match &*lock(&self.0.loss) {
            Some(Loss::Log(_)) if !wal::owns(name) => Ok(()),
            Some(loss) => Err(io::Error::other(loss.to_string())),
            None => Ok(()),
        }
    }

    /// A missing file or folder is looked into before the member learns of it, and closes its other files.
    fn change<T>(&self, name: &str, call: impl Fn(&dyn Disk) -> io::Result<T>) -> io::Result<T> {
        let attempt = || {
            let _changing = read(&self.0.changes);
            self.check_usable(name).and_then(|()| call(&*self.unguarded()))
        };
        match attempt() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.inspect();
                attempt()
            }
            result => result,
        }
    }

    fn forget(&self, name: &str) -> Option<(Arc<GuardedFile>, u64)> {
        lock(&self.0.findings).remove(name);
        let file = lock(&self.0.files).remove(name)?.upgrade()?;
        let (_, inode) = lock(&file.link).take()?;
        Some((file, inode))
    }
}

impl Disk for GuardedDisk {
    /// All handles of a file are one, so that all of them follow when it is put back.
    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn File>> {
        let opened = self.change(name, |disk| {
            if let Some(known) = lock(&self.0.files).get(name).and_then(Weak::upgrade) {
                return Ok(known);
            }
            let file = disk.open(name, create)?;
            lock(&self.0.findings).extend(is_finding(name).then(|| name.to_owned()));
            let inode = self.0.folders.place_of(name).inode(name)?.unwrap_or_default();
            let file = Arc::new(GuardedFile {
                disk: self.clone(),
                link: Some((name.to_owned(), inode)).into(),
                len: file.len()?.into(),
                file: file.into(),
                folder_modified: None.into(),
            });
            let mut files = lock(&self.0.files);
            let file = files.get(name).and_then(Weak::upgrade).unwrap_or(file);
            files.insert(name.to_owned(), Arc::downgrade(&file));
            Ok(file)
        });
        Ok(opened?)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.change(from, |disk| {
            disk.rename(from, to)?;
            let moved = self.forget(from);
            self.forget(to);
            if let Some((file, inode)) = moved {
                *lock(&file.link) = Some((to.to_owned(), inode));
                lock(&self.0.files).insert(to.to_owned(), Arc::downgrade(&file));
            }
            Ok(())
        })
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.change(name, |disk| match (self.forget(name), disk.remove(name)) {
            (Some(_), Err(error)) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            (_, removed) => removed,
        })
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.unguarded().list()
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.unguarded().sync_dir()
    }

    fn has_log_suffix(&self) -> bool {
        self.unguarded().has_log_suffix()
    }

    fn set_log_suffix(&self, keeps_suffix: bool) -> io::Result<()> {
        self.unguarded().set_log_suffix(keeps_suffix)
    }

    fn read_outside(&self, path: &str) -> io::Result<Vec<u8>> {
        self.unguarded().read_outside(path)
    }
}

impl GuardedFile {
    pub(super) fn name(&self) -> Option<String> {
        lock(&self.link).as_ref().map(|(name, _)| name.clone())
    }

    pub(super) fn current(&self) -> Arc<dyn File> {
        read(&self.file).clone()
    }

    /// Whether the file's name leads to nothing, or to another file.
    pub(super) fn is_removed(&self) -> bool {
        let Some((name, inode)) = lock(&self.link).clone() else { return false };
        self.disk.0.folders.place_of(&name).inode(&name).is_ok_and(|now| now != Some(inode))
    }

    pub(super) fn is_cut(&self) -> bool {
        let expected = lock(&self.len);
        self.current().len().is_ok_and(|len| len < *expected)
    }

    /// `call` returns the file's least length afterwards.
    fn change(&self, call: impl FnOnce(&dyn File) -> io::Result<u64>) -> io::Result<()> {
        // A write behind the cut would restore the length, and so hide the cut.
        if self.is_cut() {
            self.disk.inspect();
        }
        let _changing = read(&self.disk.0.changes);
        self.disk.check_usable(&self.name().unwrap_or_default())?;
        let end = call(&*self.current())?;
        let mut len = lock(&self.len);
        *len = end.max(*len);
        Ok(())
    }
}

impl File for GuardedFile {
    fn len(&self) -> io::Result<u64> {
        self.current().len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.change(|file| {
            let mut expected = lock(&self.len);
            *expected = len.min(*expected);
            drop(expected);
            file.set_len(len).map(|()| len)
        })
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.current().read_at(offset, buffer)
    }

    fn read_cached_at(&self, offset: u64, buffer: &mut [u8]) -> bool {
        read(&self.file).read_cached_at(offset, buffer)
    }

    fn prefetch(&self, offset: u64, len: u64) -> bool {
        self.current().prefetch(offset, len)
    }

    fn read_uncached_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.current().read_uncached_at(offset, buffer)
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let end = if data.is_empty() { 0 } else { offset + data.len() as u64 };
        self.change(|file| file.write_at(offset, data).map(|()| end))
    }

    /// Succeeds only if a restart would find the data.
    fn sync(&self) -> io::Result<()> {
        self.current().sync()?;
        let Some(name) = self.name() else { return Ok(()) };
        let modified = self.disk.0.folders.place_of(&name).modified().ok();
        let has_changed =
            std::mem::replace(&mut *lock(&self.folder_modified), modified) != modified;
        if has_changed || self.is_removed() || self.is_cut() {
            self.disk.inspect();
        }
        self.disk.check_usable(&name)
    }
}
