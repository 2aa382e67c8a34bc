//! Causes one kind of trouble after the other, and checks the metrics on which operators raise alerts.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::{Experiment, Lab, compact, put, settings, wait};
use crate::run::operator::drills::leases::{grant, renew};
use crate::run::operator::drills::monitoring::Metrics;
use crate::run::operator::drills::requests::{accepted, answer, succeed};
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "metrics",
    settings: |_| {
        settings(3, |it| (it.election_timeout_ms, it.strict_reconfig_check) = (1_000, false))
    },
    perform: |lab| perform(lab).boxed(),
};

const FAILED_PROPOSALS: &str = "etcd_server_proposals_failed_total";
const FAILED_READS: &str = "etcd_server_read_indexes_failed_total";
const SLOW_READS: &str = "etcd_server_slow_read_indexes_total";
const LATE_HEARTBEATS: &str = "etcd_server_heartbeat_send_failures_total";
const FAILED_MESSAGES: &str = "etcd_network_peer_sent_failures_total";
const BROKEN_STREAMS: &str = "etcd_network_peer_received_failures_total";
const FAILED_PROMOTIONS: &str = "etcd_server_learner_promote_failures";
const PROMOTIONS: &str = "etcd_server_learner_promote_successes";
const LEADER_CHANGES: &str = "etcd_server_leader_changes_seen_total";
const SLOW_REQUESTS: &str = "etcd_server_slow_apply_total";
/// None of these grows in a healthy cluster.
const TROUBLES: [&str; 10] = [
    FAILED_PROPOSALS,
    FAILED_READS,
    SLOW_READS,
    LATE_HEARTBEATS,
    FAILED_MESSAGES,
    BROKEN_STREAMS,
    FAILED_PROMOTIONS,
    PROMOTIONS,
    LEADER_CHANGES,
    SLOW_REQUESTS,
];
const ACTIVITIES: [&str; 7] = [
    "etcd_debugging_lease_renewed_total",
    "etcd_debugging_server_lease_expired_total",
    "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count",
    "etcd_mvcc_range_total",
    "etcd_network_peer_sent_bytes_total",
    "etcd_network_peer_received_bytes_total",
    "etcd_network_peer_round_trip_time_seconds_count",
];

impl Lab {
    /// Requires that the metrics `growing` of a member grow during `case`, and that those in `steady` do not.
    async fn expect_metrics(
        &self,
        member: usize,
        (growing, steady): (&[&str], &[&str]),
        (name, case): (&str, BoxFuture<'_, Checked>),
    ) -> Checked {
        let before = Metrics::parse(&self.get(member, "/metrics").await?);
        case.await?;
        let after = Metrics::parse(&self.get(member, "/metrics").await?);
        growing.iter().chain(steady.iter().filter(|it| !growing.contains(it))).try_for_each(|it| {
            let (before, after) = (before.sum(it), after.sum(it));
            require((after > before) == growing.contains(it), || {
                format!("with {name}, {it} of member {member} goes from {before} to {after}")
            })
        })
    }
}

async fn perform(lab: Lab) -> Checked {
    let (leader, follower) = (&lab.ready().await?, &lab.connect(2).await?);
    wait(500).await;
    let work = async {
        compact(leader, put(follower, "a", 0).await?).await?;
        let txn = TxnRequest { success: vec![RangeRequest::key("a").into()], ..Default::default() };
        succeed("a transaction", leader.kv().txn(txn)).await?;
        let (lease, ttl) = grant(leader, Duration::from_secs(1)).await?;
        accepted("a renewal", renew(leader, lease).await)?;
        SimRuntime::sleep(ttl + Duration::from_secs(1)).await;
        Ok(())
    };
    lab.expect_metrics(1, (&ACTIVITIES, &TROUBLES), ("ordinary work", work.boxed())).await?;

    let read = async || answer(follower.kv().range(RangeRequest::key("a"))).await;
    let pause = async |millis| {
        lab.members.host(1).pause();
        let resuming = wait(millis).map(|()| lab.members.host(1).resume());
        accepted("a read", join(read(), resuming).await.0).map(drop)
    };
    lab.expect_metrics(2, (&[SLOW_REQUESTS], &TROUBLES), ("a short pause", pause(300).boxed()))
        .await?;
    let growing = [SLOW_READS, SLOW_REQUESTS];
    lab.expect_metrics(2, (&growing, &TROUBLES), ("a pause", pause(600).boxed())).await?;
    let steady = [FAILED_MESSAGES, LEADER_CHANGES];
    lab.expect_metrics(1, (&[LATE_HEARTBEATS], &steady), ("a pause", pause(400).boxed())).await?;
    lab.delay_links_of(3, Duration::from_millis(150));
    lab.expect_metrics(1, (&[], &TROUBLES), ("a slow link", wait(1_500).map(Ok).boxed())).await?;
    lab.delay_links_of(3, Duration::ZERO);

    let transfers = async { lab.make_leader(3).await.and(lab.make_leader(1).await) };
    lab.expect_metrics(2, (&[LEADER_CHANGES], &[]), ("transfers", transfers.boxed())).await?;

    let learner = lab.grow(true).await?;
    let promote = async |id| {
        _ = answer(leader.cluster().member_promote(MemberPromoteRequest { id })).await;
        Ok(())
    };
    let both = [PROMOTIONS, FAILED_PROMOTIONS];
    lab.expect_metrics(1, (&both[1..], &both), ("no learner", promote(1).boxed())).await?;
    let promoting = promote(lab.id(learner)).boxed();
    lab.expect_metrics(1, (&both[..1], &both), ("a promotion", promoting)).await?;
    let removing = async {
        for id in [lab.id(learner), 1] {
            _ = answer(leader.cluster().member_remove(MemberRemoveRequest { id })).await;
        }
        Ok(())
    };
    lab.expect_metrics(1, (&[], &both), ("removals", removing.boxed())).await?;

    lab.members.cluster.kill(3);
    let growing = [FAILED_MESSAGES];
    // The kill may break a stream that member 3 opened while it was leader.
    let steady: Vec<_> = TROUBLES.into_iter().filter(|it| *it != BROKEN_STREAMS).collect();
    lab.expect_metrics(1, (&growing, &steady), ("a dead peer", wait(500).map(Ok).boxed())).await?;
    lab.expect_metrics(1, (&[], &[BROKEN_STREAMS]), ("an absent peer", wait(500).map(Ok).boxed()))
        .await?;
    let outage = async {
        lab.members.cluster.kill(1);
        _ = join(read(), put(follower, "a", 0)).await;
        // The member holds the put for longer than its client waits.
        wait(5_000).await;
        Ok(())
    };
    let growing = [BROKEN_STREAMS, FAILED_READS, FAILED_PROPOSALS];
    lab.expect_metrics(2, (&growing, &[LEADER_CHANGES]), ("an outage", outage.boxed())).await
}
