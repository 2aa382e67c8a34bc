//! Starts founders and joining members in unusual orders, and without their data.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use detcd_node::config::ClusterState;
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::{Experiment, Lab, REACTION, descriptions, lone_voter, put, settings};
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENTS: [Experiment; 5] = [
    descriptions::EXPERIMENT,
    Experiment {
        name: "late founders",
        settings: |dice| settings(2 + dice.index(4), |it| it.strict_reconfig_check = false),
        perform: |lab| late_founders(lab).boxed(),
    },
    Experiment {
        name: "grown clusters",
        settings: |_| settings(3, |it| it.strict_reconfig_check = false),
        perform: |lab| grown_cluster(lab).boxed(),
    },
    lone_voter::EXPERIMENT,
    Experiment {
        name: "hopeless joins",
        settings: |_| settings(3, |it| it.strict_reconfig_check = false),
        perform: |lab| hopeless_joins(lab).boxed(),
    },
];

/// A founder with a majority creates its files within this time.
pub(super) const HESITATION: Duration = Duration::from_secs(2);
pub(super) const LOST_DATA: &str = "has already been bootstrapped";

impl Lab {
    pub(super) async fn expect_no_data(&self, members: &[usize]) -> Checked {
        SimRuntime::sleep(HESITATION).await;
        let hasty = members.iter().find(|member| !self.files(**member).is_empty());
        require(hasty.is_none(), || format!("member {hasty:?} founds a cluster without a majority"))
    }
}

/// Half of the founders wait, a majority serves, and the others join later.
async fn late_founders(mut lab: Lab) -> Checked {
    let cluster = lab.members.cluster.clone();
    let order = lab.dice.shuffled(cluster.members().collect());
    let rest = &order[order.len() / 2..];
    let (decisive, late) = (rest[0], &rest[1..]);
    rest.iter().for_each(|member| cluster.kill(*member));
    cluster.restart_founder_with(decisive, |it| it.initial_cluster_token = "other".to_owned());
    lab.expect_no_data(&order).await?;

    cluster.kill(decisive);
    lab.delay_links_of(decisive, lab.dice.clone().millis(0..=60));
    cluster.restart_founder_with(decisive, |_| {});
    let serving = || order.iter().copied().find(|member| cluster.look(*member, 0).is_some());
    within(REACTION, || serving().is_some()).await;
    let client = lab.connect(serving().unwrap_or(decisive)).await?;
    let list = MemberListRequest { linearizable: false };
    let listed = succeed("the members", client.cluster().member_list(list)).await?.members;
    let named = listed.iter().filter(|member| !member.name.is_empty()).count();
    require(2 * named > order.len(), || format!("a member serves with the list {listed:?}"))?;
    put(&client, "founded", 0).await?;
    lab.expect_lineage_first(0)?;

    let mut is_whole = true;
    for member in late.iter().copied() {
        if lab.dice.percent(30) {
            let remove = MemberRemoveRequest { id: lab.id(member) };
            succeed("a removal", client.cluster().member_remove(remove)).await?;
            cluster.restart(member);
            lab.await_removal(member).await?;
            let has_data = !lab.files(member).is_empty();
            require(!has_data, || format!("the removed member {member} bootstraps"))?;
            is_whole = false;
            continue;
        }
        // A founder that has never run may also join, unless another member has left.
        let joins = is_whole && lab.dice.percent(50);
        cluster.restart_founder_with(member, |it| {
            it.initial_cluster_state =
                if joins { ClusterState::Existing } else { ClusterState::New };
        });
        lab.await_service(member).await?;
        if lab.dice.percent(50) {
            cluster.lose_disk(member);
            cluster.restart(member);
            lab.await_refusal(member, "a lost disk", LOST_DATA).await?;
        }
    }
    Ok(())
}

/// Two of three founders lose their disks, and are no majority of a cluster that has grown to five members.
async fn grown_cluster(lab: Lab) -> Checked {
    let cluster = lab.members.cluster.clone();
    lab.ready().await?;
    let (newcomer, _) = (lab.grow(false).await?, lab.grow(false).await?);
    let learner = lab.grow(true).await?;
    cluster.lose_disk(learner);
    cluster.restart(learner);
    lab.await_refusal(learner, "a learner's lost disk", LOST_DATA).await?;

    lab.make_leader(newcomer).await?;
    put(&lab.connect(3).await?, "grown", 0).await?;
    cluster.kill(3);
    for founder in [1, 2] {
        cluster.lose_disk(founder);
        cluster.restart(founder);
    }
    lab.expect_no_data(&[1, 2]).await?;
    cluster.kill(2);
    cluster.restart(3);
    lab.await_refusal(1, "a founder's lost disk", LOST_DATA).await
}

/// A member that has run before cannot join again, even under a leader that has never seen its log. A member whose
/// peers are all down gives up.
async fn hopeless_joins(lab: Lab) -> Checked {
    let cluster = lab.members.cluster.clone();
    lab.ready().await?;
    let learner = lab.grow(true).await?;
    // The learner publishes its name.
    SimRuntime::sleep(HESITATION / 4).await;
    [3, learner].into_iter().for_each(|member| cluster.lose_disk(member));
    lab.make_leader(2).await?;
    cluster.restart(learner);
    lab.await_refusal(learner, "a lost disk under a new leader", LOST_DATA).await?;
    let address =
        format!("n{learner}={}", cluster.founder_config(learner).initial_advertise_peer_urls[0]);
    cluster.restart_founder_with(3, |it| {
        it.initial_cluster_state = ClusterState::Existing;
        it.initial_cluster = format!("{},{address}", it.initial_cluster);
    });
    lab.await_refusal(3, "a lost disk under a new leader", LOST_DATA).await?;

    [1, 2].into_iter().for_each(|member| cluster.kill(member));
    let before = lab.members.network().dials();
    cluster.restart(3);
    lab.await_refusal(3, "dead peers", "cannot fetch cluster info").await?;
    let dials = lab.members.network().dials() - before;
    require(dials < 500, || format!("a member without peers dials {dials} times"))
}
