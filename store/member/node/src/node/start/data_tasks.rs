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

pub(super) fn spawn<R: Runtime>(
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
