//! Founds clusters through a discovery service with unusual content. Member 1 is that service.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use detcd_node::config::{ClusterState, Config, Discovery};
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::cluster::{CLIENT_PORT, member_ip};

use super::{Experiment, Lab, settings};
use crate::run::operator::drills::login::{ROOT, enable_auth};
use crate::run::operator::drills::requests::{succeed, urls};
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENTS: [Experiment; 2] = [
    Experiment {
        name: "surplus founders",
        settings: |_| settings(1, |_| {}),
        perform: |lab| surplus_founders(lab).boxed(),
    },
    Experiment {
        name: "broken services",
        settings: |_| settings(1, |_| {}),
        perform: |lab| broken_services(lab).boxed(),
    },
];

/// The longest pause between two attempts to reach the service.
const BACKOFF_MAX: Duration = Duration::from_secs(8);
/// The time for a registration and the founding of a cluster.
const FOUNDING: Duration = Duration::from_secs(3);

impl Lab {
    async fn register(&self, token: &str, key: &str, value: String) -> Checked {
        let put = PutRequest::new(format!("/_etcd/registry/{token}/{key}"), value);
        succeed("a put", self.connect(1).await?.kv().put(put)).await.map(drop)
    }

    /// Starts a founder on a new machine, and returns its number.
    pub(super) fn discover(&self, token: &str, edit: impl FnOnce(&mut Config)) -> usize {
        let member = self.members.cluster.newcomer().member;
        self.members.cluster.restart_founder_with(member, |config| {
            let endpoints = vec![format!("http://{}:{CLIENT_PORT}", member_ip(1))];
            config.discovery = Discovery { endpoints, token: token.into(), ..Discovery::default() };
            config.initial_cluster.clear();
            edit(config);
        });
        member
    }

    async fn await_voters(&self, member: usize, count: usize, limit: Duration) -> Checked {
        let voters = || Some(self.members.cluster.look(member, 0)?.raft.voters.first()?.len());
        require(within(limit, || voters() == Some(count)).await, || {
            format!("member {member} has {:?} voters instead of {count} after {limit:?}", voters())
        })
    }
}

/// The oldest valid registrations form the cluster.
async fn surplus_founders(mut lab: Lab) -> Checked {
    lab.ready().await?;
    let size = 1 + lab.dice.index(3);
    lab.register("t", "_config/size", format!(" {size}\n")).await?;
    lab.register("t", "members/junk", "no registration".to_owned()).await?;
    let mut founders = Vec::new();
    for _ in 0..size {
        if !founders.is_empty() {
            SimRuntime::sleep(Duration::from_secs(1)).await;
            let lines = sim::log::lines();
            SimRuntime::sleep(Duration::from_secs(1)).await;
            require(sim::log::lines() == lines, || "waiting founders fill their logs".to_owned())?;
        }
        founders.push(lab.discover("t", |Config { discovery, .. }| {
            (discovery.user, discovery.cacert) = ("needless:login".into(), "needless.crt".into());
        }));
        SimRuntime::sleep(Duration::from_millis(50)).await;
    }
    // The founders read the list again after this. The key comes first in the order of the ids.
    lab.register("t", "members/0", format!("late={}", urls(1).concat())).await?;
    for founder in founders {
        lab.await_voters(founder, size, FOUNDING).await?;
    }
    lab.await_refusal(lab.discover("t", |_| {}), "a full cluster", "cluster is full").await
}

async fn broken_services(mut lab: Lab) -> Checked {
    lab.ready().await?;
    let cluster = lab.members.cluster.clone();
    lab.await_refusal(lab.discover("none", |_| {}), "no size", "size key not found").await?;
    for size in ["0", "many"] {
        lab.register(size, "_config/size", size.to_owned()).await?;
        lab.await_refusal(lab.discover(size, |_| {}), "a bad size", "size key is bad").await?;
    }
    let secure = lab.discover("none", |config| {
        let discovery = &mut config.discovery;
        discovery.endpoints = vec![format!("https://{}:{CLIENT_PORT}", member_ip(1))];
        (discovery.insecure_transport, discovery.cacert) = (false, "absent.crt".to_owned());
    });
    lab.await_refusal(secure, "a missing certificate", "absent.crt").await?;
    let joiner = lab.discover("none", |it| it.initial_cluster_state = ClusterState::Existing);
    lab.await_refusal(joiner, "an existing cluster", "cannot fetch cluster info").await?;
    lab.register("twins", "_config/size", "3".to_owned()).await?;
    for (host, name) in [(1, "twin"), (2, "other")] {
        let value = format!("{name}={}", urls(host).concat());
        lab.register("twins", &format!("members/{host}"), value).await?;
    }
    let twin = lab.discover("twins", |config| config.name = "twin".to_owned());
    lab.await_refusal(twin, "two equal names", "its own --name").await?;

    for token in ["outage", "login"] {
        lab.register(token, "_config/size", "1".to_owned()).await?;
    }
    let outage = Duration::from_millis(*lab.dice.pick(&[600, 35_000]));
    let dials = || lab.members.network().dials();
    cluster.kill(1);
    let (before, founder) = (dials(), lab.discover("outage", |_| {}));
    SimRuntime::sleep(outage).await;
    require(dials() - before <= 10, || format!("a founder dials {} times", dials() - before))?;
    cluster.restart(1);
    lab.await_voters(founder, 1, outage.min(BACKOFF_MAX) + FOUNDING).await?;
    cluster.kill(founder);

    let root = enable_auth(&lab.ready().await?, lab.channel(1).await?).await?;
    root.change("UserAdd", AuthUserAddRequest::new("guest", "guest")).await?;
    let log_in = |user: &str, password: &str| {
        lab.discover("login", |config| {
            (config.discovery.user, config.discovery.password) = (user.into(), password.into());
        })
    };
    lab.await_refusal(log_in("", ""), "no login", "--discovery-user").await?;
    lab.await_refusal(log_in(ROOT, "wrong"), "a wrong password", "--discovery-user").await?;
    lab.await_refusal(log_in("guest", "guest"), "no permission", "--discovery-user").await?;
    lab.await_voters(log_in(ROOT, ROOT), 1, FOUNDING).await
}
