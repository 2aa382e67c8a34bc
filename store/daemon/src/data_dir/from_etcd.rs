//! Takes over the data directory of an etcd member.
//!
//! Afterwards, etcd's folders are in `member/etcd`. A regular file replaces the folder
//! `member/snap`, so that etcd fails to start. Without this file, etcd would start with an empty
//! store.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use detcd_node::runtime::tokio::{ReadOnlyDirectory, TokioRuntime};
use detcd_node::runtime::{Disk, Runtime as _};
use detcd_node::takeover::{self, Folders, TakeoverError};
use detcd_node::{storage, wal};

use super::DataDir;

const SNAP: &str = "snap";
const WAL: &str = "wal";
const DATABASE: &str = "snap/db";
/// The folder in `member` to which etcd's folders are moved.
const OLD: &str = "etcd";
const NOTE: &str = "detcd has taken over the data of this etcd member, and etcd cannot start here.\n\
    etcd's files are in the folder \"etcd\". They lack all later changes.\n\
    To return to etcd, save a snapshot and restore it with etcdutl.\n";

/// Converts etcd's files to detcd's. Does nothing if the directory already contains detcd's data,
/// or no data at all.
pub(super) async fn take_over(
    place: &DataDir,
    disk: &Arc<dyn Disk>,
    lease_ttl_min: i64,
) -> Result<(), String> {
    let member = place.member();
    let is_staged = takeover::is_staged(&**disk).map_err(cannot(&member))?;
    let is_own = |name: &String| wal::is_segment(name) || name == storage::STATE_FILE;
    let has_own = disk.list().map_err(cannot(&member))?.iter().any(is_own);
    if is_staged || has_own {
        refuse_outdated(&member)?;
    }
    if !is_staged && (has_own || !stage(place, disk, lease_ttl_min).await?) {
        return Ok(());
    }
    let disk = disk.clone();
    let (moving, log) = (member.clone(), place.wal.clone());
    let finished = TokioRuntime::blocking(move || {
        takeover::publish(&*disk)?;
        set_aside(&moving, log.as_deref())?;
        takeover::conclude(&*disk)
    });
    finished.await.map_err(cannot(&member))
}

fn cannot(member: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("cannot take over {}: {error}", member.display())
}

/// Converts etcd's data into temporary files. Returns false if the directory has no etcd data.
async fn stage(place: &DataDir, disk: &Arc<dyn Disk>, lease_ttl_min: i64) -> Result<bool, String> {
    let member = place.member();
    let folders = Folders {
        snap: Arc::new(ReadOnlyDirectory::new(&member.join(SNAP))),
        wal: Arc::new(ReadOnlyDirectory::new(place.wal.as_ref().unwrap_or(&member.join(WAL)))),
    };
    if !takeover::has_data(&folders).map_err(cannot(&member))? {
        return Ok(false);
    }
    if member.join(OLD).exists() {
        let problem = format!("move the folder {} away first", member.join(OLD).display());
        return Err(cannot(&member)(io::Error::other(problem)));
    }
    tracing::info!(member = %member.display(), "taking over the data of an etcd member");
    let database = member.join(DATABASE);
    let _lock = place.when_free(|| lock(database.clone())).await.map_err(cannot(&member))?;
    let taken = takeover::stage::<TokioRuntime>(disk.clone(), folders, lease_ttl_min).await;
    let taken = taken.map_err(|error| explain(&error, &member))?;
    tracing::info!(
        cluster_id = format!("{:x}", taken.cluster_id),
        member_id = format!("{:x}", taken.member_id),
        revision = taken.revision,
        applied_index = taken.applied,
        later_entries = taken.entries,
        "took over the data of an etcd member; its files are in member/etcd"
    );
    Ok(true)
}

/// Locks etcd's database, so that etcd cannot start. The error is `WouldBlock` while etcd is running.
async fn lock(database: PathBuf) -> io::Result<Option<File>> {
    TokioRuntime::blocking(move || {
        let file = match File::open(&database) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => file?,
        };
        file.try_lock_shared().map_err(|error| match error {
            TryLockError::WouldBlock => io::ErrorKind::WouldBlock.into(),
            TryLockError::Error(error) => error,
        })?;
        Ok(Some(file))
    })
    .await
}

