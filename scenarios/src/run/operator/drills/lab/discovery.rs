//! Founds clusters through a discovery service with unusual content. Member 1 is that service.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use detcd_node::config::{ClusterState, Config, Discovery};
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::cluster::{CLIENT_PORT, member_ip};

use super::{Experiment, Lab, settings, wait};
use crate::run::operator::drills::login::{ROOT, enable_auth};
use crate::run::operator::drills::requests::{succeed, urls};
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENTS: [Experiment; 3] = [
    Experiment {
        name: "repeated registrations",
        settings: |_| settings(1, |_| {}),
        perform: |lab| repeated_registration(lab).boxed(),
    },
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
        self.discover_on(member, token, edit);
        member
    }

    fn discover_on(&self, member: usize, token: &str, edit: impl FnOnce(&mut Config)) {
        self.members.cluster.restart_founder_with(member, |config| {
            let endpoints = vec![format!("http://{}:{CLIENT_PORT}", member_ip(1))];
            config.discovery = Discovery { endpoints, token: token.into(), ..Discovery::default() };
            config.initial_cluster.clear();
            edit(config);
        });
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

/// A founder that returns with another name keeps its place and its key. It skips an endpoint that is down, and the
/// token gives the cluster its id.
async fn repeated_registration(lab: Lab) -> Checked {
    const TOKEN: &str = "/t/";
    let mut kv = lab.ready().await?.kv();
    lab.register("t", "_config/size", "2".to_owned()).await?;
    let first = lab.discover(TOKEN, |config| config.name = "old".to_owned());
    wait(600).await;
    lab.members.cluster.kill(first);
    lab.discover_on(first, TOKEN, |config| {
        config.discovery.endpoints.insert(0, format!("http://{}:1", member_ip(1)));
    });
    wait(1_000).await;
    let second = lab.discover(TOKEN, |_| {});
    lab.await_voters(first, 2, FOUNDING).await?;
    lab.await_service(second).await?;

    let flags = [first, second].map(|member| {
        let config = lab.members.cluster.founder_config(member);
        format!("{}={}", config.name, config.initial_advertise_peer_urls.concat())
    });
    let range = RangeRequest::between("/_etcd/registry/t/members/", "/_etcd/registry/t/members0");
    let mut kvs = succeed("a read", kv.range(range)).await?.kvs;
    kvs.sort_by_key(|kv| kv.create_revision);
    let registered: Vec<_> = kvs.iter().map(|kv| (&kv.value[..], kv.version)).collect();
    require(registered == [(flags[0].as_bytes(), 2), (flags[1].as_bytes(), 1)], || {
        format!("the founders {flags:?} register as {kvs:?}")
    })?;
    let mut config = lab.members.cluster.founder_config(second);
    (config.initial_cluster, config.initial_cluster_token) = (flags.join(","), TOKEN.to_owned());
    let due = config.cluster().expect("founders have valid flags").id;
    let given = lab.status_of(second).await?.header.unwrap_or_default().cluster_id;
    require(given == due, || format!("the cluster has the id {given:x} instead of {due:x}"))
}
