//! Takes over a running etcd member, and converts its data before the pause.
//!
//! Each member converts a snapshot into a `standby` database, and applies the committed entries of etcd's log to it.
//! When all members are ready (`roll_call`), each kills its etcd and converts the rest of the log. To Raft, that is a
//! crash and a restart, as in any takeover. So the roll call only keeps the pause short; safety does not depend on it.

mod compare;
mod etcd;
mod resume;
mod roll_call;
mod signal;
mod snapshot;
mod standby;
mod tail;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use detcd_etcd_format::log::LogError;
use detcd_runtime::{Disk, Runtime};
use detcd_state::LoadedIndex;
use futures_util::future::{BoxFuture, join};
use prost::Message as _;

use self::snapshot::Snapshot;
use self::standby::Standby;
use super::staging::{self, Staging};
use super::{Folders, TakeoverError, begin_log, end_log};

pub use self::etcd::{Etcd, Progress};
pub(super) use self::resume::resume;
pub use self::signal::Signal;

/// etcd serves this long after the decision to switch, so that the decision reaches every member's log.
const GRACE: Duration = Duration::from_millis(300);

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MoveError {
    #[error(transparent)]
    Files(TakeoverError),
    #[error("{0}")]
    Etcd(String),
    #[error(
        "etcd's log no longer continues the copy ({0}): the member has fallen behind its leader, or needs a higher \
         --max-wals"
    )]
    Overtaken(LogError),
    #[error(
        "the copy differs from etcd in {0}; `etcdctl endpoint hashkv --cluster` compares etcd's members, but stalls \
         their writes"
    )]
    Differs(String),
    #[error("the members of the cluster have changed")]
    MembersChanged,
    #[error("etcd has no quorum, because other members run detcd")]
    LeftBehind,
}

impl<E: Into<TakeoverError>> From<E> for MoveError {
    fn from(error: E) -> Self {
        match error.into() {
            TakeoverError::Log(gap @ (LogError::Gap { .. } | LogError::Missing { .. })) => {
                Self::Overtaken(gap)
            }
            error => Self::Files(error),
        }
    }
}

/// Like [`stage`](super::stage), but etcd serves until all members are ready, and is then killed.
///
/// After an error or a crash, etcd's files are intact. A later [`stage`](super::stage) completes an interrupted switch.
pub fn stage<R: Runtime>(
    disk: Arc<dyn Disk>,
    folders: Folders,
    lease_ttl_min: i64,
    etcd: &dyn Etcd,
) -> BoxFuture<'_, Result<LoadedIndex, MoveError>> {
    Box::pin(async move {
        let listed = disk.clone();
        R::blocking(move || refuse_if_staged(&*listed)).await?;
        // A member that was left behind may still need the copy of an earlier attempt.
        roll_call::refuse_if_left_behind::<R>(&folders, etcd).await?;
        let old = disk.clone();
        R::blocking(move || discard(&*old)).await?;
        let staged: Arc<dyn Disk> = Arc::new(Staging { disk: disk.clone() });
        let mut snapshot = Snapshot::download::<R>(staged.clone(), etcd).await?;
        let mut standby = match verified::<R>(&snapshot, &folders, lease_ttl_min, etcd).await {
            // Another snapshot is no remedy: under load, it often lacks an entry too.
            Err(MoveError::Differs(difference)) if etcd.has_unreliable_snapshots() => {
                etcd.report(Progress::ReplayingLastEntry(difference));
                snapshot.remove_conversion::<R>().await?;
                snapshot.lacks_last_entry = true;
                verified(&snapshot, &folders, lease_ttl_min, etcd).await?
            }
            standby => standby?,
        };
        let agreed = async {
            snapshot.remove::<R>().await?;
            roll_call::until_switch(&mut standby, etcd).await
        };
        if let Err(error) = agreed.await {
            standby.state.storage().stop().await;
            return Err(error);
        }
        let index = switch(standby, staged, etcd).await?;
        R::blocking(move || staging::complete(&*disk)).await?;
        Ok(index)
    })
}

/// Converts the snapshot, and compares the result with etcd.
async fn verified<R: Runtime>(
    snapshot: &Snapshot,
    folders: &Folders,
    lease_ttl_min: i64,
    etcd: &dyn Etcd,
) -> Result<Standby<R>, MoveError> {
    etcd.report(Progress::Converting);
    let mut standby = Standby::create(snapshot, folders, lease_ttl_min).await?;
    if let Err(error) = compare::compare(&mut standby, folders, etcd).await {
        standby.state.storage().stop().await;
        return Err(error);
    }
    Ok(standby)
}

/// Removes the files of an unfinished [`stage`]. This blocks the thread.
pub fn discard(disk: &dyn Disk) -> io::Result<()> {
    refuse_if_staged(disk)?;
    staging::discard(disk)
}

fn refuse_if_staged(disk: &dyn Disk) -> io::Result<()> {
    if staging::is_staged(disk)? {
        return Err(io::Error::other("an earlier takeover is complete, except for its last step"));
    }
    Ok(())
}

/// The database stays at the entry with the decision. So all new logs begin at one index, and no member needs a
/// snapshot from its first leader.
async fn switch<R: Runtime>(
    standby: Standby<R>,
    staged: Arc<dyn Disk>,
    etcd: &dyn Etcd,
) -> Result<LoadedIndex, MoveError> {
    etcd.report(Progress::Switching);
    let position = standby.state.last_applied().position;
    let closing = async {
        let index = standby.state.close().await?;
        let (marked, last) = (staged.clone(), standby.last_entry.encode_to_vec());
        R::blocking(move || staging::mark_verified(&*marked, &last)).await?;
        Ok::<_, MoveError>((index, begin_log::<R>(staged, standby.owner, position).await?))
    };
    let (index, log) = join(closing, R::sleep(GRACE)).await.0?;
    etcd.kill().await.map_err(MoveError::Etcd)?;
    let (state, entries) = standby.rest_of_log().await?;
    end_log(log, position, state, entries).await?;
    Ok(index)
}
