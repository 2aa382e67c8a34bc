//! Checks and defragments the database before the member serves clients.

use detcd_repair::{self as repair, Stage};
use detcd_replica::Replica;
use detcd_replica::corruption::Checker;
use detcd_runtime::Runtime;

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

/// Fails if `InitialCorruptCheck` is on and the member's data differs from the data of other members.
pub(super) async fn check_data<R: Runtime>(
    replica: &Replica<R>,
    has_data: bool,
    environment: &Environment,
) -> Result<(), StartError> {
    if !has_data || !replica.config().initial_corrupt_check {
        return Ok(());
    }
    let checker = Checker { replica: replica.clone() };
    let Err(reason) = checker.check_at_start().await else { return Ok(()) };
    if repair::is_enabled(&replica.config()) && checker.is_outvoted().await {
        repair::request(replica, &environment.disk, Stage::Condemned).await;
    }
    Err(StartError::Failed(reason))
}
