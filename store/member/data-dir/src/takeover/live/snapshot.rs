//! Keeps etcd's snapshot in a file until its conversion is verified.

use std::io;
use std::sync::Arc;

use detcd_runtime::{Disk, Runtime};
use futures_util::TryStreamExt as _;

use super::{Etcd, MoveError, Progress};
use crate::takeover::source::DatabaseFile;

const FILE: &str = "etcd-snapshot";
/// One large sync would stall etcd's writes on the same disk.
const SYNC_BYTES: usize = 16 << 20;

#[derive(Clone)]
pub(super) struct Snapshot {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) file: Arc<DatabaseFile>,
    /// Whether the data is assumed to end one entry before the applied index.
    pub(super) lacks_last_entry: bool,
}

impl Snapshot {
    pub(super) async fn download<R: Runtime>(
        disk: Arc<dyn Disk>,
        etcd: &dyn Etcd,
    ) -> Result<Self, MoveError> {
        etcd.report(Progress::Copying);
        let target = disk.clone();
        let file = R::blocking(move || target.open(FILE, true)).await?;
        let (mut pieces, mut written, mut is_complete) = (etcd.snapshot(), 0, false);
        while !is_complete {
            let mut batch = Vec::new();
            while !is_complete && batch.len() < SYNC_BYTES {
                match pieces.try_next().await.map_err(MoveError::Etcd)? {
                    Some(piece) => batch.extend_from_slice(&piece),
                    None => is_complete = true,
                }
            }
            let (file, offset) = (file.clone(), written);
            written += batch.len() as u64;
            R::blocking(move || file.write_at(offset, &batch).and_then(|()| file.sync())).await?;
        }
        Ok(Self { disk, file: Arc::new(DatabaseFile(file)), lacks_last_entry: false })
    }

    pub(super) async fn remove_conversion<R: Runtime>(&self) -> io::Result<()> {
        let disk = self.disk.clone();
        R::blocking(move || {
            disk.list()?.iter().filter(|it| *it != FILE).try_for_each(|it| disk.remove(it))
        })
        .await
    }

    pub(super) async fn remove<R: Runtime>(self) -> io::Result<()> {
        // Freeing the blocks is slow. With the file closed, that happens on the blocking thread.
        drop(self.file);
        R::blocking(move || self.disk.remove(FILE)).await
    }
}
