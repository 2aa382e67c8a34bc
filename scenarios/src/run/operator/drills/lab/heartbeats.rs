//! Watches the leader's metrics and log while one follower is fast, slow, stalled, dead or at another address.

use std::ops::Range;
use std::time::Duration;

use detcd_api::etcdserverpb::MemberUpdateRequest;
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::log::Transcript;

use super::{Experiment, Lab, REACTION, put, settings, wait};
use crate::run::operator::drills::monitoring::Metrics;
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, require};

pub(super) const ROUND_TRIPS: Experiment = Experiment {
    name: "round trips",
    settings: |_| settings(3, |it| it.election_timeout_ms = 1_000),
    perform: |lab| round_trips(lab).boxed(),
};
pub(super) const OUTAGES: Experiment = Experiment {
    name: "logged outages",
    settings: |_| {
        settings(3, |it| (it.heartbeat_interval_ms, it.election_timeout_ms) = (1_000, 5_000))
    },
    perform: |lab| outages(lab).boxed(),
};
pub(super) const ADDRESSES: Experiment = Experiment {
    name: "new addresses",
    settings: |_| settings(3, |_| {}),
    perform: |lab| addresses(lab).boxed(),
};

const FOLLOWER: usize = 3;
const ESTABLISHED: &str = "established TCP streaming connection with remote peer";
const SILENT: &str = "a member does not answer";
const BACK: &str = "a member answers again";
/// A member repeats its warning about a silent peer after this time.
const REMINDER: Duration = Duration::from_secs(600);

/// What the leader has counted for both followers.
#[derive(Debug, Clone, Copy)]
struct Counts {
    answers: f64,
    millis: f64,
    failures: f64,
}

impl Lab {
    async fn counts(&self) -> Checked<Counts> {
        let metrics = Metrics::parse(&self.get(1, "/metrics").await?);
        Ok(Counts {
            answers: metrics.sum("etcd_network_peer_round_trip_time_seconds_count"),
            millis: 1_000.0 * metrics.sum("etcd_network_peer_round_trip_time_seconds_sum"),
            failures: metrics.sum("etcd_network_peer_sent_failures_total"),
        })
    }

    /// For 20 intervals, both followers answer about one heartbeat per interval, and none counts as failed.
    async fn expect_round_trips(&self, case: &str, mean_millis: Range<f64>) -> Checked {
        let before = self.counts().await?;
        SimRuntime::sleep(20 * self.plan.heartbeat).await;
        let after = self.counts().await?;
        let (answers, failures) =
            (after.answers - before.answers, after.failures - before.failures);
        let mean = (after.millis - before.millis) / answers;
        require(
            (24.0..=44.0).contains(&answers) && mean_millis.contains(&mean) && failures < 1.0,
            || format!("{case}, {answers} heartbeats take {mean} ms each, and {failures} fail"),
        )
    }
}

/// The round trips show the present state of the links, whatever happened before.
async fn round_trips(mut lab: Lab) -> Checked {
    const FAST: Range<f64> = 0.5..10.0;
    let client = lab.ready().await?;
    wait(500).await;
    let term = lab.members.status(1).term;
    lab.expect_round_trips("at first", FAST).await?;
    for millis in [lab.dice.between(230..=280), lab.dice.between(400..=600)] {
        lab.members.host(FOLLOWER).pause();
        wait(millis).await;
        lab.members.host(FOLLOWER).resume();
        wait(500).await;
        lab.expect_round_trips(&format!("after a pause of {millis} ms"), FAST).await?;
    }
    lab.delay_links_of(FOLLOWER, Duration::from_millis(150));
    wait(1_000).await;
    lab.expect_round_trips("with one slow link", 100.0..250.0).await?;
    lab.delay_links_of(FOLLOWER, Duration::ZERO);
    wait(1_000).await;
    lab.expect_round_trips("after a slow link", FAST).await?;

    // The follower misses more heartbeats than the leader keeps track of.
    let (stall, before) = (120 * lab.plan.heartbeat, lab.counts().await?);
    lab.members.host(FOLLOWER).pause();
    put(&client, "a", 0).await?;
    SimRuntime::sleep(stall).await;
    lab.members.host(FOLLOWER).resume();
    let has_failed = lab.counts().await?.failures > before.failures;
    require(has_failed, || "heartbeats without an answer do not count as failed".to_owned())?;
    wait(1_500).await;
    lab.expect_round_trips("after a long pause", FAST).await?;

    let (before, end) = (lab.counts().await?, lab.now() + 10 * lab.plan.heartbeat);
    while lab.now() < end {
        put(&client, "a", 0).await?;
        wait(30).await;
    }
    let answers = lab.counts().await?.answers - before.answers;
    require(answers <= 6.0, || {
        format!("a busy leader sends {answers} heartbeats in 10 intervals")
    })?;
    require(lab.members.status(1).term == term, || "one slow follower ends a term".to_owned())
}

