//! Replaces the log and the database of a waiting member with the leader's snapshot.

use std::io;
use std::sync::Arc;

use detcd_raft::log_store::LogStore;
use detcd_raft::observer::NoObserver;
use detcd_runtime::{Disk, Runtime};
use detcd_storage::{self as storage, Position, Storage};
use detcd_wal as wal;
use futures_util::TryStreamExt;
use openraft_rt::Watch;

use crate::marker::{Marker, Stage};
use crate::service::Chunks;
use crate::set_aside;
use crate::wait::Rejoin;

#[derive(Debug, thiserror::Error)]
enum CopyError {
    #[error("{}", .0.message())]
    Transfer(#[from] tonic::Status),
    #[error(transparent)]
    Storage(#[from] storage::Error),
}

impl Rejoin<'_> {
    /// Returns false if the leader must send the snapshot again. After an error, the member must stop.
    pub(crate) async fn replace<R: Runtime>(&self, chunks: Chunks) -> io::Result<bool> {
        let ids = self.ids;
        self.on_disk::<R>(move |disk| set_aside::clear(disk, ids)).await?;
        let position = match self.store_database::<R>(chunks).await {
            Ok(position) => position,
            Err(
                error @ (CopyError::Transfer(_)
                | CopyError::Storage(
                    storage::Error::Snapshot(_) | storage::Error::Full { .. },
                )),
            ) => {
                tracing::warn!(%error, "copying the leader's state failed");
                return Ok(false);
            }
            Err(error) => return Err(io::Error::other(error)),
        };
        self.on_disk::<R>(|disk| set_aside::trim(disk, set_aside::BYTES_MAX)).await?;
        self.store_log::<R>(position).await?;
        Marker { stage: Stage::Copying, ids }.remove::<R>(self.disk).await?;
        tracing::info!(
            index = position.index,
            "repaired the member with a copy of the leader's state"
        );
        Ok(true)
    }

    async fn store_database<R: Runtime>(&self, mut chunks: Chunks) -> Result<Position, CopyError> {
        let identity = storage::Identity { cluster_id: self.ids.0, member_id: self.ids.1 };
        let options = storage::Options { sizes: self.config.sizes, ..Default::default() };
        let (_log, log_durable) = R::Watch::channel(None);
        let (storage, _) =
            Storage::<R>::open(Arc::clone(self.disk), identity, options, log_durable).await?;
        let receiving = async {
            let mut writer = storage.install().await?;
            while let Some(chunk) = chunks.try_next().await? {
                writer.write(chunk.data).await?;
            }
            Ok(writer.finish().await?.position)
        };
        let position = receiving.await;
        storage.stop().await;
        position
    }

    async fn store_log<R: Runtime>(&self, position: Position) -> io::Result<()> {
        let identity = wal::Identity { cluster_id: self.ids.0, member_id: self.ids.1 };
        let options =
            wal::Options { segment_bytes_max: self.config.wal_segment_bytes, ..Default::default() };
        let opened = wal::Log::<R>::open(Arc::clone(self.disk), identity, options).await;
        let (log, found) = opened.map_err(io::Error::other)?;
        let writing = async {
            let store = LogStore::new(log.clone(), &found, Arc::new(NoObserver));
            store.map_err(io::Error::other)?.abstain(position.term).await?;
            log.install(position).await.map_err(io::Error::other)
        };
        let written = writing.await;
        log.stop().await;
        written
    }

    async fn on_disk<R: Runtime>(
        &self,
        work: impl FnOnce(&dyn Disk) -> io::Result<()> + Send + 'static,
    ) -> io::Result<()> {
        let disk = Arc::clone(self.disk);
        R::blocking(move || work(&*disk)).await
    }
}
