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

/// Whether a majority decides the outcome of `InitialCorruptCheck`. Otherwise any difference stops the member.
pub(super) fn needs_majority<R: Runtime>(replica: &Replica<R>) -> bool {
    let config = replica.config();
    config.initial_corrupt_check && repair::is_enabled(&config) && replica.members().len() > 2
}

/// Runs `InitialCorruptCheck`, if it is on, and ends the quarantine. Calls `serve_peers` as early as is safe.
pub(super) async fn check_data<R: Runtime>(
    replica: &Replica<R>,
    has_data: bool,
    (environment, tasks): (&Environment, &Tasks<R>),
    serve_peers: impl FnOnce(),
) -> Result<(), StartError> {
    let checker = Checker { replica: replica.clone() };
    if has_data && needs_majority(replica) {
        // Members may have been added while the log was replayed.
        replica.set_quarantined(true);
        serve_peers();
        ask_majority(&checker, environment, tasks).await.map_err(StartError::Failed)?;
    } else {
        if has_data && replica.config().initial_corrupt_check {
            checker.check_at_start().await.map_err(StartError::Failed)?;
        }
        serve_peers();
    }
    replica.set_quarantined(false);
    Ok(())
}

/// An intact member must start despite a difference, because the wrong member needs a quorum for its repair.
async fn ask_majority<R: Runtime>(
    checker: &Checker<R>,
    environment: &Environment,
    tasks: &Tasks<R>,
) -> Result<(), String> {
    let Some(difference) = checker.difference().await? else { return Ok(()) };
    match checker.standing(tasks).await {
        Standing::Confirmed => Ok(()),
        // A member that waits for a repair needs this member for a quorum. A silent member may have the correct data.
        Standing::Undecided if repair::all_wait(&checker.replica, &difference.members).await => {
            checker.check_at_start().await
        }
        Standing::Undecided => Err(difference.message),
        Standing::Outvoted => {
            repair::request(&checker.replica, &environment.disk, Stage::Condemned).await;
            Err(difference.message)
        }
    }
}
