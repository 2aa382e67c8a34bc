//! Completes a switch that was interrupted.
//!
//! The verified copy is preferred to etcd's database, which the kill may have left without its last entry.

use std::io;
use std::sync::Arc;

use detcd_api::raftpb::EntryType;
use detcd_machine::Machine;
use detcd_runtime::{Disk, Runtime};
use detcd_state::State;
use detcd_storage::{self as storage, Storage};
use openraft_rt::Watch;
use prost::Message as _;

use super::tail::Tail;
use crate::takeover::members::Members;
use crate::takeover::staging::{self, Staging};
use crate::takeover::{Folders, NewLog, TakenOver, TakeoverError, convert_entries, source};

/// The log that continues the verified copy; `None` without a usable copy.
pub(in crate::takeover) async fn resume<R: Runtime>(
    disk: Arc<dyn Disk>,
    folders: &Folders,
    lease_ttl_min: i64,
) -> Result<Option<NewLog>, TakeoverError> {
    let listed = disk.clone();
    if !R::blocking(move || staging::has_verified_copy(&*listed)).await? {
        return Ok(None);
    }
    let staged = Arc::new(Staging { disk: disk.clone() });
    let reason = match rest_of_log::<R>(staged, folders, lease_ttl_min).await {
        Ok(Some(log)) => {
            R::blocking(move || staging::discard_log(&*disk)).await?;
            tracing::info!("continuing with the copy of the live takeover");
            return Ok(Some(log));
        }
        Ok(None) => "etcd's log no longer fits".to_owned(),
        Err(error) if is_curable(&error) => return Err(error),
        Err(error) => error.to_string(),
    };
    tracing::warn!(reason, "discarding the copy of the live takeover");
    Ok(None)
}

/// Whether the copy may be usable once the operator has fixed the cause.
fn is_curable(error: &TakeoverError) -> bool {
    match error {
        TakeoverError::Disk(_) | TakeoverError::NoLog => true,
        TakeoverError::Storage(storage::Error::Io { source, .. }) => {
            source.kind() != io::ErrorKind::NotFound
        }
        _ => false,
    }
}

/// `None` if etcd was restored or has changed its members since the interruption.
async fn rest_of_log<R: Runtime>(
    staged: Arc<dyn Disk>,
    folders: &Folders,
    lease_ttl_min: i64,
) -> Result<Option<NewLog>, TakeoverError> {
    let folder = staged.clone();
    let last_entry = R::blocking(move || source::read(&*folder, staging::VERIFIED)).await?;
    let identity = Storage::<R>::identify(staged.clone()).await?;
    let (_, durable) = R::Watch::channel(None);
    let (storage, _) =
        Storage::<R>::open(staged, identity, storage::Options::default(), durable).await?;
    let state = State::restore(storage.clone()).await;
    storage.stop().await;
    let (position, revision) =
        state.map(|it| (it.last_applied().position, it.with_machine(Machine::revision)))?;
    let mut tail = Tail::new(folders.clone(), position.index.saturating_sub(1));
    tail.read::<R>().await?;
    if tail.log.file().is_empty() {
        return Err(TakeoverError::NoLog);
    }
    let (log, storage::Identity { cluster_id, member_id }) = (tail.log.finish()?, identity);
    if (log.owner.cluster_id, log.owner.node_id) != (cluster_id, member_id)
        || log.entries.first().is_none_or(|entry| entry.encode_to_vec() != last_entry)
        || log.entries.iter().any(|entry| entry.r#type() != EntryType::EntryNormal)
    {
        return Ok(None);
    }
    let entries = convert_entries(
        &log.entries[1..],
        &mut Members::new(Vec::new(), Vec::new()),
        lease_ttl_min,
    )?;
    let taken = TakenOver {
        cluster_id,
        member_id,
        revision,
        applied: position.index,
        entries: entries.len(),
    };
    Ok(Some(NewLog { taken, position, state: log.state, entries }))
}
