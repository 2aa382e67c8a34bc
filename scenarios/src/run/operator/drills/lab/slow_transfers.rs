//! A follower falls behind the leader's log, and catches up with one snapshot. The metrics show the slow work.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::try_join;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::stalls::{NEW_FILES, SEGMENTS, TRANSFER_PATIENCE};
use super::{Experiment, Lab, REACTION, defragment, put, settings, wait};
use crate::run::operator::drills::monitoring::Metrics;
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, require};

pub(super) const LONG: Experiment = Experiment {
    name: "long transfers",
    settings: |_| {
        settings(3, |it| {
            (it.snapshot_count, it.snapshot_catchup_entries) = (4, 1);
            (it.heartbeat_interval_ms, it.election_timeout_ms) = (1_000, 5_000);
            (it.sizes.chunk_bytes, it.sizes.unsynced_bytes) = (CHUNK_BYTES, CHUNK_BYTES);
        })
    },
    perform: |lab| long_transfer(lab).boxed(),
};
pub(super) const OVERTAKEN: Experiment = Experiment {
    name: "overtaken followers",
    settings: |_| {
        settings(3, |it| {
            (it.snapshot_count, it.snapshot_catchup_entries) = (4, 1);
            (it.heartbeat_interval_ms, it.election_timeout_ms) = (400, 2_000);
            it.sizes.log_cache_bytes = 16 << 10;
        })
    },
    perform: |lab| overtaken(lab).boxed(),
};
pub(super) const METRICS: Experiment = Experiment {
    name: "counted disk work",
    settings: |_| settings(1, |it| it.snapshot_count = 4),
    perform: |lab| disk_metrics(lab).boxed(),
};

const FOLLOWER: usize = 3;
const BROKEN_TRANSFERS: &str = "etcd_network_snapshot_receive_failures";
const CHUNK_BYTES: usize = 128 << 10;
/// The transport buffers 1 MiB, so most of these chunks wait for the follower.
const CHUNKS: usize = 24;
/// Each chunk takes one sync, so the transfer takes more than 90 s.
const SYNC: Duration = Duration::from_millis(3_800);

impl Lab {
    async fn metrics_of(&self, member: usize) -> Checked<Metrics> {
        Ok(Metrics::parse(&self.get(member, "/metrics").await?))
    }

    /// `due` has the running and the complete transfers. One transfer has failed before them.
    async fn expect_transfers(&self, due: [u64; 2]) -> Checked {
        for (member, verb) in [(1, "send"), (FOLLOWER, "receive")] {
            let metrics = self.metrics_of(member).await?;
            let [running, complete, timed, failed] =
                ["inflights_total", "success", "total_duration_seconds_count", "failures"].map(
                    |name| metrics.sum(&format!("etcd_network_snapshot_{verb}_{name}")) as u64,
                );
            // The sender also counts its attempts to reach a dead member.
            let has_failed = failed == 1 || (member == 1 && failed > 1);
            require([running, complete] == due && timed == complete && has_failed, || {
                let counts = format!(
                    "{running} running, {complete} complete, {timed} timed and {failed} failed"
                );
                format!("member {member} counts {counts} transfers")
            })?;
        }
        let metrics = self.metrics_of(FOLLOWER).await?;
        let saved = ["save_total", "fsync"]
            .map(|it| metrics.sum(&format!("etcd_snap_db_{it}_duration_seconds_count")) as u64);
        require(saved == [due[1]; 2], || format!("a follower counts {saved:?} saved snapshots"))
    }
}

