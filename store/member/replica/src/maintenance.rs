//! Serves maintenance requests: snapshots, hashes, defragmentation and alarms.

use std::sync::Arc;

use detcd_machine::{Alarm, AlarmKind};
use detcd_runtime::Runtime;
use detcd_state::HashAnswer;
use detcd_storage as storage;

use crate::{RangeError, Replica, SnapshotFile, Unavailable};

/// Maximum number of snapshot files that are sent at the same time.
pub(super) const STREAMS_MAX: usize = 8;

/// Hashes, alarms, snapshots and defragmentation.
#[derive(Debug, Clone, Copy)]
pub struct Maintenance<'a, R: Runtime> {
    replica: &'a Replica<R>,
}

impl<R: Runtime> Replica<R> {
    pub fn maintenance(&self) -> Maintenance<'_, R> {
        Maintenance { replica: self }
    }
}

impl<R: Runtime> Maintenance<'_, R> {
    /// The hash of the local key space at `revision`. 0 means the current revision.
    pub async fn hash_at(self, revision: i64) -> Result<HashAnswer, RangeError> {
        Ok(self.replica.inner.state.hash_at(revision).await?)
    }

    /// A hash of the commands that were applied since the last check.
    pub fn hash(self) -> u32 {
        let digest = self.replica.inner.state.with_machine(|machine| machine.digest());
        crc32c::crc32c(&digest.to_be_bytes())
    }

    /// Returns unused database space to the file system while the member keeps serving.
    pub async fn defragment(self) -> Result<(), storage::Error> {
        self.replica.inner.state.storage().defragment().await
    }

    /// The active alarms known to this member. A fenced member has its own CORRUPT alarm even without a quorum.
    pub fn alarms(self) -> Vec<Alarm> {
        let mut alarms: Vec<_> = self.replica.inner.state.with_machine(|it| it.alarms().collect());
        let own = Alarm { kind: AlarmKind::Corrupt, member: self.replica.member_id() };
        alarms
            .extend((self.replica.fencing().is_fenced() && !alarms.contains(&own)).then_some(own));
        alarms
    }

    /// Prepares a file with the current local state. Fails while too many files are being sent.
    pub async fn snapshot_file(self) -> Result<SnapshotFile<R>, Unavailable> {
        let permit = Arc::clone(&self.replica.inner.snapshots).try_acquire_owned();
        let permit = permit.map_err(|_| Unavailable::TooManyRequests)?;
        SnapshotFile::of(&self.replica.inner.state, Some(permit)).await.map_err(|error| {
            tracing::debug!(%error, "creating a snapshot failed");
            Unavailable::Stopped
        })
    }
}
