//! Finds out whether a member has changed anything since its takeover.

use std::collections::BTreeSet;
use std::sync::Arc;

use detcd_api::peer::entry::Payload;
use detcd_etcd_format::SnapshotContent;
use detcd_machine::{AuthCommand, ClusterCommand, Command, LeaseCommand};
use detcd_runtime::{Disk, Runtime};
use detcd_wal as wal;
use futures_util::future::BoxFuture;

use super::{Folders, TakeoverError, source};
use crate::raft_records;

const READ_BYTES_MAX: usize = 1 << 20;

/// Whether the log on `disk` may have a change that etcd's files in `folders` lack.
///
/// Uncommitted entries count too, because other members may have committed them. The entries that members write for
/// themselves at every start do not count.
pub fn has_changes<R: Runtime>(
    disk: Arc<dyn Disk>,
    folders: Folders,
) -> BoxFuture<'static, Result<bool, TakeoverError>> {
    Box::pin(async move {
        let (applied, known) = R::blocking(move || {
            let applied =
                SnapshotContent::open(&source::database(&folders)?)?.membership()?.applied;
            let entries = source::log(&folders, applied)?.0.entries;
            let known: BTreeSet<_> =
                entries.iter().map(|entry| (entry.term, entry.index)).collect();
            Ok::<_, TakeoverError>((applied, known))
        })
        .await?;
        let Some(identity) = wal::Log::<R>::identify(disk.clone()).await? else {
            return Err(std::io::Error::other(
                "detcd's log is missing: set --wal-dir as for the member",
            )
            .into());
        };
        let (log, found) = wal::Log::<R>::open(disk, identity, wal::Options::default()).await?;
        // After a live takeover, the log may begin before or after the last entry in etcd's database.
        let is_etcds =
            |it: &wal::Position| it.index <= applied || known.contains(&(it.term, it.index));
        let found = match found.purged.filter(is_etcds) {
            Some(purged) => find_change(&log, applied.max(purged.index), &known).await,
            None => Ok(true),
        };
        log.stop().await;
        found
    })
}

async fn find_change<R: Runtime>(
    log: &wal::Log<R>,
    applied: u64,
    known: &BTreeSet<(u64, u64)>,
) -> Result<bool, TakeoverError> {
    let (mut next, end) = (applied + 1, log.last().map_or(0, |last| last.index + 1));
    while next < end {
        for stored in log.read(next..end, READ_BYTES_MAX).await? {
            next = stored.position.index + 1;
            let is_known = known.contains(&(stored.position.term, stored.position.index));
            if !is_known && !raft_records::payload_of(stored).is_ok_and(is_routine) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// Whether no client would miss the entry.
fn is_routine(payload: Payload) -> bool {
    match payload {
        Payload::Blank(_) => true,
        Payload::Membership(_) => false,
        Payload::Command(bytes) => matches!(
            detcd_convert::decode_command(bytes),
            Ok((
                _,
                Command::SetMember(_)
                    | Command::Cluster(ClusterCommand::SetVersion(_))
                    | Command::Lease(LeaseCommand::Checkpoint { .. })
                    | Command::Auth(AuthCommand::Authenticate { .. })
            ))
        ),
    }
}