/// The leader keeps its log as long as a transfer moves, and purges it afterwards.
async fn long_transfer(lab: Lab) -> Checked {
    let (client, cluster) = (lab.ready().await?, &lab.members.cluster);
    cluster.kill(FOLLOWER);
    for key in 0..CHUNKS {
        put(&client, &format!("large{key}"), CHUNK_BYTES).await?;
    }
    lab.outrun_log().await?;
    lab.stall(FOLLOWER, SEGMENTS, SYNC, 5 * TRANSFER_PATIENCE);
    cluster.restart(FOLLOWER);
    let has_begun = within(3 * REACTION, || lab.segments(FOLLOWER) > 0).await;
    require(has_begun, || "a follower gets no snapshot".to_owned())?;
    cluster.reset_connections(1, FOLLOWER);
    let end = lab.now() + TRANSFER_PATIENCE;
    while lab.metrics_of(FOLLOWER).await?.sum(BROKEN_TRANSFERS) < 1.0 && lab.now() < end {
        SimRuntime::sleep(SYNC).await;
    }
    SimRuntime::sleep(REACTION).await;
    lab.expect_transfers([1, 0]).await?;
    let before = lab.purged();
    lab.outrun_log().await?;
    SimRuntime::sleep(TRANSFER_PATIENCE * 11 / 10).await;
    lab.expect_transfers([1, 0]).await?;
    require(lab.purged() == before, || "the leader purges during a long transfer".to_owned())?;
    let revision = put(&client, "last", 0).await?;
    let has_caught_up =
        within(TRANSFER_PATIENCE, || lab.members.status(FOLLOWER).revision == revision).await;
    require(has_caught_up, || "a follower does not catch up after a long transfer".to_owned())?;
    lab.expect_transfers([0, 1]).await?;
    lab.outrun_log().await?;
    require(lab.purged() > before, || "a complete transfer keeps the log".to_owned())
}

#[derive(Debug, Clone, Copy)]
enum Hindrance {
    Pause,
    SlowLog,
    CutLink,
    LostConnections,
}

/// The leader purges entries while it waits for the follower. The follower must catch up without a further write.
async fn overtaken(mut lab: Lab) -> Checked {
    use Hindrance::{CutLink, LostConnections, Pause, SlowLog};
    let (client, cluster) = (lab.ready().await?, lab.members.cluster.clone());
    for hindrance in lab.dice.shuffled(vec![Pause, SlowLog, CutLink, LostConnections]) {
        match hindrance {
            Pause => lab.members.host(FOLLOWER).pause(),
            SlowLog => lab.stall(FOLLOWER, "wal", REACTION / 5, REACTION / 5),
            CutLink => cluster.isolate(FOLLOWER),
            LostConnections => {
                cluster.isolate(FOLLOWER);
                cluster.reset_connections(1, FOLLOWER);
            }
        }
        lab.outrun_log().await?;
        let revision = put(&client, "last", 0).await?;
        wait(lab.dice.between(0..=500)).await;
        cluster.heal_all();
        if matches!(hindrance, Pause) {
            lab.members.host(FOLLOWER).resume();
        }
        let has_caught_up =
            within(REACTION, || lab.members.status(FOLLOWER).revision == revision).await;
        require(has_caught_up, || format!("after {hindrance:?}, a follower does not catch up"))?;
    }
    Ok(())
}

/// Each kind of disk work shows in its metric, and a defragmentation shows in its gauge while it runs.
async fn disk_metrics(lab: Lab) -> Checked {
    const RUNNING: &str = "etcd_disk_defrag_inflight";
    const GROWING: [&str; 6] = [
        "etcd_disk_wal_fsync_duration_seconds_count",
        "etcd_disk_wal_write_duration_seconds_count",
        "etcd_disk_backend_commit_duration_seconds_count",
        "etcd_disk_backend_defrag_duration_seconds_sum",
        "etcd_debugging_snap_save_total_duration_seconds_count",
        "etcd_snap_fsync_duration_seconds_count",
    ];
    let client = lab.ready().await?;
    let before = lab.metrics_of(1).await?;
    for _ in 0..5 {
        put(&client, "a", 0).await?;
    }
    wait(500).await;
    lab.stall(1, NEW_FILES, Duration::from_millis(200), REACTION);
    let watching = async {
        wait(100).await;
        lab.metrics_of(1).await
    };
    let ((), during) = try_join(defragment(&client).boxed(), watching.boxed()).await?;
    let after = lab.metrics_of(1).await?;
    let running = [during.get(RUNNING)?, after.get(RUNNING)?];
    require(running == [1, 0], || format!("during and after a copy, {RUNNING} is {running:?}"))?;
    GROWING.iter().try_for_each(|name| {
        require(after.sum(name) > before.sum(name), || format!("{name} does not grow"))
    })
}
