//! The folder or bucket that holds the backups.
//!
//! Local folders are written without the `object_store` crate, because backups need the file mode 0600: they contain
//! password hashes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use detcd_backup_policy::Backup;
use detcd_ctl::offline::verify::Verdict;

use crate::bucket::Bucket;
use crate::flags::LocationFlags;
use crate::output::warn;
use crate::scratch::Scratch;
use crate::snapshot;

pub(crate) struct Location {
    pub(crate) name: String,
    label: Option<String>,
    pub(crate) medium: Medium,
}

pub(crate) enum Medium {
    Folder(PathBuf),
    Bucket(Bucket),
}

/// A backup as a readable local file.
pub(crate) struct Fetched {
    pub(crate) path: PathBuf,
    pub(crate) verdict: Verdict,
    _download: Option<Scratch>,
}

impl Location {
    pub(crate) fn new(place: &LocationFlags) -> Result<Self, String> {
        let name = place.location.clone();
        let medium = match name.split_once(":/") {
            None if !name.is_empty() => Medium::Folder(name.clone().into()),
            Some(("s3", rest)) if rest.starts_with('/') => {
                Medium::Bucket(Bucket::new(&rest[1..], &place.s3)?)
            }
            _ => return Err(format!("{name:?} is neither a folder nor s3://BUCKET/PREFIX")),
        };
        Ok(Self { name, label: place.label.clone(), medium })
    }

    /// The backups that match `--label`, with their sizes.
    pub(crate) async fn list(&self) -> Result<BTreeMap<Backup, u64>, String> {
        let files = match &self.medium {
            Medium::Folder(folder) => backups_in(folder),
            Medium::Bucket(bucket) => bucket.files().await,
        };
        let files = files.map_err(|error| format!("cannot list {}: {error}", self.name))?;
        Ok(files
            .into_iter()
            .filter_map(|(name, bytes)| Some((Backup::parse(&name)?, bytes)))
            .filter(|(backup, _)| self.label.as_ref().is_none_or(|label| *label == backup.label))
            .collect())
    }

    /// The backups, newest first. Fails if there are none, or if their labels show that they belong to several
    /// clusters.
    pub(crate) async fn series(&self) -> Result<Vec<Backup>, String> {
        let backups: Vec<Backup> = self.list().await?.into_keys().rev().collect();
        let labels: BTreeSet<&str> = backups.iter().map(|backup| backup.label.as_str()).collect();
        match (labels.len(), &self.label) {
            (0, None) => Err(format!("{} has no backups", self.name)),
            (0, Some(label)) => Err(format!("{} has no backups with the label {label}", self.name)),
            (1, _) => Ok(backups),
            _ => {
                let labels = Vec::from_iter(labels).join(", ");
                Err(format!("{} has the labels {labels}; choose one with --label", self.name))
            }
        }
    }

    /// Creates a temporary folder for [`Self::store`], and the location's folder if it is missing.
    pub(crate) fn scratch(&self) -> Result<Scratch, String> {
        let parent = match &self.medium {
            Medium::Folder(folder) => folder.clone(),
            Medium::Bucket(_) => std::env::temp_dir(),
        };
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&parent);
        let scratch = created.and_then(|()| Scratch::new(&parent));
        scratch.map_err(|error| format!("cannot write in {}: {error}", parent.display()))
    }

    /// Moves or uploads the snapshot file from `scratch` to this location, and verifies an upload. The file must
    /// already be synced and verified.
    pub(crate) async fn store(&self, scratch: &Scratch, backup: &Backup) -> Result<(), String> {
        let (file, name) = (scratch.file(), backup.to_string());
        let stored = match &self.medium {
            Medium::Folder(folder) => store_in_folder(&file, folder, &name),
            Medium::Bucket(bucket) => store_in_bucket(&file, bucket, &name).await,
        };
        stored.map_err(|error| format!("cannot store {backup} in {}: {error}", self.name))
    }

    /// Reads and verifies a backup. Damage is reported in the `verdict`; `Err` means that the backup could not be read.
    pub(crate) async fn fetch(&self, backup: &Backup) -> Result<Fetched, String> {
        let name = backup.to_string();
        let failed = |error| format!("cannot read {backup} from {}: {error}", self.name);
        let (path, download) = match &self.medium {
            Medium::Folder(folder) => (folder.join(name), None),
            Medium::Bucket(bucket) => {
                let scratch = self.scratch()?;
                bucket.download(&name, &scratch.file()).await.map_err(failed)?;
                (scratch.file(), Some(scratch))
            }
        };
        let verdict = snapshot::verify(&path).await.map_err(failed)?;
        Ok(Fetched { path, verdict, _download: download })
    }

    pub(crate) async fn remove(&self, backup: &Backup) -> Result<(), String> {
        // Without their snapshot, nothing would find the changes again.
        self.remove_changes(backup).await?;
        let removed = match &self.medium {
            Medium::Folder(folder) => fs::remove_file(folder.join(backup.to_string())),
            Medium::Bucket(bucket) => bucket.remove(&backup.to_string()).await,
        };
        removed.map_err(|error| format!("cannot remove {backup} from {}: {error}", self.name))
    }
}

fn backups_in(folder: &Path) -> io::Result<Vec<(String, u64)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        // Skip unrelated files before reading their metadata, so that an unreadable one cannot fail the listing.
        if Backup::parse(&name).is_none() {
            continue;
        }
        match fs::metadata(entry.path()) {
            Ok(file) if file.is_file() => files.push((name, file.len())),
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(files)
}

fn store_in_folder(file: &Path, folder: &Path, name: &str) -> io::Result<()> {
    fs::rename(file, folder.join(name))?;
    File::open(folder)?.sync_all()
}

async fn store_in_bucket(file: &Path, bucket: &Bucket, name: &str) -> io::Result<()> {
    bucket.upload(file, name).await?;
    let verified = match bucket.download(name, file).await {
        Ok(()) => snapshot::verified_revision(file).await.map(drop),
        Err(error) => Err(error),
    };
    // Remove an upload that failed verification. Retention would count it as a backup and delete a good one instead.
    if verified.is_err()
        && let Err(error) = bucket.remove(name).await
    {
        warn(&format!("cannot remove the unverified {name}: {error}"));
    }
    verified.map_err(|error| io::Error::other(format!("reading it back failed: {error}")))
}
