//! Opens the folders of a member.

use std::io;
use std::path::Path;
use std::sync::Arc;

use detcd_runtime::Disk;
use detcd_runtime::tokio::{DirectoryDisk, SplitDisk};

/// Creates and locks the folders. `wal_dir` is empty if the write-ahead log is in `member`.
pub(super) fn open(member: &Path, wal_dir: &str) -> io::Result<Arc<dyn Disk>> {
    let data = DirectoryDisk::open(member)?.with_etcd_marks();
    if wal_dir.is_empty() || Path::new(wal_dir).canonicalize().ok() == Some(member.canonicalize()?)
    {
        return Ok(Arc::new(data));
    }
    let log = DirectoryDisk::open(wal_dir.as_ref())
        .map_err(|error| io::Error::new(error.kind(), format!("--wal-dir {wal_dir}: {error}")))?;
    Ok(Arc::new(SplitDisk { data, log }))
}
