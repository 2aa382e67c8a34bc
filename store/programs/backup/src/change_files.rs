//! The files of changes in a location. Each backup has its own folder for them, so listing the backups stays fast.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, DirEntry, File};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use bytes::Bytes;
use detcd_backup_policy::Backup;
use detcd_backup_policy::changes::FileName;

use crate::location::{Location, Medium, is_absent, or_absent};

const SUFFIX: &str = ".changes";
const UNFINISHED: &str = ".unfinished-";

pub(crate) fn folder_of(backup: &Backup) -> String {
    format!("{backup}{SUFFIX}")
}

impl Location {
    /// The backups that have a folder for changes, whether or not their snapshots exist.
    pub(crate) async fn with_changes(&self) -> Result<BTreeSet<Backup>, String> {
        let folders = match &self.medium {
            Medium::Folder(root) => {
                let root = root.clone();
                blocking(move || names_in(&root, |_| true)).await
            }
            Medium::Bucket(bucket) => bucket.folders().await,
        };
        let folders = folders.map_err(|error| format!("cannot list {}: {error}", self.name))?;
        Ok(folders.iter().filter_map(|name| Backup::parse(name.strip_suffix(SUFFIX)?)).collect())
    }

    pub(crate) async fn list_changes(&self, backup: &Backup) -> Result<Vec<FileName>, String> {
        let folder = folder_of(backup);
        let names = match &self.medium {
            Medium::Folder(root) => {
                let folder = root.join(&folder);
                blocking(move || names_in(&folder, is_file)).await
            }
            Medium::Bucket(bucket) => {
                let files = bucket.folder(&folder).files().await;
                files.map(|files| files.into_iter().map(|(name, _)| name).collect())
            }
        };
        let names =
            names.map_err(|error| format!("cannot list {folder} in {}: {error}", self.name))?;
        Ok(names.iter().filter_map(|name| FileName::parse(name)).collect())
    }

    pub(crate) async fn read_changes(
        &self,
        backup: &Backup,
        name: FileName,
    ) -> Result<Bytes, String> {
        let (folder, name) = (folder_of(backup), name.to_string());
        let content = match &self.medium {
            Medium::Folder(root) => fs::read(root.join(&folder).join(&name)).map(Bytes::from),
            Medium::Bucket(bucket) => bucket.folder(&folder).read(&name).await,
        };
        content.map_err(|error| format!("cannot read {folder}/{name} from {}: {error}", self.name))
    }

    pub(crate) async fn write_changes(
        &self,
        backup: &Backup,
        name: FileName,
        content: Bytes,
    ) -> Result<(), String> {
        let (folder, name) = (folder_of(backup), name.to_string());
        let written = match &self.medium {
            Medium::Folder(root) => {
                let (root, folder) = (root.clone(), folder.clone());
                blocking(move || write_file(&root, &folder, &name, &content)).await
            }
            Medium::Bucket(bucket) => bucket.folder(&folder).write(&name, content).await,
        };
        written.map_err(|error| format!("cannot write to {folder} in {}: {error}", self.name))
    }

    /// Removes the changes of `removed`, and those of earlier backups with its label whose snapshots are gone too.
    pub(crate) async fn remove_leftovers(&self, removed: &Backup) -> Result<(), String> {
        // A snapshot exists before its folder, so this order takes no new folder for a leftover.
        let (folders, backups) = (self.with_changes().await?, self.list().await?);
        let mut outcome = Ok(());
        for old in folders.range(..=removed).rev() {
            if old.label == removed.label && !backups.contains_key(old) {
                outcome = outcome.and(self.remove_changes(old).await);
            }
        }
        outcome
    }

    async fn remove_changes(&self, backup: &Backup) -> Result<(), String> {
        let (folder, names) = (folder_of(backup), self.list_changes(backup).await?);
        let names: Vec<String> = names.iter().map(FileName::to_string).collect();
        let removed = match &self.medium {
            Medium::Folder(root) => {
                let folder = root.join(&folder);
                blocking(move || remove_folder(&folder, names)).await
            }
            Medium::Bucket(bucket) => bucket.folder(&folder).remove_all(&names).await,
        };
        removed.map_err(|error| format!("cannot remove {folder} from {}: {error}", self.name))
    }
}

/// Keeps a call that hangs, as on NFS, from holding up the job's other work and its timeout.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

fn names_in(folder: &Path, keeps: fn(&DirEntry) -> bool) -> io::Result<Vec<String>> {
    let entries = match fs::read_dir(folder) {
        Err(error) if is_absent(&error) => return Ok(Vec::new()),
        entries => entries?.filter(|entry| entry.as_ref().map_or(true, keeps)),
    };
    entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

/// Follows links. After an error it says yes, so that a read reports the error.
fn is_file(entry: &DirEntry) -> bool {
    entry.file_type().is_ok_and(|kind| kind.is_file())
        || fs::metadata(entry.path()).map_or_else(|error| !is_absent(&error), |it| it.is_file())
}

fn write_file(root: &Path, folder: &str, name: &str, content: &[u8]) -> io::Result<()> {
    let folder = root.join(folder);
    if !folder.is_dir() {
        let created = DirBuilder::new().mode(0o700).create(&folder);
        // Another job may have been faster.
        created.or_else(|error| if folder.is_dir() { Ok(()) } else { Err(error) })?;
        File::open(root)?.sync_all()?;
    }
    let mut file = tempfile::Builder::new().prefix(UNFINISHED).tempfile_in(&folder)?;
    file.as_file_mut().write_all(content)?;
    file.as_file().sync_all()?;
    file.persist(folder.join(name))?;
    File::open(folder)?.sync_all()
}

/// Keeps the folder if it has unrelated files.
fn remove_folder(folder: &Path, mut names: Vec<String>) -> io::Result<()> {
    names.extend(names_in(folder, is_file)?.into_iter().filter(|it| it.starts_with(UNFINISHED)));
    let mut outcome = Ok(());
    for name in names {
        outcome = outcome.and(or_absent(fs::remove_file(folder.join(name))));
    }
    outcome?;
    or_absent(fs::remove_dir(folder)).or_else(|error| match error.kind() {
        io::ErrorKind::DirectoryNotEmpty => Ok(()),
        _ => Err(error),
    })
}
