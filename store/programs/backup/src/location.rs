//! The folder or bucket that holds the backups.
//!
//! Local folders are written without the `object_store` crate, because backups need the file mode 0600: they contain
//! password hashes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use detcd_backup_policy::{Backup, Examined};
use detcd_ctl::offline::verify::Verdict;
use rustix::io::Errno;

use crate::bucket::Bucket;
use crate::change_files::{blocking, folder_of};
use crate::flags::LocationFlags;
use crate::output::warn;
use crate::scratch::Scratch;
use crate::snapshot::{self, OpenSnapshot};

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
    /// Stays readable if the backup is removed.
    pub(crate) file: OpenSnapshot,
    _download: Option<Scratch>,
}

impl Fetched {
    pub(crate) async fn examine(&self) -> Result<Examined, String> {
        match &self.verdict {
            Verdict::Good { .. } => self.file.clone().summarize().await.map(Ok),
            Verdict::Damaged(damage) => Ok(Err(damage.clone())),
        }
    }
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
            Medium::Folder(folder) => {
                let folder = folder.clone();
                blocking(move || backups_in(&folder)).await
            }
            Medium::Bucket(bucket) => bucket.files().await,
        };
        let files = files.map_err(|error| format!("cannot list {}: {error}", self.name))?;
        Ok(files
            .into_iter()
            .filter_map(|(name, bytes)| Some((Backup::parse(&name)?, bytes)))
            .filter(|(backup, _)| match &self.label {
                Some(label) => *label == backup.label,
                // macOS keeps the attributes of a file under such a name.
                None => !backup.label.starts_with("._"),
            })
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
    /// already be synced and verified. Returns `false` if the name is taken.
    pub(crate) async fn store(&self, scratch: &Scratch, backup: &Backup) -> Result<bool, String> {
        let (file, name) = (scratch.file(), backup.to_string());
        let stored = match &self.medium {
            Medium::Folder(folder) => store_in_folder(&file, folder, backup),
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
        Ok(Fetched { file: OpenSnapshot::new(&path)?, path, verdict, _download: download })
    }

    /// A text that changes when the snapshot is replaced.
    pub(crate) async fn version(&self, backup: &Backup) -> Result<String, String> {
        let version = match &self.medium {
            Medium::Folder(folder) => fs::metadata(folder.join(backup.to_string()))
                .map(|it| format!("{} {} {}.{}", it.ino(), it.len(), it.mtime(), it.mtime_nsec())),
            Medium::Bucket(bucket) => bucket.version(&backup.to_string()).await,
        };
        version.map_err(|error| format!("cannot read {backup} from {}: {error}", self.name))
    }

    /// The snapshot goes first, so a failure or a kill leaves either the whole backup or files that nothing reads.
    pub(crate) async fn remove(&self, backup: &Backup) -> Result<(), String> {
        let removed = match &self.medium {
            Medium::Folder(folder) => {
                let file = folder.join(backup.to_string());
                blocking(move || fs::remove_file(file)).await
            }
            Medium::Bucket(bucket) => bucket.remove(&backup.to_string()).await,
        };
        or_absent(removed)
            .map_err(|error| format!("cannot remove {backup} from {}: {error}", self.name))?;
        self.remove_leftovers(backup).await
    }
}

/// Another job may have removed a file first.
pub(crate) fn or_absent(removed: io::Result<()>) -> io::Result<()> {
    removed.or_else(|error| if is_absent(&error) { Ok(()) } else { Err(error) })
}

/// Whether a path leads nowhere.
pub(crate) fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
        || Errno::from_io_error(error) == Some(Errno::LOOP)
}

fn backups_in(folder: &Path) -> io::Result<Vec<(String, u64)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        // Skip unrelated files before reading their metadata, so that an unreadable one cannot hold up the listing.
        if Backup::parse(&name).is_none() {
            continue;
        }
        match fs::metadata(entry.path()) {
            Ok(file) if file.is_file() => files.push((name, file.len())),
            // Only a command that needs this backup fails.
            Err(error) if !is_absent(&error) => files.push((name, 0)),
            _ => {}
        }
    }
    Ok(files)
}

fn store_in_folder(file: &Path, folder: &Path, backup: &Backup) -> io::Result<bool> {
    let target = folder.join(backup.to_string());
    let exists = |path: &Path| path.symlink_metadata().is_ok();
    if exists(&folder.join(folder_of(backup))) {
        return Ok(false);
    }
    // Unlike a rename, a link never replaces a file. Some file systems have no links.
    if fs::hard_link(file, &target).is_err() {
        if exists(&target) {
            return Ok(false);
        }
        fs::rename(file, target)?;
    }
    File::open(folder)?.sync_all().map(|()| true)
}

async fn store_in_bucket(file: &Path, bucket: &Bucket, name: &str) -> io::Result<bool> {
    // Some servers ignore the condition of the upload.
    if bucket.version(name).await.is_ok() {
        return Ok(false);
    }
    let hash = || OpenSnapshot::new(file).map_err(io::Error::other)?.hash();
    let sent = hash()?;
    match bucket.upload(file, name).await {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => return Ok(false),
        uploaded => uploaded?,
    }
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
    verified.map_err(|error| io::Error::other(format!("reading it back failed: {error}")))?;
    if hash()? != sent {
        return Err(io::Error::other("another job has stored its snapshot under this name"));
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_takes_no_name_that_is_in_use() {
        let (folder, scratch) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let backup = |second| Backup::parse(&format!("a_2026-01-01_00-00-0{second}.bak")).unwrap();
        let store = |content: &str, second| {
            fs::write(scratch.path().join(content), content).unwrap();
            store_in_folder(&scratch.path().join(content), folder.path(), &backup(second)).unwrap()
        };
        fs::create_dir(folder.path().join(backup(1).to_string())).unwrap();
        fs::write(folder.path().join(folder_of(&backup(2))), "").unwrap();
        assert!(store("first", 0));
        assert_eq!([0, 1, 2, 3].map(|second| store("second", second)), [false, false, false, true]);
        assert_eq!(fs::read(folder.path().join(backup(0).to_string())).unwrap(), b"first");
    }
}
