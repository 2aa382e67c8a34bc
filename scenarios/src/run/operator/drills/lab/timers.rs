//! Checks the work that members do on a schedule. It must come neither early nor late.

use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::downgrade_request::DowngradeAction;
use detcd_api::etcdserverpb::*;
use detcd_node::config::Retention;
use futures_util::FutureExt;
use futures_util::future::try_join_all;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::{Experiment, Lab, checkpoints, put, settings};
use crate::run::operator::drills::leases::{grant, time_left};
use crate::run::operator::drills::requests::{
    VERSION_INTERVAL, accepted, answer, refused, succeed, versions,
};
use crate::run::operator::drills::watches::Conversation;
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENTS: [Experiment; 10] = [
    checkpoints::EXPERIMENT,
    checkpoints::LATE,
    checkpoints::SLOW,
    Experiment {
        name: "reloaded retentions",
        settings: |_| settings(1, |_| {}),
        perform: |lab| reloaded_retention(lab).boxed(),
    },
    Experiment {
        name: "extreme timers",
        settings: |dice| {
            let timers = *dice.pick(&[(1, 5), (2, 10), (3, 16), (10, 50_000), (10_000, 50_000)]);
            settings(1, |it| (it.heartbeat_interval_ms, it.election_timeout_ms) = timers)
        },
        perform: |lab| async move { put(&lab.ready().await?, "a", 0).await.map(drop) }.boxed(),
    },
    Experiment {
        name: "retention by time",
        settings: |_| settings(1, |it| it.auto_compaction = Retention::Period(PERIOD)),
        perform: |lab| retention_by_time(lab).boxed(),
    },
    Experiment {
        name: "retention by revisions",
        settings: |_| {
            settings(1, |it| {
                (it.heartbeat_interval_ms, it.election_timeout_ms) = (2_000, 10_000);
                it.auto_compaction = Retention::Revisions(KEPT_REVISIONS);
            })
        },
        perform: |lab| retention_by_revisions(lab).boxed(),
    },
    Experiment {
        name: "many leases after a restart",
        settings: |_| settings(1, |_| {}),
        perform: |lab| many_leases(lab).boxed(),
    },
    Experiment {
        name: "cluster versions",
        settings: |_| settings(3, |_| {}),
        perform: |lab| cluster_versions(lab).boxed(),
    },
    Experiment {
        name: "progress notifications",
        settings: |_| settings(1, |it| it.watch_progress_notify_interval = Duration::from_secs(1)),
        perform: |lab| progress_notifications(lab).boxed(),
    },
];

const PERIOD: Duration = Duration::from_secs(4);
const KEPT_REVISIONS: i64 = 5;
const REVISION_INTERVAL: Duration = Duration::from_secs(300);
/// A new leader lets 750 leases expire per second, so it spreads this many leases over two seconds.
const LEASES: usize = 1_600;

impl Lab {
    fn compacted(&self) -> i64 {
        self.members.cluster.look(1, 0).map_or(0, |view| view.compact_revision)
    }
}

/// The history of one period is always there. A compaction happens once per period.
async fn retention_by_time(lab: Lab) -> Checked {
    let (client, mut writes, mut compactions) = (lab.ready().await?, Vec::new(), vec![-1]);
    for _ in 0..5 * 20 {
        writes.push((put(&client, "a", 0).await?, lab.now()));
        SimRuntime::sleep(PERIOD / 20).await;
        let before = |age| writes.iter().rfind(|(_, at)| *at + age <= lab.now()).map(|it| it.0);
        let allowed = before(PERIOD * 9 / 4).unwrap_or(-1)..=before(PERIOD).unwrap_or(1);
        require(allowed.contains(&lab.compacted()), || {
            format!("revision {} is compacted instead of one of {allowed:?}", lab.compacted())
        })?;
        compactions.push(lab.compacted());
    }
    compactions.dedup();
    require(compactions.len() <= 6, || format!("five periods have the compactions {compactions:?}"))
}

/// A reload starts and stops automatic compaction.
async fn reloaded_retention(lab: Lab) -> Checked {
    let (client, none) = (lab.ready().await?, lab.config.auto_compaction);
    for retention in [Retention::Period(PERIOD), none, Retention::Period(PERIOD / 2)] {
        let reloaded = lab.members.cluster.reload(1, |it| it.auto_compaction = retention).await;
        require(reloaded == Some(Ok(())), || format!("a reload gives {reloaded:?}"))?;
        let revision = put(&client, "a", 0).await?;
        SimRuntime::sleep(3 * PERIOD).await;
        require((lab.compacted() == revision) == (retention != none), || {
            format!("with {retention:?}, revision {} of {revision} is compacted", lab.compacted())
        })?;
    }
    Ok(())
}

