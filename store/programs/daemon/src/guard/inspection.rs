//! Compares the open files with the directory, and saves those that were removed. All functions block the thread.

use std::io::ErrorKind::{QuotaExceeded, StorageFull};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError, Weak};
use std::time::Duration;
use std::{fs, io, thread};

use detcd_ctl::offline::RESCUED_PREFIX;
use detcd_node::runtime::tokio::DirectoryDisk;
use detcd_node::runtime::{Disk, File, copy_file, stored_name};
use detcd_node::{storage, wal};

use super::Loss;
use super::disk::{GuardedDisk, GuardedFile, lock};

/// `rm -r` fails if a file returns before it has removed the folder. So the folders must first rest for this time.
const REST: Duration = Duration::from_millis(200);
const RESTS_MAX: usize = 25;
const FULL_DISK_PAUSE: Duration = Duration::from_secs(5);

impl GuardedDisk {
    pub(super) fn inspect(&self) -> Option<Loss> {
        let saving = self.lacks_files().then(|| self.0.saving.read());
        // The member's own rename can look like a removal, so only the second look counts.
        if saving.is_some() || self.open_files().iter().any(|(_, file)| file.is_cut()) {
            let _frozen = self.0.changes.write().unwrap_or_else(PoisonError::into_inner);
            if self.lacks_files() {
                let _saving = self.0.saving.read();
                self.wait_for_rest();
                if let Err(error) = with_space(|| self.put_all_back()) {
                    let copy = with_space(|| self.rescue()).map_err(|error| error.to_string());
                    *lock(&self.0.loss) = Some(Loss::Folder { reason: error.to_string(), copy });
                }
            }
            for (name, file) in self.open_files().iter().filter(|(_, file)| file.is_cut()) {
                self.note_cut(name);
                *lock(&file.len) = file.len().unwrap_or_default();
            }
        }
        lock(&self.0.loss).clone()
    }

    fn open_files(&self) -> Vec<(String, Arc<GuardedFile>)> {
        let mut files = lock(&self.0.files);
        files.retain(|_, file| file.strong_count() > 0);
        files.iter().filter_map(|(name, file)| Some((name.clone(), Weak::upgrade(file)?))).collect()
    }

    fn lacks_files(&self) -> bool {
        let is_over = matches!(*lock(&self.0.loss), Some(Loss::Folder { .. }));
        !is_over
            && (!self.0.folders.all().all(DirectoryDisk::is_intact)
                || self.open_files().iter().any(|(_, file)| file.is_removed()))
    }

    fn wait_for_rest(&self) {
        let times = || self.0.folders.all().map(|it| it.modified().ok()).collect::<Vec<_>>();
        for _ in 0..RESTS_MAX {
            let before = times();
            thread::sleep(REST);
            if times() == before {
                return;
            }
        }
    }

    fn note_cut(&self, name: &str) {
        let file = stored_name(name);
        tracing::error!(
            file,
            "another program has cut a file short; keep it out of the data directory"
        );
        if storage::owns(name) {
            self.0.has_cut_database.store(true, Ordering::SeqCst);
        } else if wal::owns(name) {
            lock(&self.0.loss).get_or_insert(Loss::Log(file));
            if let Err(error) = self.doubt_log() {
                tracing::error!(%error, "cannot create the file {}", wal::TORN_TAIL);
            }
        }
    }

    /// What is left may look like a whole log. The next start must not trust it to have all entries and votes.
    pub(super) fn doubt_log(&self) -> io::Result<()> {
        lock(&self.0.findings).insert(wal::TORN_TAIL.to_owned());
        self.create_marker(wal::TORN_TAIL)
    }

    fn create_marker(&self, name: &str) -> io::Result<()> {
        let disk = self.unguarded();
        disk.open(name, true).and_then(|_| disk.sync_dir())
    }

    fn put_all_back(&self) -> io::Result<()> {
        self.0.folders.all().try_for_each(DirectoryDisk::mend)?;
        let mut removed = self.open_files();
        removed.retain(|(_, file)| file.is_removed());
        lock(&self.0.findings).iter().try_for_each(|name| self.create_marker(name))?;
        let needs_marker = removed.iter().any(|(name, _)| wal::owns(name))
            && !lock(&self.0.findings).contains(wal::TORN_TAIL);
        if needs_marker {
            self.create_marker(wal::TORN_TAIL)?;
        }
        // If a crash interrupts this, the next start notices a log without its beginning, but not one without its end.
        removed.iter().rev().try_for_each(|(name, file)| self.put_back(name, file))?;
        if needs_marker {
            self.unguarded().remove(wal::TORN_TAIL)?;
        }
        Ok(())
    }

    fn put_back(&self, name: &str, file: &GuardedFile) -> io::Result<()> {
        let (folder, draft) = (self.0.folders.place_of(name), format!("{name}.put-back"));
        let copy = save(file, folder, &draft).inspect_err(|_| _ = folder.remove(&draft))?;
        let inode = folder.inode(&draft)?.unwrap_or_default();
        if let Some(foreign) = folder.inode(name)? {
            folder.rename(name, &format!("{name}.foreign-{foreign}"))?;
        }
        folder.rename(&draft, name)?;
        folder.sync_dir()?;
        *file.file.write().unwrap_or_else(PoisonError::into_inner) = copy;
        *lock(&file.link) = Some((name.to_owned(), inode));
        tracing::error!(
            file = stored_name(name),
            "put back a file that another program has removed; keep it out of the data directory"
        );
        Ok(())
    }

    /// Copies all open files to a new folder in the data directory, or beside it if it is gone.
    fn rescue(&self) -> io::Result<PathBuf> {
        let parent = self.0.data_dir.ancestors().take(2).find(|it| it.is_dir());
        let rescued = new_folder(parent.ok_or(io::ErrorKind::NotFound)?)?;
        let copy = || {
            let folder = DirectoryDisk::open(&rescued.join("member"))?;
            for name in lock(&self.0.findings).iter() {
                folder.open(name, true)?;
            }
            for (name, file) in self.open_files() {
                save(&file, &folder, &name)?;
            }
            folder.sync_dir()
        };
        copy().inspect_err(|_| _ = fs::remove_dir_all(&rescued))?;
        Ok(rescued)
    }
}

fn save(file: &GuardedFile, folder: &DirectoryDisk, name: &str) -> io::Result<Arc<dyn File>> {
    let copy = folder.open(name, true)?;
    copy_file(file, &*copy)?;
    copy.sync().map(|()| copy)
}

/// Other members may look for a free name in the same parent.
fn new_folder(parent: &Path) -> io::Result<PathBuf> {
    for number in 1..=u16::MAX {
        let folder = parent.join(format!("{RESCUED_PREFIX}{number}"));
        match fs::create_dir(&folder) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            created => {
                return created.and_then(|()| fs::File::open(parent)?.sync_all()).map(|()| folder);
            }
        }
    }
    Err(io::ErrorKind::AlreadyExists.into())
}

/// Waits for free space without a limit, because the end of the process would destroy the removed files.
fn with_space<T>(step: impl Fn() -> io::Result<T>) -> io::Result<T> {
    loop {
        match step() {
            Err(error) if matches!(error.kind(), StorageFull | QuotaExceeded) => tracing::error!(
                %error,
                "another program has removed files that only this process still has; free some \
                 space for them, and do not stop the member"
            ),
            result => return result,
        }
        thread::sleep(FULL_DISK_PAUSE);
    }
}
