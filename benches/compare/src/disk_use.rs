//! Measures the disk space of a member's database, without its log.

use std::fs::{self, DirEntry};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use crate::failure::{Result, ensure};

const BLOCK_BYTES: u64 = 512;

/// The space that is allocated to detcd's `member/state*` or etcd's `member/snap/db`.
pub(crate) fn database_mb(data_dir: &Path) -> Result<f64> {
    let member = data_dir.join("member");
    let of_etcd = member.join("snap/db");
    let mut bytes = if of_etcd.is_file() { allocated(&of_etcd)? } else { 0 };
    for entry in fs::read_dir(member)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with("state") {
            bytes += allocated(&entry.path())?;
        }
    }
    ensure!(bytes > 0, "the data directory has no database");
    Ok(bytes as f64 / 1e6)
}

/// Waits until the size is the same before and after a pause of `quiet`, apart from a few small puts.
pub(crate) async fn settled_database_mb(data_dir: &Path, quiet: Duration) -> Result<f64> {
    loop {
        let before = database_mb(data_dir)?;
        tokio::time::sleep(quiet).await;
        if (0.0..0.1).contains(&(database_mb(data_dir)? - before)) {
            return Ok(before);
        }
    }
}

fn allocated(path: &Path) -> io::Result<u64> {
    let of_entry = |entry: io::Result<DirEntry>| allocated(&entry?.path());
    let bytes = fs::symlink_metadata(path).and_then(|metadata| {
        if metadata.is_dir() {
            fs::read_dir(path)?.map(of_entry).sum()
        } else {
            Ok(metadata.blocks() * BLOCK_BYTES)
        }
    });
    match bytes {
        // The member may remove files meanwhile.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        other => other,
    }
}