async fn retention_by_revisions(lab: Lab) -> Checked {
    let client = lab.ready().await?;
    for puts in [KEPT_REVISIONS - 1, 2 * KEPT_REVISIONS] {
        let revisions = try_join_all((0..puts).map(|_| put(&client, "a", 0))).await?;
        SimRuntime::sleep(REVISION_INTERVAL).await;
        let surplus = revisions.iter().max().map(|revision| revision - KEPT_REVISIONS);
        let due = surplus.filter(|revision| *revision > 0).unwrap_or(-1);
        require(lab.compacted() == due, || {
            format!("revision {} is compacted instead of {due}", lab.compacted())
        })?;
    }
    Ok(())
}

/// The leader lists the leases by expiry, and spreads the deadlines that would coincide.
async fn many_leases(lab: Lab) -> Checked {
    let client = lab.ready().await?;
    let (early, _) = grant(&client, Duration::from_secs(30)).await?;
    for _ in 0..LEASES / 200 {
        try_join_all((0..200).map(|_| grant(&client, Duration::from_secs(60)))).await?;
    }
    let (late, _) = grant(&client, Duration::from_secs(90)).await?;
    lab.members.cluster.kill(1);
    lab.members.cluster.restart(1);
    let client = lab.ready().await?;
    time_left(&client, early).await?;
    let listed = succeed("the leases", client.lease().lease_leases(LeaseLeasesRequest {})).await?;
    let ids: Vec<i64> = listed.leases.iter().map(|lease| lease.id).collect();
    require(ids.len() == LEASES + 2 && (ids[0], ids[LEASES + 1]) == (early, late), || {
        format!("the leader does not list its {} leases by expiry", LEASES + 2)
    })?;
    let mut left = Vec::new();
    for id in [early, ids[1], ids[LEASES], late] {
        left.push(time_left(&client, id).await?);
    }
    require(left == [30, 60, 62, 90], || format!("the new leader has the times {left:?} left"))
}

/// The cluster version follows a downgrade. It rises again only when all members answer.
async fn cluster_versions(lab: Lab) -> Checked {
    let (client, (own, before)) = (lab.ready().await?, versions());
    let request = async |action: DowngradeAction, version: String| {
        let request = DowngradeRequest { action: action.into(), version };
        answer(client.maintenance().downgrade(request)).await
    };
    let expect = async |version: &str, pause| {
        SimRuntime::sleep(pause + lab.plan.election_timeout).await;
        let page = lab.get(2, "/version").await?;
        require(page.contains(&format!(r#""etcdcluster":"{version}.0""#)), || {
            format!("/version is {page} instead of {version}")
        })
    };
    expect(&own, Duration::ZERO).await?;
    for ending in [".", ".x", ".-1", ".+1", ".0.0", "-rc.0", "+git", "x"] {
        let answer = request(DowngradeAction::Validate, format!("{before}{ending}")).await;
        refused(
            &format!("the version {before}{ending}"),
            answer,
            Error::WrongDowngradeVersionFormat,
        )?;
    }
    let enabled = request(DowngradeAction::Enable, format!("{before}.9-rc.0")).await;
    accepted("a downgrade", enabled)?;
    let again = request(DowngradeAction::Enable, before.clone()).await;
    require(again.is_err(), || "a second downgrade is accepted".to_owned())?;
    expect(&before, VERSION_INTERVAL).await?;
    lab.members.cluster.kill(3);
    accepted("a cancellation", request(DowngradeAction::Cancel, String::new()).await)?;
    expect(&before, VERSION_INTERVAL).await?;
    lab.members.cluster.restart(3);
    expect(&own, VERSION_INTERVAL).await
}

/// Only a watcher that asks for notifications and gets no events is notified, once per interval.
async fn progress_notifications(lab: Lab) -> Checked {
    let client = lab.ready().await?;
    let mut stream = Conversation::open(&client, None).await?;
    let watchers = [("idle", true, 0), ("busy", true, 0), ("idle", false, 0), ("idle", true, 999)];
    for (watch_id, (key, progress_notify, start_revision)) in (1..).zip(watchers) {
        let create = WatchCreateRequest::key(key);
        stream.send(WatchCreateRequest { watch_id, progress_notify, start_revision, ..create });
    }
    let end = lab.now() + Duration::from_millis(5_600);
    while lab.now() < end {
        put(&client, "busy", 0).await?;
        SimRuntime::sleep(Duration::from_millis(200)).await;
    }
    stream.cancel(4);
    let mut responses = stream.until_progress().await?;
    responses.retain(|it| !it.created && !it.canceled && it.events.is_empty());
    let notified: Vec<i64> = responses.iter().map(|response| response.watch_id).collect();
    require(notified == [1; 5], || format!("five intervals notify the watchers {notified:?}"))
}
