//! Purges the log in the cases in which openraft would let it grow.

use std::time::Duration;

use detcd_config::Config;
use detcd_raft::Raft;
use detcd_runtime::Runtime;
use detcd_runtime::tasks::Tasks;
use detcd_wal::Log;
use openraft::{LogIdOptionExt, ServerState};
use openraft_rt::{Instant, WatchReceiver};

use crate::node::StartError;

/// The log keeps this many bytes for each of `--snapshot-catchup-entries`.
const BYTES_PER_ENTRY: u64 = 50 << 10;
const KEPT_SEGMENTS_MIN: u64 = 4;
/// The limit spares the entries that a follower needs, until the follower has been silent for this long. Otherwise a
/// slow follower could get one snapshot after another.
const PATIENCE: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(500);

/// Purges log entries that are already in the database, except the last `catchup_entries`, which slow followers may
/// need. openraft itself purges only after a snapshot. Without this purge at startup, the log of a member that always
/// restarts before its next snapshot would grow forever.
pub(super) async fn trim<R: Runtime>(
    raft: &Raft<R>,
    catchup_entries: u64,
) -> Result<(), StartError> {
    let fatal = |fatal: openraft::errors::Fatal<_>| StartError::Raft(fatal.to_string());
    let covered = raft.with_raft_state(|state| state.snapshot_meta.last_log_id).await;
    let covered = covered.map_err(fatal)?.map_or(0, |last| last.index);
    match covered.checked_sub(catchup_entries) {
        None | Some(0) => Ok(()),
        Some(upto) => raft.trigger().purge_log(upto).await.map_err(fatal),
    }
}

/// Limits the log's size. openraft counts only entries, so large ones could take 20 GB, which each start would read.
pub(super) fn spawn<R: Runtime>(tasks: &Tasks<R>, raft: &Raft<R>, log: &Log<R>, config: &Config) {
    let bytes = config.snapshot_catchup_entries.saturating_mul(BYTES_PER_ENTRY);
    let segments = bytes.div_ceil(config.wal_segment_bytes.max(1)).max(KEPT_SEGMENTS_MIN);
    let (raft, log) = (raft.clone(), log.clone());
    tasks.until_stop(async move {
        loop {
            R::sleep(POLL).await;
            if has_forgotten_purge(&raft) {
                _ = raft.trigger().snapshot().await;
            }
            if let Some(upto) = log.last_before_segments(segments) {
                purge(&raft, upto).await;
            }
        }
    });
}

/// openraft purges only the entries of its last snapshot. A later call purges the others.
async fn purge<R: Runtime>(raft: &Raft<R>, mut upto: u64) {
    let (covered, applied) = {
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        let is_awaited = |id: &u64| {
            let answered = metrics.heartbeat.as_ref().and_then(|all| *all.get(id)?);
            answered.is_some_and(|at| at.elapsed() < PATIENCE)
        };
        for (_, matched) in metrics.replication.iter().flatten().filter(|(id, _)| is_awaited(id)) {
            let Some(matched) = matched else { return };
            upto = upto.min(matched.index);
        }
        (metrics.snapshot.map(|it| it.index), metrics.last_applied.map(|it| it.index))
    };
    // The member notices a failure of Raft elsewhere.
    _ = raft.trigger().purge_log(upto).await;
    if covered < Some(upto) && Some(upto) < applied {
        _ = raft.trigger().snapshot().await;
    }
}

/// A leader postpones a purge while it replicates the entries. If it is deposed meanwhile, openraft tries again only
/// after the next snapshot.
fn has_forgotten_purge<R: Runtime>(raft: &Raft<R>) -> bool {
    let (config, metrics) = (raft.config(), raft.metrics());
    let metrics = metrics.borrow_watched();
    let kept = metrics.snapshot.next_index().saturating_sub(metrics.purged.next_index());
    let surplus = kept.saturating_sub(config.max_in_snapshot_log_to_keep);
    surplus >= config.purge_batch_size
        && metrics.state != ServerState::Leader
        && metrics.snapshot < metrics.last_applied
}
