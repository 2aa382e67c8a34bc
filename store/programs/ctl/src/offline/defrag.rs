//! The `defrag` command: frees unused space in the files of a stopped member.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use detcd_runtime::tokio::{MemberFolders, TokioRuntime};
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
    let folders = with_database(data_dir, wal_dir).map_err(failed)?;
    if !wal_dir.is_empty() && !Path::new(wal_dir).is_dir() {
        return Err(failed(format!("--wal-dir {wal_dir} is not a directory")));
    }
    let disk = lock(&folders, limit).await.map_err(failed)?;
    defragment(disk, &folders.database).await.map_err(failed)
}

/// The member's folders, if they contain a database of detcd.
pub(super) fn with_database(data_dir: &str, wal_dir: &str) -> Result<MemberFolders, String> {
    let member = Path::new(data_dir).join(MEMBER);
    let folders = folders::find(&member, wal_dir).map_err(|error| error.to_string())?;
    let database = folders.database.join(STATE_FILE);
    match fs::metadata(&database) {
        Ok(_) => Ok(folders),
        Err(_) if member.join("snap/db").is_file() => {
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
    folders: &MemberFolders,
    limit: Duration,
) -> Result<Arc<dyn Disk>, String> {
    let (begin, mut told) = (Moment::now(), false);
    loop {
        let wanted = folders.clone();
        match TokioRuntime::blocking(move || wanted.lock()).await {
            Ok(locked) => return Ok(locked.disk()),
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => {
                return Err(error.to_string());
            }
            Err(_) if !limit.is_zero() && begin.elapsed() >= limit => {
                return Err("a member uses the data directory; stop it first".to_owned());
            }
            Err(_) if !told => {
                told = true;
                notice!("waiting: a member uses the data directory {}", folders.member.display());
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
