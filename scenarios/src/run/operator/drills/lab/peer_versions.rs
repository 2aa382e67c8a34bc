//! An impostor reports other releases. The cluster version follows what the leader hears from members of its cluster.

use detcd_api::etcdserverpb::DowngradeRequest;
use detcd_api::etcdserverpb::downgrade_request::DowngradeAction;
use detcd_api::peer::DescribeReply;
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;
use prost::Message;
use sim::SimRuntime;

use super::{Experiment, Lab, settings, wait};
use crate::run::operator::drills::requests::{VERSION_INTERVAL, succeed, versions};
use crate::run::operator::mistakes::{Checked, require};
use crate::run::shared::Shared;

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "versions of peers",
    settings: |_| {
        settings(3, |it| (it.heartbeat_interval_ms, it.election_timeout_ms) = (200, 1_000))
    },
    perform: |lab| perform(lab).boxed(),
};

impl Lab {
    async fn expect_version(&self, case: &str, version: &str) -> Checked {
        let page = self.get(2, "/version").await?;
        require(page.contains(&format!(r#""etcdcluster":"{version}.0""#)), || {
            format!("with {case}, /version is {page} instead of {version}")
        })
    }
}

async fn perform(lab: Lab) -> Checked {
    let (cluster, (own, before)) = (lab.members.cluster.clone(), versions());
    cluster.kill(3);
    lab.await_service(1).await?;
    lab.await_service(2).await?;
    wait(200).await;
    lab.expect_version("an absent founder", &own).await?;
    lab.make_leader(1).await?;

    let reply = Shared::<DescribeReply>::default();
    let shared = reply.clone();
    lab.impersonate(3, move |method, _| match method.name() {
        "Describe" => vec![shared.lock().encode_to_vec()],
        _ => Vec::new(),
    });
    let (id, older, mut current) = (lab.cluster_id(), format!("{before}.4"), &own);
    for (case, is_cut, cluster_id, version, due) in [
        ("an older member that only a follower reaches", true, id, older.as_str(), &own),
        ("an older member", false, id, &older, &before),
        ("a newer member of another cluster", false, id ^ 1, "9.0.0", &before),
        ("a member without a version", false, id, "", &before),
        ("a newer member", false, id, "9.0.0", &own),
        ("the same newer member", false, id, "9.0.0", &own),
    ] {
        if is_cut {
            cluster.cut(1, 3)
        } else {
            cluster.heal(1, 3)
        }
        *reply.lock() = DescribeReply { cluster_id, version: version.into(), ..Default::default() };
        let applied = lab.members.status(1).applied;
        SimRuntime::sleep(VERSION_INTERVAL + lab.plan.election_timeout * 3 / 2).await;
        lab.expect_version(case, due).await?;
        let entries = lab.members.status(1).applied - applied;
        require(entries == u64::from(current != due), || {
            format!("with {case}, the cluster appends {entries} entries")
        })?;
        current = due;
    }
    stored_downgrade(&lab, &before).await
}

/// A member that restarts from its database knows whether a downgrade is in progress.
async fn stored_downgrade(lab: &Lab, target: &str) -> Checked {
    for action in [DowngradeAction::Enable, DowngradeAction::Cancel] {
        let request = DowngradeRequest { action: action.into(), version: target.to_owned() };
        succeed("a downgrade", lab.connect(2).await?.maintenance().downgrade(request)).await?;
        lab.shut_down(2).await?;
        lab.members.cluster.restart(2);
        lab.await_service(2).await?;
        let info = lab.status_of(2).await?.downgrade_info.unwrap_or_default();
        require(info.enabled == (action == DowngradeAction::Enable), || {
            format!("after {action:?} and a restart, the status has {info:?}")
        })?;
    }
    Ok(())
}
