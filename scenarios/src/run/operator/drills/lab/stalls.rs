//! Stalls one kind of file, so that a member's log, database and snapshots get out of step.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use detcd_node::storage::STATE_FILE;
use futures_util::FutureExt;
use futures_util::future::try_join_all;
use openraft_rt::AsyncRuntime;
use sim::{ClusterConfig, SimRuntime};

use super::{
    Experiment, Lab, REACTION, heartbeats, in_background, put, settings, slow_transfers, wait,
};
use crate::dice::Dice;
use crate::run::operator::drills::leases::{grant, renew, time_left};
use crate::run::operator::drills::requests::{accepted, succeed};
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, Trouble, require};

pub(super) const EXPERIMENTS: [Experiment; 15] = [
    heartbeats::ROUND_TRIPS,
    heartbeats::OUTAGES,
    heartbeats::ADDRESSES,
    slow_transfers::LONG,
    slow_transfers::OVERTAKEN,
    slow_transfers::METRICS,
    Experiment {
        name: "lagging leaders that stop",
        settings: |_| short_queues(3),
        perform: |lab| lagging_stop(lab).boxed(),
    },
    Experiment {
        name: "lagging leaders",
        settings: |_| short_queues(3),
        perform: |lab| lagging_leader(lab).boxed(),
    },
    Experiment {
        name: "lagging successors",
        settings: |_| short_queues(3),
        perform: |lab| lagging_successor(lab).boxed(),
    },
    Experiment {
        name: "lagging last voters",
        settings: |_| short_queues(2),
        perform: |lab| lagging_last_voter(lab).boxed(),
    },
    Experiment {
        name: "renewals without a disk",
        settings: |_| short_queues(1),
        perform: |lab| renewal_without_disk(lab).boxed(),
    },
    Experiment {
        name: "snapshots over stalled logs",
        settings: short_log,
        perform: |lab| snapshot_over_stalled_log(lab).boxed(),
    },
    Experiment {
        name: "broken snapshots",
        settings: short_log,
        perform: |lab| broken_snapshots(lab).boxed(),
    },
    Experiment {
        name: "stalled snapshots",
        settings: |dice| {
            let mut config = short_log(dice);
            (config.member.heartbeat_interval_ms, config.member.election_timeout_ms) = (400, 2_000);
            config
        },
        perform: |lab| stalled_snapshot(lab).boxed(),
    },
    Experiment {
        name: "slow votes",
        settings: |_| settings(3, |it| it.election_timeout_ms = 1_000),
        perform: |lab| slow_votes(lab).boxed(),
    },
];

const SECOND: Duration = Duration::from_secs(1);
pub(super) const NEW_FILES: &str = "state.redb.new";
pub(super) const SEGMENTS: &str = "state-";
/// After a snapshot transfer has stalled for this long, the leader purges its log again.
pub(super) const TRANSFER_PATIENCE: Duration = Duration::from_secs(60);

fn short_log(_: &mut Dice) -> ClusterConfig {
    settings(3, |it| {
        (it.snapshot_count, it.snapshot_catchup_entries) = (4, 1);
        (it.sizes.chunk_bytes, it.sizes.unsynced_bytes) = (8 << 10, 16 << 10);
    })
}

fn short_queues(members: usize) -> ClusterConfig {
    settings(members, |it| {
        (it.sizes.pending_bytes, it.lease_checkpoint_interval) = (2_000, SECOND);
        it.strict_reconfig_check = false;
    })
}

impl Lab {
    /// Stalls the syncs of `files` for a second, and sends enough puts to fill the member's write queue.
    async fn clog(&self, member: usize, files: &str) -> Checked {
        let client = self.connect(1).await?;
        self.stall(member, files, SECOND, SECOND);
        for _ in 0..3 {
            in_background(put(&client, "large", 3_000));
            wait(20).await;
        }
        Ok(())
    }

