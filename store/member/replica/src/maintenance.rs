//! Serves maintenance requests: snapshots, hashes, defragmentation and alarms.

use std::sync::Arc;

use detcd_machine::{Alarm, AlarmKind};
use detcd_runtime::Runtime;
use detcd_state::HashAnswer;
use detcd_storage as storage;

use crate::{RangeError, Replica, SnapshotFile, Unavailable};

/// Maximum number of snapshot files that are sent at the same time.
pub(super) const STREAMS_MAX: usize = 8;

impl<R: Runtime> Replica<R> {
    /// The hash of the local key space at `revision`. 0 means the current revision.
    pub async fn hash_at(&self, revision: i64) -> Result<HashAnswer, RangeError> {
        Ok(self.inner.state.hash_at(revision).await?)
    }

    /// A hash of the commands that were applied since the last check.
    pub fn hash(&self) -> u32 {
        let digest = self.inner.state.with_machine(|machine| machine.digest());
        crc32c::crc32c(&digest.to_be_bytes())
    }

    /// Returns unused database space to the file system while the member keeps serving.
    pub async fn defragment(&self) -> Result<(), storage::Error> {
        self.inner.state.storage().defragment().await
    }

    /// The active alarms known to this member. A fenced member has its own CORRUPT alarm even without a quorum.
    pub fn alarms(&self) -> Vec<Alarm> {
        let mut alarms: Vec<_> = self.inner.state.with_machine(|it| it.alarms().collect());
        let own = Alarm { kind: AlarmKind::Corrupt, member: self.member_id() };
        alarms.extend((self.is_fenced() && !alarms.contains(&own)).then_some(own));
        alarms
    }

    /// Prepares a file with the current local state. Fails while too many files are being sent.
    pub async fn snapshot_file(&self) -> Result<SnapshotFile<R>, Unavailable> {
        let permit = Arc::clone(&self.inner.snapshots).try_acquire_owned();
        let permit = permit.map_err(|_| Unavailable::TooManyRequests)?;
        SnapshotFile::of(&self.inner.state, Some(permit)).await.map_err(|error| {
            tracing::debug!(%error, "creating a snapshot failed");
            Unavailable::Stopped
        })
    }
}