fn explain(error: &TakeoverError, member: &Path) -> String {
    let advice = if error.etcd_can_repair() {
        "start etcd here once more, wait until it serves clients, and stop it".to_owned()
    } else {
        format!(
            "if etcd can start here, save a snapshot with etcdctl and restore it with `detcdutl \
             snapshot restore`; otherwise use `detcdutl snapshot restore {} --skip-hash-check`",
            member.join(DATABASE).display()
        )
    };
    format!("cannot take over {}: {error}. Nothing was changed. {advice}", member.display())
}

/// Fails if etcd's database was modified more recently than detcd's. This happens if an operator
/// tried detcd and then went back to etcd.
fn refuse_outdated(member: &Path) -> Result<(), String> {
    let changed =
        |name: &str| fs::metadata(member.join(name)).and_then(|metadata| metadata.modified()).ok();
    let own = changed(storage::STATE_FILE).max(changed(&takeover::staged_state()));
    match (own, changed(DATABASE)) {
        (Some(own), Some(etcd)) if etcd > own => Err(format!(
            "{} contains data of detcd and newer data of etcd: to take over etcd's data, move the files \
             state.redb*, wal-*.log* and takeover away; to keep detcd's data, move the folder snap away",
            member.display()
        )),
        _ => Ok(()),
    }
}

/// Moves etcd's folders to [`OLD`]. Safe to repeat after a crash. `own_log` is detcd's `--wal-dir`, if set.
fn set_aside(member: &Path, own_log: Option<&Path>) -> io::Result<()> {
    let own_log = own_log.map(fs::canonicalize).transpose()?;
    let old = member.join(OLD);
    fs::create_dir_all(&old)?;
    for name in [SNAP, WAL] {
        let folder = member.join(name);
        if !folder.is_dir() {
            continue;
        }
        // Leave the folder in place if it holds detcd's own log: `--wal-dir` may point to etcd's `member/wal`.
        let folder_on_disk = folder.canonicalize()?;
        if own_log.as_ref().is_some_and(|log| log.starts_with(&folder_on_disk)) {
            continue;
        }
        match fs::rename(&folder, old.join(name)) {
            // Leave `wal` in place if it is a mount point, which cannot be renamed.
            Err(error) if name == WAL && error.kind() == io::ErrorKind::ResourceBusy => {}
            moved => moved?,
        }
    }
    fs::write(member.join(SNAP), NOTE)?;
    File::open(member.join(SNAP))?.sync_all()?;
    File::open(&old)?.sync_all()?;
    File::open(member)?.sync_all()
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use super::*;

    fn member(test: &str) -> PathBuf {
        let member = std::env::temp_dir().join(format!("detcd-{test}-{}", std::process::id()));
        fs::create_dir_all(member.join(SNAP)).unwrap();
        fs::create_dir_all(member.join(WAL)).unwrap();
        member
    }

    fn write(path: &Path, minutes_ago: u64) {
        fs::write(path, "").unwrap();
        let time = SystemTime::now() - Duration::from_secs(60 * minutes_ago);
        File::options().write(true).open(path).unwrap().set_modified(time).unwrap();
    }

    #[test]
    fn newer_data_of_etcd_is_not_ignored() {
        let member = member("newer-etcd");
        write(&member.join(DATABASE), 5);
        refuse_outdated(&member).unwrap();
        for own in [storage::STATE_FILE, &takeover::staged_state()] {
            write(&member.join(own), 9);
            let problem = refuse_outdated(&member).unwrap_err();
            assert!(problem.contains("newer data of etcd"), "{problem}");
            write(&member.join(own), 1);
            refuse_outdated(&member).unwrap();
            fs::remove_file(member.join(own)).unwrap();
        }
        fs::remove_dir_all(member).unwrap();
    }

    #[test]
    fn etcds_wal_folder_is_not_moved_if_it_is_the_wal_dir() {
        let member = member("own-log");
        write(&member.join("wal/wal-1.log"), 0);
        set_aside(&member, Some(&member.join(WAL))).unwrap();
        assert!(member.join("wal/wal-1.log").exists() && member.join("etcd/snap").is_dir());
        set_aside(&member, None).unwrap();
        assert!(member.join("etcd/wal/wal-1.log").exists() && member.join(SNAP).is_file());
        fs::remove_dir_all(member).unwrap();
    }
}
