//! Creates the data directory of a new member from a snapshot file.
//!
//! Each member of the new cluster is restored separately, but from the same file. All members then start with the same
//! state, membership, index and term.

use std::sync::Arc;

use detcd_config::InitialCluster;
use detcd_etcd_format::{ImportError, SnapshotContent};
use detcd_machine::Import;
use detcd_runtime::{Disk, Runtime};
use detcd_state::Lineage;
use detcd_storage::{self as storage, LastApplied, StateBuilder};
use detcd_wal as wal;

use crate::raft_records;

/// Term and index of a restored state.
const FIRST: u64 = 1;

#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error(transparent)]
    File(#[from] ImportError),
    #[error("database: {0}")]
    Storage(#[from] storage::Error),
    #[error("write-ahead log: {0}")]
    Log(#[from] wal::Error),
    #[error("members: {0}")]
    Membership(String),
}

/// A database that has the rows of a snapshot, but no metadata yet. A member ignores its file.
pub struct Draft<'a> {
    builder: StateBuilder<'a>,
    last_applied: LastApplied,
}

impl<'a> Draft<'a> {
    /// Writes the rows of `content` to `disk`. The caller may verify `content` meanwhile. This blocks the thread.
    pub fn write(
        disk: &'a dyn Disk,
        cluster: &InitialCluster,
        content: &SnapshotContent<'_>,
    ) -> Result<Self, RestoreError> {
        Self::with_state(disk, cluster, content).map(|(draft, _)| draft)
    }

    /// Like [`Self::write`], but also returns `content.state()` without reading the rows again.
    pub fn with_state(
        disk: &'a dyn Disk,
        cluster: &InitialCluster,
        content: &SnapshotContent<'_>,
    ) -> Result<(Self, Import), RestoreError> {
        let Self { mut builder, last_applied } = Self::empty(disk, cluster)?;
        let state = content.state_with_rows(&mut |revision, row| {
            builder.row(revision, row).map_err(|error| ImportError::Taken(error.to_string()))
        })?;
        Ok((Self { builder, last_applied }, state))
    }

    /// Fails if a member could not start with the rows and `state`. This blocks the thread.
    pub fn verify(&mut self, state: &Import) -> Result<(), RestoreError> {
        Ok(self.builder.verify(state.clone().into_meta())?)
    }

    /// A database without rows. This blocks the thread.
    pub fn empty(disk: &'a dyn Disk, cluster: &InitialCluster) -> Result<Self, RestoreError> {
        let identity = storage::Identity { cluster_id: cluster.id, member_id: cluster.local };
        let builder = StateBuilder::new(disk, identity)?;
        Ok(Self { builder, last_applied: last_applied(cluster)? })
    }

    /// Completes the database. `state` is the result of `content.state()`, possibly modified. The caller must have
    /// verified both `content` and `state`. This blocks the thread.
    pub fn publish(mut self, mut state: Import) -> Result<(), RestoreError> {
        // Members of the cluster that made the snapshot may still run, with the same ids.
        state.members.push(Lineage::from_source(state.revision.cast_unsigned()).to_attributes());
        self.builder.meta(state.into_meta());
        Ok(self.builder.finish(&self.last_applied)?)
    }
}

/// Creates an empty log that continues after the state in the published database.
pub async fn restore_log<R: Runtime>(
    disk: Arc<dyn Disk>,
    cluster: &InitialCluster,
) -> Result<(), RestoreError> {
    // The log must contain a vote. A member with a database but without a vote would be mistaken for one that has lost
    // its log.
    let identity = wal::Identity { cluster_id: cluster.id, member_id: cluster.local };
    let (log, _) = wal::Log::<R>::open(disk, identity, wal::Options::default()).await?;
    log.save_vote(raft_records::vote(FIRST, cluster.local)).await?;
    log.stop().await;
    Ok(())
}

fn last_applied(cluster: &InitialCluster) -> Result<LastApplied, RestoreError> {
    let members = || cluster.members.values().map(|member| (member.id, &member.peer_urls));
    let membership = raft_records::membership(members().map(|(id, _)| id).collect(), members())
        .map_err(RestoreError::Membership)?;
    Ok(raft_records::last_applied(raft_records::position(FIRST, FIRST), membership))
}
