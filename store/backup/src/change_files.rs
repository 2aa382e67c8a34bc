//! The files of changes in a location. Each backup has its own folder for them, so listing the backups stays fast.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use bytes::Bytes;
use detcd_backup_policy::Backup;
use detcd_backup_policy::changes::{Catalog, Chain, FileName};
use futures_util::{Stream, StreamExt as _, stream};

use crate::location::{Location, Medium};

const PARALLEL_READS: usize = 8;
const UNFINISHED: &str = ".unfinished-";

fn folder_of(backup: &Backup) -> String {
    format!("{backup}.changes")
}

impl Location {
    /// `backups` must have one label.
    pub(crate) async fn catalog(&self, mut backups: Vec<Backup>) -> Result<Catalog, String> {
        let folders = match &self.medium {
            Medium::Folder(root) => names_in(root),
            Medium::Bucket(bucket) => bucket.folders().await,
        };
        let folders = folders.map_err(|error| format!("cannot list {}: {error}", self.name))?;
        let (folders, mut chains) = (BTreeSet::from_iter(folders), Vec::new());
        backups.sort();
        for backup in backups {
            let has_changes = folders.contains(&folder_of(&backup));
            let names = if has_changes { self.list_changes(&backup).await? } else { Vec::new() };
            chains.push(Chain::new(backup, names));
        }
        Ok(Catalog(chains))
    }

    pub(crate) async fn list_changes(&self, backup: &Backup) -> Result<Vec<FileName>, String> {
        let folder = folder_of(backup);
        let names = match &self.medium {
            Medium::Folder(root) => names_in(&root.join(&folder)),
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

    /// Reads and verifies files, in order.
    pub(crate) fn fetch_changes(
        &self,
        backup: &Backup,
        names: Vec<FileName>,
    ) -> impl Stream<Item = Result<(FileName, Bytes), String>> {
        let reads = stream::iter(names).map(move |name| async move {
            let content = self.read_changes(backup, name).await?;
            name.verify(backup, content.clone()).map(|()| (name, content))
        });
        reads.buffered(PARALLEL_READS)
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

    /// Starts with the last file, so that an interruption leaves a shorter chain.
    pub(crate) async fn remove_changes(&self, backup: &Backup) -> Result<(), String> {
        let (folder, mut names) = (folder_of(backup), self.list_changes(backup).await?);
        names.sort();
        let names: Vec<String> = names.iter().rev().map(FileName::to_string).collect();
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

async fn blocking(work: impl FnOnce() -> io::Result<()> + Send + 'static) -> io::Result<()> {
    tokio::task::spawn_blocking(work).await?
}

fn names_in(folder: &Path) -> io::Result<Vec<String>> {
    match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?.map(|it| Ok(it?.file_name().to_string_lossy().into_owned())).collect(),
    }
}

fn write_file(root: &Path, folder: &str, name: &str, content: &[u8]) -> io::Result<()> {
    let folder = root.join(folder);
    if !folder.is_dir() {
        DirBuilder::new().mode(0o700).create(&folder)?;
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
    names.extend(names_in(folder)?.into_iter().filter(|name| name.starts_with(UNFINISHED)));
    names.iter().try_for_each(|name| fs::remove_file(folder.join(name)))?;
    fs::remove_dir(folder).or_else(|error| match error.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::DirectoryNotEmpty => Ok(()),
        _ => Err(error),
    })
}