    /// Writes enough entries for a purge of the leader's log.
    pub(super) async fn outrun_log(&self) -> Checked {
        let client = self.connect(1).await?;
        for _ in 0..2 {
            try_join_all((0..70).map(|key| put(&client, &key.to_string(), 1_000))).await?;
            wait(300).await;
        }
        Ok(())
    }

    pub(super) fn segments(&self, member: usize) -> usize {
        let names = self.members.host(member).disk().names();
        names.iter().filter(|name| name.starts_with(SEGMENTS)).count()
    }

    pub(super) fn purged(&self) -> Option<u64> {
        self.members.cluster.look(1, 0)?.log_purged
    }
}

/// The leader commits entries, but cannot apply them. Its answers must still include them.
async fn lagging_leader(mut lab: Lab) -> Checked {
    let (leader, follower) = (lab.ready().await?, lab.connect(2).await?);
    let (old, _) = grant(&leader, 60 * SECOND).await?;
    SimRuntime::sleep(8 * SECOND).await;
    lab.clog(1, STATE_FILE).await?;
    let mut leases = leader.lease();
    in_background(async move { leases.lease_grant(LeaseGrantRequest { id: 7, ttl: 60 }).await });
    let knows = |member| lab.members.cluster.look(member, 0).is_some_and(|it| it.leases == 2);
    if !within(SECOND / 2, || knows(2)).await || knows(1) {
        return Err(Trouble::Unsuitable);
    }
    let StatusResponse { raft_index, raft_applied_index, .. } = lab.status_of(1).await?;
    require(raft_index > raft_applied_index, || "the status hides unapplied entries".to_owned())?;
    let (client, moves) =
        (lab.dice.pick(&[leader.clone(), follower]).clone(), lab.dice.percent(50));
    if moves {
        let (mut maintenance, target_id) = (leader.maintenance(), lab.id(3));
        in_background(async move {
            wait(100).await;
            maintenance.move_leader(MoveLeaderRequest { target_id }).await
        });
    }
    let (renewed, new, old) =
        tokio::join!(biased; renew(&client, 7), time_left(&client, 7), time_left(&client, old));
    let (renewed, new, old) = (accepted("a renewal", renewed)?, new?, old?);
    require(renewed && new >= 58 && (45..=56).contains(&old), || {
        format!(
            "a lagging leader renews: {renewed}, and leaves {new} s and {old} s of 60 s and 52 s"
        )
    })
}

/// A leader that stops gracefully first answers the commands that were forwarded to it.
async fn lagging_stop(lab: Lab) -> Checked {
    lab.ready().await?;
    let follower = lab.connect(2).await?;
    put(&follower, "a", 0).await?;
    lab.clog(1, STATE_FILE).await?;
    let stopping = async {
        wait(30).await;
        lab.shut_down(1).await
    };
    let (small, large) = (put(&follower, "a", 0), put(&follower, "a", 40_000));
    tokio::try_join!(biased; small, large, stopping).map(drop)
}

/// A renewal clears a lease's checkpoint. The next leader is elected before it has applied that entry.
async fn lagging_successor(lab: Lab) -> Checked {
    let client = lab.ready().await?;
    let (id, _) = grant(&client, 60 * SECOND).await?;
    SimRuntime::sleep(8 * SECOND).await;
    lab.clog(2, STATE_FILE).await?;
    accepted("a renewal", renew(&client, id).await)?;
    lab.make_leader(2).await?;
    let left = time_left(&client, id).await?;
    require(left >= 57, || format!("a renewed lease of 60 s has {left} s left under a new leader"))
}

/// The leader of two removes itself. The other member has committed the removal, but not applied it, and must not take
/// the leader for a member of another cluster.
async fn lagging_last_voter(lab: Lab) -> Checked {
    let mut cluster = lab.ready().await?.cluster();
    lab.clog(2, STATE_FILE).await?;
    succeed("a removal", cluster.member_remove(MemberRemoveRequest { id: lab.id(1) })).await?;
    lab.await_removal(1).await?;
    lab.await_service(2).await?;
    put(&lab.connect(2).await?, "a", 0).await.map(drop)
}

