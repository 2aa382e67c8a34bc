//! Stops openraft's ticks while they can have no effect. Five ticks per heartbeat would take much of an idle member's
//! CPU time.

use std::time::Duration;

use detcd_runtime::Runtime;
use openraft_rt::{Instant, WatchReceiver};

use super::{Raft, leader_of, leads};

/// Restarts the ticks when it is dropped.
struct Ticks<'a, R: Runtime>(&'a Raft<R>);

impl<R: Runtime> Ticks<'_, R> {
    fn enable(&self, is_enabled: bool) {
        self.0.runtime_config().tick(is_enabled);
    }
}

impl<R: Runtime> Drop for Ticks<'_, R> {
    fn drop(&mut self) {
        self.enable(true);
    }
}

/// Runs until Raft stops.
pub async fn pace_ticks<R: Runtime>(raft: Raft<R>) {
    pace_ticks_while(raft, || true).await;
}

/// Like [`pace_ticks`], but a leader sends heartbeats only while `reaches_quorum` is true. Otherwise its followers would
/// neither tell their clients that the cluster has no leader, nor vote for another one.
pub async fn pace_ticks_while<R: Runtime>(raft: Raft<R>, reaches_quorum: impl Fn() -> bool) {
    let heartbeat = Duration::from_millis(raft.config().heartbeat_interval);
    let election_min = Duration::from_millis(raft.config().election_timeout_min);
    let (ticks, mut metrics) = (Ticks(&raft), raft.server_metrics());
    loop {
        if leads(&metrics.borrow_and_update()) {
            ticks.enable(false);
            if reaches_quorum() && raft.trigger().heartbeat().await.is_err() {
                return;
            }
            // openraft skips a heartbeat that comes even slightly early.
            R::sleep(heartbeat + heartbeat / 10).await;
            continue;
        }
        // Each message of the leader renews the vote, and no election begins within `election_min` of a renewal.
        let Ok(renewed) = raft.with_raft_state(|state| state.vote_last_modified()).await else {
            return;
        };
        let renewed = renewed.filter(|_| leader_of(&metrics.borrow_watched()).is_some());
        let quiet = renewed.map_or(Duration::ZERO, |at| election_min.saturating_sub(at.elapsed()));
        ticks.enable(quiet.is_zero());
        let pause = if quiet.is_zero() { election_min } else { quiet };
        _ = R::timeout(pause, metrics.changed()).await;
    }
}
