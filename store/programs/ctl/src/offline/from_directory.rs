#![expect(clippy::disallowed_types, reason = "the tool copies the user's files")]
//! Turns the files of a stopped member into a snapshot file. They are only read.

use std::error::Error;
use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;

use detcd_config::Config;
use detcd_data_dir::export::export;
use detcd_data_dir::takeover::{self, Folders};
use detcd_runtime::tokio::{
    DirectoryDisk, LOCK_FILE, MemberFolders, ReadOnlyDirectory, TokioRuntime,
};
use detcd_runtime::{Disk, Runtime as _, copy_file};
use detcd_storage::{self as storage, MANIFEST_MAGIC, STATE_FILE};
use detcd_wal as wal;
use tokio::runtime::Handle;

use super::defrag::MEMBER;
use super::file::SnapshotPath;
use crate::failure::{Failure, Result};

const ETCD_DATABASE: &str = "snap/db";
const SNAPSHOT: &str = "snapshot";
const NO_LOG: &str = "the write-ahead log is missing, and with it perhaps the last writes; give a data \
    directory whose folder member has the files wal-*, or restore the database alone with \
    --skip-hash-check";

/// Whether `source` is a directory, or a copy of detcd's database.
pub(super) fn is_member_data(source: &Path) -> bool {
    source.is_dir() || starts_with(source, b"redb") || starts_with(source, MANIFEST_MAGIC)
}

fn starts_with(path: &Path, magic: &[u8]) -> bool {
    let mut start = vec![0; magic.len()];
    File::open(path).and_then(|file| file.read_exact_at(&mut start, 0)).is_ok() && start == magic
}

/// `source` is a data directory of detcd or etcd, its folder `member`, or a copy of detcd's database. `scratch` is
/// created and removed again.
pub(super) async fn snapshot(
    source: &Path,
    scratch: &Path,
    may_lack_log: bool,
) -> Result<SnapshotPath> {
    let (from, to) = (source.to_owned(), scratch.to_owned());
    // The copying blocks, so it gets its own thread.
    let writing =
        TokioRuntime::blocking(move || Handle::current().block_on(write(&from, &to, may_lack_log)));
    let written = writing.await;
    let written = written.map_err(|error| Failure::error(format!("{}: {error}", source.display())));
    // The open file outlives its name.
    let file = written.and_then(|()| SnapshotPath::open(&scratch.join(SNAPSHOT).to_string_lossy()));
    _ = fs::remove_dir_all(scratch);
    file
}

async fn write(
    source: &Path,
    scratch: &Path,
    may_lack_log: bool,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let disk: Arc<dyn Disk> = Arc::new(DirectoryDisk::open(scratch)?);
    let member = Some(source.join(MEMBER)).filter(|it| it.is_dir()).unwrap_or(source.to_owned());
    let own = MemberFolders::find(&member, None)?;
    if source.is_file() {
        // Unlike `fs::copy`, this does not keep the mode of a read-only backup.
        io::copy(&mut File::open(source)?, &mut File::create(scratch.join(STATE_FILE))?)?;
        if starts_with(source, MANIFEST_MAGIC) {
            let folder = std::path::absolute(source)?.with_file_name("");
            copy(&folder, &*disk, |name| name != STATE_FILE && storage::owns(name))?;
        }
    } else if own.database.join(STATE_FILE).is_file() {
        let _lock = lock(&own.database.join(LOCK_FILE))?;
        copy(&own.database, &*disk, storage::owns)?;
        copy(&own.log, &*disk, wal::is_segment)?;
    } else if member.join(ETCD_DATABASE).is_file() {
        let _lock = lock(&member.join(ETCD_DATABASE))?;
        let folder = |name| Arc::new(ReadOnlyDirectory::new(&member.join(name)));
        let folders = Folders { snap: folder("snap"), wal: folder("wal") };
        let lease_ttl_min = Config::default().lease_ttl_min();
        takeover::stage::<TokioRuntime>(disk.clone(), folders, lease_ttl_min).await?;
        takeover::publish(&*disk)?;
    } else {
        return Err("this is neither a snapshot file nor the data directory of a member".into());
    }
    if !may_lack_log && !disk.list()?.iter().any(|name| wal::is_segment(name)) {
        return Err(NO_LOG.into());
    }
    let target = disk.open(SNAPSHOT, true)?;
    Ok(export::<TokioRuntime>(disk, target).await?)
}

fn copy(folder: &Path, to: &dyn Disk, is_wanted: fn(&str) -> bool) -> io::Result<()> {
    let from = ReadOnlyDirectory::new(folder);
    for name in from.list()?.iter().filter(|name| is_wanted(name)) {
        copy_file(&*from.open(name, false)?, &*to.open(name, true)?)?;
    }
    Ok(())
}

/// Keeps the member from starting. A copy of its directory may lack the lock file.
fn lock(path: &Path) -> io::Result<Option<File>> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file?,
    };
    file.try_lock_shared().map_err(|error| match error {
        TryLockError::WouldBlock => {
            io::Error::other("the member is running; stop it first, or use `snapshot save`")
        }
        TryLockError::Error(error) => error,
    })?;
    Ok(Some(file))
}
