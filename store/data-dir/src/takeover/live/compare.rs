//! Compares the standby database with etcd.
//!
//! Each comparison asks etcd first, and then applies entries until the standby has reached the same point.

use std::time::Duration;

use detcd_etcd_format::{ImportError, SnapshotContent};
use detcd_machine::{Machine, Restorer};
use detcd_runtime::Runtime;

use super::roll_call::publish;
use super::standby::Standby;
use super::tail::glance;
use super::{Etcd, MoveError, Progress, Signal};
use crate::takeover::Folders;

/// A read of etcd's database can mix two commits, and its hash can overlap with a compaction.
const ATTEMPTS: usize = 3;
/// etcd may be slow after it has sent a snapshot.
const PATIENCE: Duration = Duration::from_secs(60);

pub(super) async fn compare<R: Runtime>(
    standby: &mut Standby<R>,
    folders: &Folders,
    etcd: &dyn Etcd,
) -> Result<(), MoveError> {
    etcd.report(Progress::Comparing);
    // The metadata comes first: an idle etcd does not store its applied index, so the standby must not pass it.
    let (mut has_metadata, mut difference) = (false, String::new());
    for _ in 0..ATTEMPTS {
        has_metadata = has_metadata || has_same_metadata(standby, folders, etcd).await?;
        if !has_metadata {
            "its leases, users, roles or alarms".clone_into(&mut difference);
        } else if let Some(found) = difference_in_keys(standby, etcd).await? {
            difference = found;
        } else {
            return Ok(());
        }
    }
    Err(MoveError::Differs(difference))
}

async fn has_same_metadata<R: Runtime>(
    standby: &mut Standby<R>,
    folders: &Folders,
    etcd: &dyn Etcd,
) -> Result<bool, MoveError> {
    let (applied, digest) = glance::<R, _>(folders, stored_metadata).await?;
    advance(standby, etcd, |standby| standby.state.applied_index() >= applied).await?;
    Ok(standby.state.with_machine(Machine::metadata_digest) == digest)
}

fn stored_metadata(content: &SnapshotContent<'_>) -> Result<(u64, u64), ImportError> {
    let (applied, state) = (content.membership()?.applied, content.state_without_keys()?);
    Ok((applied, Restorer::new(state.into_meta())?.finish()?.metadata_digest()))
}

async fn difference_in_keys<R: Runtime>(
    standby: &mut Standby<R>,
    etcd: &dyn Etcd,
) -> Result<Option<String>, MoveError> {
    let theirs = etcd.hash().await.map_err(MoveError::Etcd)?;
    let is_there = move |machine: &Machine| {
        machine.revision() >= theirs.revision
            && machine.compact_revision().max(0) >= theirs.compact_revision
    };
    advance(standby, etcd, |standby| standby.state.with_machine(is_there)).await?;
    let own = standby.state.hash_at(0).await.map_err(std::io::Error::other)?;
    Ok(((own.revision, own.hash.hash) != (theirs.revision, theirs.hash)).then(|| {
        format!(
            "its keys: it has the hash {} at revision {}, and etcd has {} at {}; compare etcd's members with \
             `etcdctl endpoint hashkv --cluster`",
            own.hash.hash, own.revision, theirs.hash, theirs.revision
        )
    }))
}

/// Applies entries until `is_there`, but no further than to the present.
async fn advance<R: Runtime>(
    standby: &mut Standby<R>,
    etcd: &dyn Etcd,
    is_there: impl Fn(&Standby<R>) -> bool,
) -> Result<(), MoveError> {
    let mark = Signal::Mark(R::random_u64());
    // The first write may find that its token or its connection has ended during the conversion.
    if publish::<R>(etcd, mark, PATIENCE).await.is_err() {
        publish::<R>(etcd, mark, PATIENCE).await.map_err(MoveError::Etcd)?;
    }
    while !is_there(standby) && standby.apply_next().await? != Some(mark) {}
    Ok(())
}
