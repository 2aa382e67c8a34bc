//! Starts a member on a data directory of the daemon's layout.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use detcd_node::runtime::tokio::{MemberFolders, ReadOnlyDirectory, TokioRuntime};
use detcd_node::runtime::{Disk, Runtime as _};
use detcd_node::takeover::{self, Folders};

use crate::directory_checks::{check_log, check_undo};
use crate::{Config, Member, StartError, start_on};

/// Why [`start_in`] failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The kind of `source` is `WouldBlock` if another member uses the directory.
    #[error("cannot use the data directory {}: {source}", path.display())]
    #[non_exhaustive]
    Directory { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Start(#[from] StartError),
}

/// Starts a member with its data in `data_dir`, which is created if it is missing. `detcd --data-dir` and `detcdutl`
/// use the same layout.
pub async fn start_in(config: Config, data_dir: impl AsRef<Path>) -> Result<Member, OpenError> {
    let path = data_dir.as_ref().to_owned();
    let member = path.join("member");
    let opened = TokioRuntime::blocking(move || open(&member)).await;
    let disk = opened.map_err(|source| OpenError::Directory { path, source })?;
    Ok(start_on(config, disk).await?)
}

fn open(member: &Path) -> io::Result<Arc<dyn Disk>> {
    let wal_dir = MemberFolders::recorded_log_place(member);
    let folders = MemberFolders::find(member, wal_dir.as_deref())?;
    check_undo(&folders)?;
    let folder = |name| Arc::new(ReadOnlyDirectory::new(&member.join(name)));
    // The member would otherwise begin with an empty store.
    if takeover::has_data(&Folders { snap: folder("snap"), wal: folder("wal") })?
        || takeover::is_staged(&ReadOnlyDirectory::new(&folders.database))?
    {
        return Err(io::Error::other(
            "it has data of etcd; start `detcd` on it once to convert it",
        ));
    }
    let disk = folders.lock()?.disk();
    check_log(&*disk, &folders, wal_dir.as_deref())?;
    Ok(disk)
}
