//! Reads the members' metrics and health checks, and compares them with their state.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use detcd_api::etcdserverpb::WatchRequest;
use detcd_api::{Client, Error};
use detcd_node::grpc::Channel;
use detcd_node::inspect::View;
use futures_util::future::join_all;
use futures_util::{FutureExt, stream};
use http_body_util::BodyExt;
use jepsen_like::workload::World;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::cluster::ClientHost;
use tonic::body::Body;
use tonic::metadata::MetadataValue;
use tonic::{Request, Status};
use tower_service::Service;

use crate::run::checks::findings::{DETAILS, Findings, seconds};
use crate::run::cluster::members::Members;
use crate::workload::{Machine, StopSign};

const PATIENCE: Duration = Duration::from_secs(1);
/// The number of scrapes in a run.
const SCRAPES: u32 = 12;
/// A member waits two election timeouts for its leader, and three more for another one.
const TIMEOUTS_WITHOUT_LEADER: u32 = 8;

/// The value of each series, by its name and labels.
type Metrics = BTreeMap<String, f64>;

#[derive(Clone)]
pub(crate) struct Monitor {
    pub(crate) members: Members,
    pub(crate) client: ClientHost,
    pub(crate) findings: Findings,
}

impl Monitor {
    /// `lasting` is the length of the run. Returns the number of scrapes.
    pub(crate) async fn scrape(self, machine: Machine, lasting: Duration, stop: StopSign) -> u64 {
        let (mut dice, mut scrapes) = (machine.dice("monitor"), 0);
        let mut earlier = BTreeMap::new();
        while !stop.is_raised() {
            machine.sleep(dice.around(lasting / SCRAPES)).await;
            let member = self.members.endpoints.pick(&mut dice);
            let state = || {
                Some((
                    self.members.status(member).starts,
                    gauges(&self.members.cluster.look(member, 0)?),
                ))
            };
            let before = state();
            let Some((true, text)) = self.get(member, "/metrics").await else { continue };
            let Some(((start, first), (end, last))) = before.zip(state()) else { continue };
            let metrics = parse(&text);
            // A member that has restarted, or whose state has changed, may show any value.
            let mut problem =
                (start == end && first == last).then(|| wrong_gauge(&first, &metrics)).flatten();
            if start == end
                && let Some(old) = earlier.insert((member, start), metrics.clone())
            {
                problem = problem.or_else(|| falling_counter(&old, &metrics, &text));
            }
            problem
                .into_iter()
                .for_each(|it| self.findings.add("monitor", format!("{it} on member {member}")));
            scrapes += 1;
        }
        scrapes
    }

    /// A member that hears no quorum must end the streams that require a leader, and fail its health checks.
    pub(crate) async fn check_minority(self, cut_off: BTreeSet<usize>, election: Duration) {
        let limit = (election + self.client.slack()) * TIMEOUTS_WITHOUT_LEADER;
        let host = self.client.host().clone();
        let checking = async move {
            let checks =
                cut_off.into_iter().map(|member| self.check_outsider(member, limit).boxed());
            join_all(checks).await;
        };
        host.spawn(checking).await.expect("the machine runs");
    }

    async fn check_outsider(&self, member: usize, limit: Duration) -> Option<()> {
        let (begin, starts) = (self.members.world.true_time(), self.members.status(member).starts);
        let client = self.client.api(member, PATIENCE).await.ok()?;
        let problem = match SimRuntime::timeout(limit, watch_ends(&client).boxed()).await {
            Err(_) => format!("keeps a stream that requires a leader for {}", seconds(limit)),
            Ok(Err(status)) if Error::from_status(&status) == Some(Error::NoLeader) => {
                let checks = ["/health", "/readyz"].map(|path| self.get(member, path).boxed());
                join_all(checks).await.iter().flatten().find(|(is_healthy, _)| *is_healthy)?;
                "passes a health check".to_owned()
            }
            // The member has stopped, is fenced, or is a learner.
            Ok(_) => return None,
        };
        if self.members.is_up(member) && self.members.status(member).starts == starts {
            let message = format!("a member without a quorum {problem}{DETAILS}member {member}");
            self.findings.add_since(begin, "liveness: minority", message);
        }
        None
    }

    /// Returns whether the response is a success, and its body.
    async fn get(&self, member: usize, path: &str) -> Option<(bool, String)> {
        let asking = async {
            let mut channel = self.client.connect(member, PATIENCE).await.ok()?;
            let request = http::Request::get(format!("http://member{path}")).body(Body::empty());
            let response = channel.call(request.ok()?).await.ok()?;
            let is_success = response.status().is_success();
            let body = response.collect().await.ok()?.to_bytes();
            Some((is_success, String::from_utf8(body.into()).ok()?))
        };
        SimRuntime::timeout(PATIENCE + self.client.slack(), asking).await.ok()?
    }
}

/// Opens a watch stream that requires a leader, and waits for its end.
pub(crate) async fn watch_ends(client: &Client<Channel>) -> Result<(), Status> {
    let mut request = Request::new(stream::pending::<WatchRequest>());
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    client.watch().watch(request).await?.into_inner().message().await.map(drop)
}

fn parse(text: &str) -> Metrics {
    let series = |line: &str| {
        let (name, value) = line.rsplit_once(' ')?;
        Some((name.to_owned(), value.parse().ok()?))
    };
    text.lines().filter_map(series).collect()
}

/// The true values of the gauges that change only with the log.
fn gauges(view: &View) -> [(&'static str, u64); 2] {
    [
        ("etcd_debugging_mvcc_current_revision", view.revision.unsigned_abs()),
        ("etcd_debugging_mvcc_keys_total", view.live_keys as u64),
    ]
}

fn wrong_gauge(gauges: &[(&str, u64)], metrics: &Metrics) -> Option<String> {
    let value = |name: &str| metrics.get(name).map(|value| *value as u64);
    let (name, truth) = gauges.iter().find(|(name, truth)| value(name) != Some(*truth))?;
    Some(format!("{name} is wrong{DETAILS}{:?} instead of {truth}", value(name)))
}

fn falling_counter(old: &Metrics, new: &Metrics, text: &str) -> Option<String> {
    let is_counter = |series: &str| {
        let name = series.split('{').next().unwrap_or_default();
        text.contains(&format!("# TYPE {name} counter"))
    };
    let falls =
        |(series, value): &(&String, &f64)| new.get(*series) < Some(value) && is_counter(series);
    let (series, value) = old.iter().find(falls)?;
    Some(format!("the counter {series} falls{DETAILS}from {value} to {:?}", new.get(series)))
}
