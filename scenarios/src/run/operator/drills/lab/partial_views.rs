//! Gives members different views of their leader. Each member must draw only the conclusions that its view allows.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use futures_util::FutureExt;
use futures_util::future::try_join_all;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::log::Transcript;

use super::{
    Experiment, Lab, REACTION, forwarding, orphans, peer_hashes, peer_versions, put, settings, wait,
};
use crate::run::cluster::links::Link;
use crate::run::operator::drills::monitoring::Metrics;
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, Trouble, require};
use crate::step::Degradation;

pub(super) const EXPERIMENTS: [Experiment; 10] = [
    forwarding::EXPERIMENT,
    peer_hashes::EXPERIMENT,
    peer_versions::EXPERIMENT,
    Experiment {
        name: "distant followers",
        settings: |_| settings(3, |it| it.election_timeout_ms = 1_000),
        perform: |lab| distant_followers(lab).boxed(),
    },
    orphans::EXPERIMENT,
    Experiment {
        name: "silent followers",
        settings: |dice| settings(*dice.pick(&[3, 3, 5]), |_| {}),
        perform: |lab| silent_followers(lab).boxed(),
    },
    Experiment {
        name: "deposed leaders",
        settings: |_| settings(5, |_| {}),
        perform: |lab| deposed_leader(lab).boxed(),
    },
    Experiment {
        name: "outdated hash checks",
        settings: |_| settings(3, |it| it.corrupt_check_time = Duration::from_millis(400)),
        perform: |lab| outdated_hash_check(lab).boxed(),
    },
    Experiment {
        name: "uneven failovers",
        settings: |_| settings(3, |it| it.election_timeout_ms = 1_000),
        perform: |lab| uneven_failovers(lab).boxed(),
    },
    Experiment {
        name: "survivors without a quorum",
        settings: |_| settings(5, |_| {}),
        perform: |lab| survivors(lab).boxed(),
    },
];

/// A request that needs no silent member takes less than this.
const PROMPT: Duration = Duration::from_millis(60);
const SILENT: &str = "a member does not answer";
const FAILED_MESSAGES: &str = "etcd_network_peer_sent_failures_total";

/// The leader does not wait for a silent follower, even if that follower confirmed the last read.
async fn silent_followers(mut lab: Lab) -> Checked {
    let client = lab.ready().await?;
    let read = async || succeed("a read", client.kv().range(RangeRequest::key("a"))).await;
    for _ in 0..12 {
        let followers = lab.followers_of(1);
        let silent = *lab.dice.pick(&followers);
        let silent = lab.members.host(silent);
        read().await?;
        silent.pause();
        let begin = lab.now();
        read().await?;
        put(&client, "a", 0).await?;
        let time = lab.now() - begin;
        require(time < PROMPT, || format!("a silent follower delays requests by {time:?}"))?;
        silent.resume();
        wait(lab.dice.between(20..=150)).await;
    }
    Ok(())
}

/// The heartbeats of an old term are no sign of a leader.
async fn deposed_leader(lab: Lab) -> Checked {
    let cluster = lab.members.cluster.clone();
    lab.ready().await?;
    lab.members.host(1).pause();
    cluster.isolate(1);
    lab.settle_among(&[2, 3, 4, 5]).await?;
    let lonely = if lab.members.leader() == Some(2) { 3 } else { 2 };
    cluster.isolate(lonely);
    SimRuntime::sleep(3 * lab.plan.election_timeout).await;
    cluster.heal(1, lonely);
    cluster.heal(lonely, 1);
    cluster.reset_connections(1, lonely);
    lab.members.host(1).resume();
    for _ in 0..30 {
        let leader = lab.status_of(lonely).await?.leader;
        require(leader == 0, || format!("a member that is cut off reports the leader {leader:x}"))?;
        wait(50).await;
    }
    Ok(())
}

/// A deposed leader compares its old state with a newer one, and must blame nobody.
async fn outdated_hash_check(mut lab: Lab) -> Checked {
    let cluster = lab.members.cluster.clone();
    lab.ready().await?;
    lab.members.host(1).pause();
    wait(1).await;
    lab.settle_among(&[2, 3]).await?;
    let leader = lab.leader_among(1)?;
    cluster.cut(leader, 1);
    cluster.reset_connections(leader, 1);
    put(&lab.connect(leader).await?, "a", 0).await?;
    wait(200).await;
    lab.members.host(1).resume();
    wait(lab.dice.between(500..=2_500)).await;
    cluster.heal_all();
    lab.settle().await?;
    put(&lab.connect(1).await?, "a", 0).await.map(drop)
}

/// One follower learns of the leader's death a little later than the other one.
async fn uneven_failovers(lab: Lab) -> Checked {
    let mut fastest = Duration::MAX;
    let late = lab.members.all().skip(1).max_by_key(|it| lab.id(*it)).ok_or(Trouble::Unsuitable)?;
    // A split vote may delay a single election.
    for _ in 0..3 {
        lab.ready().await?;
        let delay = Duration::from_millis(3);
        lab.members.links.degrade_link(Link::between(1, late), &Degradation::Delay(delay..=delay));
        wait(500).await;
        let begin = lab.now();
        lab.members.cluster.kill(1);
        within(REACTION, || lab.members.leader().is_some()).await;
        fastest = fastest.min(lab.now() - begin);
        lab.repair();
    }
    require(fastest < PROMPT, || format!("the fastest of three failovers takes {fastest:?}"))
}

/// Two survivors ask for votes. Together they warn 3 to 6 times about three dead members.
async fn survivors(lab: Lab) -> Checked {
    lab.ready().await?;
    let warnings = || sim::log::warnings().get(SILENT).copied().unwrap_or(0);
    let failures = async || Ok(Metrics::parse(&lab.get(2, "/metrics").await?).sum(FAILED_MESSAGES));
    wait(500).await;
    let (before, transcript) = (warnings(), Transcript::begin());
    [1, 4, 5].into_iter().for_each(|member| lab.members.cluster.kill(member));
    wait(2_000).await;
    let early: Checked<f64> = failures().await;
    wait(3_000).await;
    let (early, late, warnings) = (early?, failures().await?, warnings() - before);
    let lines = transcript.lines(SILENT);
    require(
        lines.iter().all(|line| line.get("error").is_some_and(|it| it.contains("refused"))),
        || format!("the warnings {lines:?} do not name the refused connections"),
    )?;
    require(late > early && (3..=6).contains(&warnings), || {
        format!("the survivors warn {warnings} times, and count {early} and then {late} failures")
    })
}

/// The leader sends an entry without waiting for the answers to earlier ones, so each put takes one round trip.
async fn distant_followers(lab: Lab) -> Checked {
    const DELAY: Duration = Duration::from_millis(50);
    let (client, lab) = (&lab.ready().await?, &lab);
    lab.delay_links_of(1, DELAY);
    let timed = async |turn: u64| {
        wait(20 * turn).await;
        let begin = lab.now();
        put(client, "a", 0).await?;
        let time = lab.now() - begin;
        require(time < 3 * DELAY, || format!("a put takes {time:?} with a delay of {DELAY:?}"))
    };
    try_join_all((0..20).map(timed)).await.map(drop)
}
