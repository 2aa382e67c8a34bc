//! Forces members to continue alone at random moments, while all clusters that result keep running.
//!
//! Between these splits, clusters grow, members crash, and links fail.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use detcd_api::etcdserverpb::*;
use detcd_node::config::ClusterState;
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::{Experiment, Lab, put, settings, wait};
use crate::run::cluster::roster;
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "random splits",
    settings: |dice| {
        settings(*dice.pick(&[2, 3, 3, 5]), |it| {
            (it.snapshot_count, it.snapshot_catchup_entries) = (*dice.pick(&[4, 1_000]), 1);
            it.strict_reconfig_check = false;
        })
    },
    perform: |lab| perform(lab).boxed(),
};

const STEPS: usize = 24;
const MEMBERS_MAX: usize = 6;
/// The time limit of a request. A cluster without a quorum never answers.
const LIMIT: Duration = Duration::from_millis(300);

#[derive(Debug, Clone, Default)]
struct Keys {
    /// Sent to this cluster, or to its predecessor before the split.
    possible: BTreeSet<String>,
    /// Acknowledged by this cluster, or applied by its forced member.
    certain: BTreeSet<String>,
}

struct Splits {
    lab: Lab,
    clusters: Vec<Keys>,
    /// Maps each member to the index of its cluster.
    cluster_of: BTreeMap<usize, usize>,
}

async fn perform(lab: Lab) -> Checked {
    lab.ready().await?;
    let cluster = lab.members.cluster.clone();
    let cluster_of = cluster.members().map(|member| (member, 0)).collect();
    let mut splits = Splits { lab, clusters: vec![Keys::default()], cluster_of };
    for step in 0..STEPS {
        let members: Vec<usize> = splits.cluster_of.keys().copied().collect();
        let member = *splits.lab.dice.pick(&members);
        match splits.lab.dice.weighted(&[8, 3, 3, 2, 2, 2]) {
            0 => splits.write(member, format!("k{step}")).await,
            1 => splits.force(member).await?,
            2 if cluster.size() < MEMBERS_MAX => splits.grow(member).await,
            3 => cluster.isolate(member),
            4 if cluster.is_up(member) => cluster.power_loss(member),
            _ => splits.repair(),
        }
        wait(*splits.lab.dice.pick(&[0, 0, 20, 300])).await;
        splits.check(member).await?;
    }
    splits.repair();
    wait(1_500).await;
    for member in splits.cluster_of.keys() {
        splits.check(*member).await?;
    }
    Ok(())
}

impl Splits {
    fn repair(&self) {
        self.lab.members.cluster.heal_all();
        self.cluster_of.keys().for_each(|member| self.lab.members.cluster.restart(*member));
    }

    fn applied_keys(&self, member: usize) -> Option<BTreeSet<String>> {
        let keys = self.lab.members.cluster.look(member, usize::MAX)?.keys;
        Some(keys.iter().map(|live| String::from_utf8_lossy(&live.key).into_owned()).collect())
    }

    async fn write(&mut self, member: usize, key: String) {
        let keys = &mut self.clusters[self.cluster_of[&member]];
        keys.possible.insert(key.clone());
        let Ok(client) = self.lab.client.api(member, LIMIT).await else { return };
        if let Ok(Ok(_)) = SimRuntime::timeout(LIMIT, put(&client, &key, 0)).await {
            keys.certain.insert(key);
        }
    }

    /// The forced member must serve with the keys that it had applied, whoever calls it.
    async fn force(&mut self, member: usize) -> Checked {
        let cluster = self.lab.members.cluster.clone();
        let Some(certain) = self.applied_keys(member) else { return Ok(()) };
        let restart = |is_forced| {
            cluster.kill(member);
            cluster.restart_founder_with(member, |config| {
                config.force_new_cluster = is_forced;
                if member > cluster.founders() {
                    config.initial_cluster_state = ClusterState::Existing;
                    config.initial_cluster =
                        format!("{}={}", config.name, config.initial_advertise_peer_urls[0]);
                }
            });
        };
        // A kill may lose entries that are applied but not yet written.
        self.lab.shut_down(member).await?;
        if self.lab.members.status(member).is_removed() {
            return Ok(());
        }
        let possible = self.clusters[self.cluster_of[&member]].possible.clone();
        self.cluster_of.insert(member, self.clusters.len());
        self.clusters.push(Keys { possible, certain });
        restart(true);
        while self.lab.dice.percent(30) {
            wait(self.lab.dice.between(0..=40)).await;
            cluster.power_loss(member);
            cluster.restart(member);
        }
        self.lab.await_service(member).await?;
        restart(false);
        self.lab.await_service(member).await
    }

    async fn grow(&mut self, member: usize) {
        let cluster = self.lab.members.cluster.clone();
        let Ok(client) = self.lab.client.api(member, LIMIT).await else { return };
        let newcomer = cluster.newcomer();
        let is_learner = self.lab.dice.percent(25);
        let add = MemberAddRequest { peer_ur_ls: vec![newcomer.peer_url.clone()], is_learner };
        let Ok(Ok(added)) = SimRuntime::timeout(LIMIT, client.cluster().member_add(add)).await
        else {
            return;
        };
        let MemberAddResponse { member: added, members, .. } = added.into_inner();
        cluster.note_members(members.into_iter().map(|it| it.peer_ur_ls).collect());
        roster::join(&self.lab.members, &newcomer, added.unwrap_or_default().id);
        if within(5 * LIMIT, || cluster.look(newcomer.member, 0).is_some()).await {
            self.cluster_of.insert(newcomer.member, self.cluster_of[&member]);
        } else {
            // The newcomer must not start later, because the next addition changes its `--initial-cluster`.
            cluster.retire(newcomer.member);
        }
    }

    /// No member has a key of another cluster, and a linearizable read shows every certain key.
    async fn check(&self, member: usize) -> Checked {
        let Keys { possible, certain } = &self.clusters[self.cluster_of[&member]];
        let Some(applied) = self.applied_keys(member) else { return Ok(()) };
        require(applied.is_subset(possible), || {
            format!("member {member} has {:?} from another cluster", &applied - possible)
        })?;
        let Ok(client) = self.lab.client.api(member, LIMIT).await else { return Ok(()) };
        let read =
            SimRuntime::timeout(LIMIT, client.kv().range(RangeRequest::between("k", "l"))).await;
        let Ok(Ok(read)) = read else { return Ok(()) };
        let kvs = read.into_inner().kvs;
        let lost = certain.iter().find(|key| kvs.iter().all(|kv| kv.key != **key));
        require(lost.is_none(), || format!("a read from member {member} lacks {lost:?}"))
    }
}
