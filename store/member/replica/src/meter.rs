//! Metrics for proposals, linearizable reads and heartbeats.

use std::time::Duration;

use detcd_runtime::Runtime;
use detcd_telemetry::meter::{counter, counters, gauge, meter};
use openraft_rt::Instant;
use prometheus::{IntCounter, IntCounterVec, IntGauge};

use crate::Replica;

/// A ReadIndex request that takes longer than this is counted as slow, as in etcd.
const SLOW_READ_INDEX: Duration = Duration::from_millis(500);

meter! {
    pub struct ReplicaMeter {
        pending: IntGauge = gauge(
            "etcd_server_proposals_pending",
            "Proposals of this member's clients that are not applied yet.",
        ),
        failed: IntCounter = counter(
            "etcd_server_proposals_failed_total",
            "Proposals of this member's clients that failed or have an unknown outcome.",
        ),
        slow_read_indexes: IntCounter = counter(
            "etcd_server_slow_read_indexes_total",
            "Linearizable reads that waited long for the leader.",
        ),
        late_heartbeats: IntCounter = counter(
            "etcd_server_heartbeat_send_failures_total",
            "Heartbeats that this member sent late, because it was overloaded or paused.",
        ),
        promotions: IntCounter = counter(
            "etcd_server_learner_promote_successes",
            "Learners that this member's clients have promoted.",
        ),
        failed_promotions: IntCounterVec = counters(
            "etcd_server_learner_promote_failures",
            "Promotions of learners that failed.",
            &["Reason"],
        ),
        failed_read_indexes: IntCounter = counter(
            "etcd_server_read_indexes_failed_total",
            "Linearizable reads that the leader did not confirm.",
        ),
    }
}

/// Counts a proposal as pending. Dropping it without calling [`done`](Self::done) counts the proposal as failed.
pub(super) struct Pending<'a> {
    meter: &'a ReplicaMeter,
    is_done: bool,
}

impl<'a> Pending<'a> {
    pub(super) fn begin(meter: &'a ReplicaMeter) -> Self {
        meter.pending.inc();
        Self { meter, is_done: false }
    }

    pub(super) fn done(mut self) {
        self.is_done = true;
    }
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        assert!(self.meter.pending.get() > 0, "a proposal is pending until it ends");
        self.meter.pending.dec();
        if !self.is_done {
            self.meter.failed.inc();
        }
    }
}

/// Counts a request for a read index when it is dropped, because a timeout cancels the request.
pub(super) struct AwaitedIndex<'a, R: Runtime> {
    meter: &'a ReplicaMeter,
    begin: R::Instant,
    has_failed: Option<bool>,
}

impl<'a, R: Runtime> AwaitedIndex<'a, R> {
    pub(super) fn begin(meter: &'a ReplicaMeter) -> Self {
        Self { meter, begin: R::Instant::now(), has_failed: None }
    }

    pub(super) fn end(&mut self, has_failed: bool) {
        self.has_failed = Some(has_failed);
    }
}

impl<R: Runtime> Drop for AwaitedIndex<'_, R> {
    fn drop(&mut self) {
        let is_slow = self.begin.elapsed() > SLOW_READ_INDEX;
        if is_slow {
            self.meter.slow_read_indexes.inc();
        }
        if self.has_failed.unwrap_or(is_slow) {
            self.meter.failed_read_indexes.inc();
        }
    }
}

/// Counts a late heartbeat for each follower whenever the leader's timers take twice the heartbeat interval. The
/// gaps between real heartbeats would not tell, because openraft omits them while it sends entries.
pub(crate) async fn count_late_heartbeats<R: Runtime>(replica: &Replica<R>) {
    let interval = Duration::from_millis(replica.config().heartbeat_interval_ms);
    loop {
        let followers = replica.cluster().members().len().saturating_sub(1) as u64;
        if followers == 0 || replica.leadership().present_leader() != Some(replica.member_id()) {
            R::sleep(replica.config().election_timeout()).await;
            continue;
        }
        let begin = R::Instant::now();
        R::sleep(interval).await;
        if begin.elapsed() > 2 * interval {
            replica.meter().late_heartbeats.inc_by(followers);
        }
    }
}
