//! Checks and defragments the database before the member serves clients.

use detcd_repair::{self as repair, Stage};
use detcd_replica::Replica;
use detcd_replica::corruption::{Checker, Standing};
use detcd_runtime::Runtime;
use detcd_runtime::tasks::Tasks;

use crate::node::{Environment, StartError};

/// Defragments the database if it has at least `--bootstrap-defrag-threshold-megabytes` of unused space.
pub(super) async fn defragment<R: Runtime>(replica: &Replica<R>) {
    let threshold = replica.config().bootstrap_defrag_threshold_megabytes;
    let (size, in_use) = replica.state().storage().size_like_etcd();
    if threshold == 0 {
        return;
    }
    if size.saturating_sub(in_use) >> 20 < threshold {
        tracing::info!(size, in_use, "Skipping defragmentation");
        return;
    }
    match replica.defragment().await {
        Ok(()) => tracing::info!(size, in_use, "defragmented the database at startup"),
        Err(error) => tracing::warn!(%error, "cannot defragment the database at startup"),
    }
}

/// Runs `InitialCorruptCheck`, if it is on. Calls `serve_peers` unless the check fails before that.
///
/// With self-repair, a member that agrees with a majority starts, because the wrong member needs a quorum for its repair.
pub(super) async fn check_data<R: Runtime>(
    replica: &Replica<R>,
    has_data: bool,
    (environment, tasks): (&Environment, &Tasks<R>),
    serve_peers: impl FnOnce(),
) -> Result<(), StartError> {
    let checker = Checker { replica: replica.clone() };
    let is_due = has_data && replica.config().initial_corrupt_check;
    let can_repair = repair::is_enabled(&replica.config()) && replica.members().len() > 2;
    if !(is_due && can_repair) {
        if is_due {
            checker.check_at_start().await.map_err(StartError::Failed)?;
        }
        serve_peers();
        return Ok(());
    }
    replica.set_quarantined(true);
    let difference = checker.difference().await.map_err(StartError::Failed)?;
    serve_peers();
    if let Some(reason) = difference {
        match checker.standing().await {
            Standing::Confirmed => tasks.until_stop(checker.report_outvoted()),
            Standing::Undecided => return Err(StartError::Failed(reason)),
            Standing::Outvoted => {
                repair::request(replica, &environment.disk, Stage::Condemned).await;
                return Err(StartError::Failed(reason));
            }
        }
    }
    replica.set_quarantined(false);
    Ok(())
}
