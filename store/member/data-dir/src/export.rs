//! Writes the data of a stopped member as a snapshot file.

use std::io;
use std::sync::Arc;

use detcd_api::peer::entry::Payload;
use detcd_convert::{RecordError, decode_command};
use detcd_runtime::{Disk, File, Runtime};
use detcd_state::{State, Step};
use detcd_storage::{self as storage, Storage};
use detcd_wal as wal;
use futures_util::future::BoxFuture;

use crate::raft_records;
use crate::snapshot_file::SnapshotFile;

const CHUNK_BYTES: usize = 1 << 20;

#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    #[error(
        "the database and the write-ahead log are from different times; copy them while the member is stopped"
    )]
    Gap,
    #[error("write-ahead log: {0}")]
    Log(#[from] wal::Error),
    #[error("write-ahead log: {0}")]
    Decode(#[from] RecordError),
    #[error("database: {0}")]
    Storage(#[from] storage::Error),
    #[error("cannot write the snapshot: {0}")]
    Write(#[from] io::Error),
}

/// Applies the log on `disk`, if there is one, and writes the resulting state to `target`. This changes the files on
/// `disk`, which must therefore be a copy.
///
/// Like `--force-new-cluster`, this includes entries that may not be committed, because clients may have seen them.
pub fn export<R: Runtime>(
    disk: Arc<dyn Disk>,
    target: Arc<dyn File>,
) -> BoxFuture<'static, Result<(), ExportError>> {
    Box::pin(async move {
        let owner = match wal::Log::<R>::identify(disk.clone()).await? {
            Some(owner) => owner,
            None => {
                let storage::Identity { cluster_id, member_id } =
                    Storage::<R>::identify(disk.clone()).await?;
                wal::Identity { cluster_id, member_id }
            }
        };
        let (log, _) = wal::Log::<R>::open(disk.clone(), owner, wal::Options::default()).await?;
        let identity =
            storage::Identity { cluster_id: owner.cluster_id, member_id: owner.member_id };
        let exported = async {
            let opening = Storage::<R>::open(
                disk,
                identity,
                storage::Options::default(),
                log.watch_durable(),
            );
            let (storage, _) = opening.await?;
            let written = async {
                let state = State::restore(storage.clone()).await?;
                replay(&log, &state).await?;
                write(&state, target).await
            };
            let written = written.await;
            storage.stop().await;
            written
        };
        let exported = exported.await;
        log.stop().await;
        exported
    })
}

async fn replay<R: Runtime>(log: &wal::Log<R>, state: &State<R>) -> Result<(), ExportError> {
    if log.purged().is_some_and(|purged| purged.index > state.applied_index()) {
        return Err(ExportError::Gap);
    }
    let end = log.last().map_or(0, |last| last.index + 1);
    while state.applied_index() + 1 < end {
        for stored in log.read(state.applied_index() + 1..end, CHUNK_BYTES).await? {
            let position = stored.position;
            let command = match raft_records::payload_of(stored)? {
                Payload::Command(bytes) => Some(decode_command(bytes).map_err(RecordError::from)?),
                // A restore creates a new cluster, so the members do not matter.
                Payload::Blank(_) | Payload::Membership(_) => None,
            };
            let step = command.as_ref().map_or(Step::Blank, |(by, it)| Step::Command(by, it));
            state.advance(position, step, |_| ()).await?;
        }
    }
    Ok(())
}

async fn write<R: Runtime>(state: &State<R>, target: Arc<dyn File>) -> Result<(), ExportError> {
    let mut file = SnapshotFile::of(state, None).await.map_err(io::Error::other)?;
    let mut offset = 0;
    while let Some(piece) = file.next(CHUNK_BYTES).await.map_err(io::Error::other)? {
        let (target, at) = (target.clone(), offset);
        offset += piece.bytes.len() as u64;
        R::blocking(move || target.write_at(at, &piece.bytes)).await?;
    }
    Ok(())
}
