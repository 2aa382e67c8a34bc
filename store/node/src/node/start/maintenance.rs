//! Starts the tasks that expire leases, compact the history, and compare the data of the members.

use std::sync::Arc;

use detcd_lease::Lessor;
use detcd_raft::Raft;
use detcd_replica::Replica;
use detcd_replica::compactor::Compactor;
use detcd_replica::corruption::Checker;
use detcd_runtime::Runtime;
use detcd_runtime::tasks::Tasks;
use detcd_state::State;

use crate::node::StartError;

pub(super) fn start<R: Runtime>(
    tasks: &Tasks<R>,
    replica: &Replica<R>,
    raft: &Raft<R>,
    lessor: Lessor<R>,
    state: Arc<State<R>>,
) {
    start_checks(tasks, replica);
    replica.spawn_monitors(tasks);
    let compactor =
        Compactor { raft: raft.clone(), local: lessor.local().clone(), state: state.clone() };
    tasks.until_stop(compact_automatically(compactor, replica.clone()));
    tasks.until_stop(async move { state.compact().await });
    tasks.until_stop(async move { lessor.run().await });
}

/// Restarts the compactor whenever a reload changes the retention.
async fn compact_automatically<R: Runtime>(compactor: Compactor<R>, replica: Replica<R>) {
    loop {
        let retention = replica.config().auto_compaction;
        let changed = replica.settings().wait_for(|config| config.auto_compaction != retention);
        R::select2(Box::pin(changed), Box::pin(compactor.run(retention))).await;
    }
}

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
) -> Result<(), StartError> {
    if !has_data || !replica.config().initial_corrupt_check {
        return Ok(());
    }
    let checker = Checker { replica: replica.clone() };
    checker.check_at_start().await.map_err(StartError::Failed)
}

/// Starts the tasks that compare the data of the members.
fn start_checks<R: Runtime>(tasks: &Tasks<R>, replica: &Replica<R>) {
    let checker = Arc::new(Checker { replica: replica.clone() });
    let config = replica.config();
    let interval = config.corrupt_check_time;
    if !interval.is_zero() {
        let checker = checker.clone();
        tasks.until_stop(async move { checker.check_regularly(interval).await });
    }
    let interval = config.compact_hash_check_time;
    if config.compact_hash_check && !interval.is_zero() {
        tasks.until_stop(async move { checker.check_compactions(interval).await });
    }
}