/// The only member needs neither its log nor a quorum for a renewal.
async fn renewal_without_disk(lab: Lab) -> Checked {
    let client = lab.ready().await?;
    let (id, _) = grant(&client, 60 * SECOND).await?;
    lab.clog(1, "wal").await?;
    let begin = lab.now();
    let is_renewed = accepted("a renewal", renew(&client, id).await)?;
    let time = lab.now() - begin;
    require(is_renewed && time < SECOND / 10, || {
        format!("a stalled log delays a renewal by {time:?}")
    })
}

/// An append waits for the disk while a snapshot replaces the log.
async fn snapshot_over_stalled_log(mut lab: Lab) -> Checked {
    let (client, cluster) = (lab.ready().await?, lab.members.cluster.clone());
    let stall = lab.dice.millis(2_000..=4_000);
    lab.stall(3, "wal", stall, stall);
    put(&client, "waits", 0).await?;
    cluster.isolate(3);
    cluster.reset_connections(1, 3);
    lab.outrun_log().await?;
    wait(600).await;
    cluster.heal_all();
    lab.await_service(3).await?;
    lab.require_snapshot(3)?;
    SimRuntime::sleep(stall).await;
    put(&lab.connect(3).await?, "after", 0).await?;
    cluster.power_loss(3);
    cluster.restart(3);
    lab.await_service(3).await
}

/// Each transfer breaks halfway. The follower must not keep a file for each of them.
async fn broken_snapshots(mut lab: Lab) -> Checked {
    lab.ready().await?;
    lab.members.cluster.kill(3);
    lab.outrun_log().await?;
    lab.members.cluster.restart(3);
    lab.stall(3, SEGMENTS, SECOND / 20, REACTION);
    for _ in 0..5 {
        within(SECOND, || lab.segments(3) > 0).await;
        wait(lab.dice.between(0..=100)).await;
        require(lab.segments(3) <= 2 * lab.segments(1), || {
            format!("a follower has {} segments", lab.segments(3))
        })?;
        lab.members.cluster.reset_connections(1, 3);
        wait(200).await;
    }
    lab.await_service(3).await?;
    lab.require_snapshot(3)?;
    require(lab.becomes_tidy(3, SECOND).await, || "a broken snapshot stays".to_owned())
}

/// The leader keeps its log for a snapshot transfer, but not for ever.
async fn stalled_snapshot(lab: Lab) -> Checked {
    lab.ready().await?;
    lab.members.cluster.kill(3);
    lab.outrun_log().await?;
    let stall = 3 * TRANSFER_PATIENCE;
    lab.stall(3, SEGMENTS, stall, stall);
    lab.members.cluster.restart(3);
    let has_begun = within(REACTION, || lab.segments(3) > 0).await;
    require(has_begun, || "a follower gets no snapshot".to_owned())?;
    lab.outrun_log().await?;
    let before = lab.purged();
    SimRuntime::sleep(TRANSFER_PATIENCE / 2).await;
    lab.outrun_log().await?;
    require(lab.purged() == before, || "the leader purges during a transfer".to_owned())?;
    SimRuntime::sleep(TRANSFER_PATIENCE * 7 / 4).await;
    lab.outrun_log().await?;
    require(lab.purged() > before, || "a stalled transfer keeps the log".to_owned())
}

/// A vote takes more than a third of the election timeout.
async fn slow_votes(mut lab: Lab) -> Checked {
    lab.ready().await?;
    let sync = lab.dice.millis(340..=400);
    [2, 3].into_iter().for_each(|member| lab.stall(member, "wal", sync, 10 * REACTION));
    lab.members.cluster.power_loss(1);
    let has_leader = within(3 * REACTION, || lab.members.leader().is_some()).await;
    require(has_leader, || format!("syncs of {sync:?} prevent an election"))?;
    lab.await_service(2).await?;
    let mut kv = lab.connect(2).await?.kv();
    succeed("a read", kv.range(RangeRequest::key("a"))).await.map(drop)
}