/// A member logs each connection, each outage that lasts an election timeout, and its end. It logs each of them once.
async fn outages(lab: Lab) -> Checked {
    let transcript = Transcript::begin();
    lab.ready().await?;
    let (cluster, timeout) = (&lab.members.cluster, lab.plan.election_timeout);
    let hex = |member| format!("{:x}", lab.id(member));
    let connections = |local, remote| {
        let lines = transcript.lines(ESTABLISHED).into_iter();
        lines
            .filter(|it| it["local-member-id"] == hex(local) && it["remote-peer-id"] == hex(remote))
            .count()
    };
    let expect = |case: &str, due: [usize; 3]| {
        let count =
            |text| transcript.lines(text).iter().filter(|it| it["member"] == hex(FOLLOWER)).count();
        let found = [connections(1, FOLLOWER), count(SILENT), count(BACK)];
        require(found == due, || {
            format!(
                "{case}, the counts of connections, outages and returns are {found:?}, not {due:?}"
            )
        })
    };
    SimRuntime::sleep(timeout).await;
    let counts = [connections(1, 2), connections(2, 1), connections(FOLLOWER, 1)];
    require(counts == [1; 3], || format!("a leader and its followers log {counts:?} connections"))?;
    expect("at first", [1, 0, 0])?;
    for _ in 0..2 {
        lab.members.host(FOLLOWER).pause();
        SimRuntime::sleep(timeout / 2).await;
        lab.members.host(FOLLOWER).resume();
        SimRuntime::sleep(timeout).await;
        expect("after a short pause", [1, 0, 0])?;
    }
    cluster.kill(FOLLOWER);
    SimRuntime::sleep(2 * timeout).await;
    expect("during an outage", [1, 1, 0])?;
    SimRuntime::sleep(REMINDER.saturating_sub(3 * timeout)).await;
    expect("before a reminder", [1, 1, 0])?;
    SimRuntime::sleep(4 * timeout).await;
    expect("after a reminder", [1, 2, 0])?;
    cluster.restart(FOLLOWER);
    SimRuntime::sleep(2 * timeout).await;
    expect("after an outage", [2, 2, 1])?;
    cluster.kill(FOLLOWER);
    SimRuntime::sleep(2 * timeout).await;
    expect("during the next outage", [2, 3, 1])
}

/// The leader tries all new URLs of a follower, and does not dial the old ones again.
async fn addresses(mut lab: Lab) -> Checked {
    let client = lab.ready().await?;
    let right = lab.members.cluster.founder_config(FOLLOWER).initial_advertise_peer_urls[0].clone();
    let closed = |port: u16| format!("{}:{port}", right.rsplit_once(':').unwrap_or_default().0);
    let cases = vec![
        (vec![closed(1), right.clone()], true),
        (vec![right.clone(), closed(9)], true),
        (vec![closed(1), closed(9)], false),
    ];
    for (urls, is_reached) in
        lab.dice.shuffled(cases).into_iter().chain([(vec![right.clone()], true)])
    {
        let update = MemberUpdateRequest { id: lab.id(FOLLOWER), peer_ur_ls: urls.clone() };
        succeed("an update", client.cluster().member_update(update)).await?;
        wait(300).await;
        // A running stream of entries may keep its connection to the old URL.
        lab.members.cluster.reset_connections(1, FOLLOWER);
        let revision = put(&client, "a", 0).await?;
        let limit = if is_reached { REACTION } else { lab.plan.election_timeout };
        let has_entry = within(limit, || lab.members.status(FOLLOWER).revision == revision).await;
        require(has_entry == is_reached, || {
            format!("a follower at {urls:?} gets entries: {has_entry}")
        })?;
    }
    Ok(())
}
