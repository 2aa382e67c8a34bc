//! The `defrag` command: frees unused space in the files of a stopped member.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use detcd_runtime::tokio::TokioRuntime;
use detcd_runtime::{Disk, Runtime as _};
use detcd_storage::{self as storage, STATE_FILE, Storage};
use detcd_wal as wal;
use openraft_rt::{AsyncRuntime, Instant as _, Watch as _};

use super::folders;
use crate::duration::{self, Moment};
use crate::failure::{Failure, Result};
use crate::print::size;

type Channel = <TokioRuntime as AsyncRuntime>::Watch;

/// The member's folder in the data directory.
pub(super) const MEMBER: &str = "member";
/// Pause between two attempts to lock the folder.
const LOCK_PAUSE: Duration = Duration::from_millis(100);

pub(super) async fn defrag(data_dir: &str, wal_dir: &str, limit: Duration) -> Result<()> {
    let failed = |reason: String| {
        Failure::error(format!("Failed to defragment etcd data[{data_dir}] ({reason})"))
    };
    let folder = folder(data_dir).map_err(failed)?;
    if !wal_dir.is_empty() && !Path::new(wal_dir).is_dir() {
        return Err(failed(format!("--wal-dir {wal_dir} is not a directory")));
    }
    let disk = lock(&folder, wal_dir, limit).await.map_err(failed)?;
    defragment(disk, &folder).await.map_err(failed)
}

/// The member's folder, if it contains a database of detcd.
pub(super) fn folder(data_dir: &str) -> Result<PathBuf, String> {
    let folder = Path::new(data_dir).join(MEMBER);
    let database = folder.join(STATE_FILE);
    match fs::metadata(&database) {
        Ok(_) => Ok(folder),
        Err(_) if folder.join("snap/db").exists() => {
            Err("this is a data directory of etcd; use etcdutl".to_owned())
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(format!("stat {}: no such file or directory", database.display()))
        }
        Err(error) => Err(format!("{}: {error}", database.display())),
    }
}

/// Locks the folder, waiting up to `limit` for a running member to release it. A zero `limit` waits forever.
pub(super) async fn lock(
    folder: &Path,
    wal_dir: &str,
    limit: Duration,
) -> Result<Arc<dyn Disk>, String> {
    let (begin, mut told) = (Moment::now(), false);
    loop {
        let (path, wal_dir) = (folder.to_owned(), wal_dir.to_owned());
        match TokioRuntime::blocking(move || folders::open(&path, &wal_dir)).await {
            Ok(disk) => return Ok(disk),
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => {
                return Err(error.to_string());
            }
            Err(_) if !limit.is_zero() && begin.elapsed() >= limit => {
                return Err("a member uses the data directory; stop it first".to_owned());
            }
            Err(_) if !told => {
                told = true;
                notice!("waiting: a member uses the data directory {}", folder.display());
            }
            Err(_) => {}
        }
        TokioRuntime::sleep(LOCK_PAUSE).await;
    }
}

/// Opens the database without its log, so the caller must not apply entries.
pub(super) async fn open(
    disk: Arc<dyn Disk>,
    identity: storage::Identity,
) -> Result<Storage<TokioRuntime>, storage::Error> {
    let (_, log_durable) = Channel::channel(None);
    Ok(Storage::open(disk, identity, storage::Options::default(), log_durable).await?.0)
}

async fn defragment(disk: Arc<dyn Disk>, folder: &Path) -> Result<(), String> {
    let begin = Moment::now();
    let owner = wal::Log::<TokioRuntime>::identify(disk.clone()).await;
    let Some(wal::Identity { cluster_id, member_id }) = owner.map_err(|error| error.to_string())?
    else {
        return Err("the write-ahead log is missing; --wal-dir names its directory".to_owned());
    };
    let identity = storage::Identity { cluster_id, member_id };
    let storage = open(disk, identity).await.map_err(|error| error.to_string())?;
    let (before, _) = storage.size();
    let done = storage.defragment().await;
    let (after, used) = storage.size();
    storage.stop().await;
    done.map_err(|error| error.to_string())?;
    let [text, used_text] =
        [after, used].map(|bytes| size(i64::try_from(bytes).unwrap_or(i64::MAX)));
    notice!(
        "finished defragmenting directory\t{{\"path\": {:?}, \"current-db-size-bytes-diff\": {}, \
         \"current-db-size-bytes\": {after}, \"current-db-size\": \"{text}\", \
         \"current-db-size-in-use-bytes\": {used}, \"current-db-size-in-use\": \"{used_text}\", \
         \"took\": \"{}\"}}",
        folder.join(STATE_FILE),
        i128::from(after) - i128::from(before),
        duration::text(begin.elapsed()),
    );
    Ok(())
}
