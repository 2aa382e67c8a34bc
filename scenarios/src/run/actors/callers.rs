//! Starts the callers of a run, and lets the model judge their answers at its end.

use std::time::Duration;

use detcd_node::observer::Observation;
use jepsen_like::calls::{self, Caller, Calls, Limits, Options};
use jepsen_like::history::Micros;
use jepsen_like::workload::World;
use reports::micros;
use sim::cluster::{CERTIFICATE_USER, Record};

use crate::plan::{Actor, ClusterPlan, Plan, Proxy, RequestNumber};
use crate::run::checks::findings::{DETAILS, Findings};
use crate::run::checks::healthy_cluster::LATENCY_MAX;
use crate::run::cluster::config::{client_limit, has_small_budget, orders_reads, token_ttl};
use crate::run::cluster::members::Members;
use crate::run::model_log::ModelLog;
use crate::workload::{ClientSetup, Machine, Tasks};

/// The callers of a run send about this many groups of calls together, however long the run is.
const GROUPS: u32 = 170;
/// Calls are cheaper without replication.
const GROUPS_OF_ONE_MEMBER: u32 = 400;
/// Plans rarely draw a slower pace. When shrinking goes beyond it, it slows the callers by the same factor.
const USUAL_PACE_MAX: Duration = Duration::from_millis(250);
/// How long a call may walk the index if a chunk has only one row. Each chunk takes 1 ms, and a deletion that returns
/// previous values walks the index twice.
const WALK_TIME_MAX: Duration = Duration::from_millis(200);
/// After the first election, members publish their names and agree on a version.
const WARM_UP: Duration = Duration::from_millis(200);
const WATCHERS_MAX: u64 = 3;
/// In `only-requests`, this client stands for all callers. Its requests are their groups of calls.
const CALLERS: usize = 100;
/// In `only-requests`, each request of this client is a caller that watches.
const WATCHERS: usize = 101;

#[derive(Clone)]
pub(crate) struct Callers {
    caller: Caller<Machine, ModelLog>,
    began: Duration,
}

impl Callers {
    pub(crate) fn start(
        plan: &Plan,
        setup: &ClientSetup<impl Fn(&str) -> Machine>,
        log: &ModelLog,
        tasks: &mut Tasks,
    ) -> Self {
        let cluster = &plan.cluster;
        let machine = (setup.machine)("callers");
        let mut dice = machine.dice("callers");
        // A plan that only has users may expect the cluster to serve all the time.
        let is_free = cluster.has(Actor::Callers);
        let limits = Limits {
            may_disable_auth: is_free && !cluster.certifies_clients() && dice.percent(40),
            may_raise_alarms: is_free && dice.percent(40),
            may_write_in_bulk: is_free
                && cluster.is_fast()
                && !plan.sets_quota()
                && cluster.max_request_bytes == 0
                && dice.percent(40),
            may_take_locks: true,
            may_check_health: cluster.proxy != Some(Proxy::Grpc),
            ttl_min: i64::MIN,
        };
        let caller = Caller {
            machine: machine.clone(),
            log: log.clone(),
            calls: Calls::default(),
            recorder: setup.recorder.clone(),
            members: setup.members.clone(),
            limits,
            certificate: cluster.certifies_clients().then_some(CERTIFICATE_USER),
        };
        let count = if cluster.members == 1 { 2 } else { 1 } + dice.below(3);
        let pace = (plan.duration * count as u32 / groups(cluster)).mul_f64(slowdown(plan));
        let only = cluster.only_requests.clone();
        let is_sent = move |request| only.is_empty() || only.contains(&request);
        for number in 0..count {
            let (name, is_sent) = (format!("caller {number}"), is_sent.clone());
            let is_sent = move |group| is_sent((CALLERS, group * count + number + 1));
            tasks.start(&machine, caller.clone().call(name, pace, tasks.stop.clone(), is_sent));
        }
        for number in (0..dice.below(WATCHERS_MAX + 1)).filter(|it| is_sent((WATCHERS, it + 1))) {
            let (name, pace) = (format!("watching caller {number}"), plan.duration / 80);
            tasks.start(&machine, caller.clone().watch(name, pace, tasks.stop.clone()));
        }
        Self { caller, began: machine.elapsed() }
    }

    /// The requests that the callers of a plan may send, the earliest first.
    pub(crate) fn requests(plan: &Plan) -> impl Iterator<Item = RequestNumber> {
        // The pauses are random, so the callers may send more groups than the pace suggests.
        let last = (f64::from(groups(&plan.cluster)) * 1.2 / slowdown(plan)) as u64 + 8;
        let watchers = (1..=WATCHERS_MAX).map(|number| (WATCHERS, number));
        watchers.chain((1..=last).map(|number| (CALLERS, number))).filter(|_| plan.has_callers())
    }

    /// The pace of a plan whose callers send about this many groups of calls.
    pub(crate) fn pace_for(plan: &Plan, wanted: u32) -> Option<Duration> {
        let usual = groups(&plan.cluster);
        (plan.has_callers() && wanted < usual).then(|| USUAL_PACE_MAX * usual / wanted)
    }

    /// Reads everything back from each member.
    pub(crate) async fn sweep(self) {
        let Caller { machine, .. } = self.caller.clone();
        let mut tasks = Tasks::default();
        tasks.start(&machine, async move { self.caller.sweep_all().await });
        tasks.stop().await;
    }

    /// Returns the number of answers.
    pub(crate) fn check(
        &self,
        plan: &Plan,
        members: &Members,
        log: &ModelLog,
        findings: &Findings,
    ) -> u64 {
        let has_bulk = self.caller.limits.may_write_in_bulk;
        let options = Options {
            healthy: micros(self.began + WARM_UP)..micros(self.end_of_health(plan, members)),
            latency_max: if has_bulk { Micros::MAX } else { micros(LATENCY_MAX) },
            may_lack_memory: has_bulk && has_small_budget(&members.world, &plan.cluster),
            walk_time: micros(walk_time(&plan.cluster)),
            has_quota: plan.sets_quota(),
            request_bytes_max: Some(plan.cluster.max_request_bytes).filter(|bytes| *bytes > 0),
            limit: client_limit(&members.world, &plan.cluster),
            token_ttl: token_ttl(&members.world, &plan.cluster).map(micros),
            state_loads: state_loads(members),
            has_true_clocks: !plan.moves_clocks(),
            needs_quorum: plan.cluster.members > 1 && !plan.resizes_cluster(),
            orders_reads: orders_reads(&members.world, &plan.cluster),
            has_one_member: members.cluster.size() == 1,
        };
        if let Some(problem) = log.timeline(|it| calls::check(it, &self.caller.calls, &options)) {
            let message = format!("{}{DETAILS}{}", problem.summary, problem.details);
            findings.add_at(Duration::from_micros(problem.period.end), "model", message);
        }
        let (responses, errors) = self.caller.calls.count();
        (responses + errors) as u64
    }

    /// The healthy period ends at the first step. It is empty on slow machines, and after an earlier fault or election.
    fn end_of_health(&self, plan: &Plan, members: &Members) -> Duration {
        let (cluster, origin) = (&plan.cluster, members.world.trace().origin().true_time());
        let end = origin + plan.steps.first().map_or(plan.duration, |step| *step.at.start());
        let has_fault = members.log.from(0).first().is_some_and(|fault| fault.from < end);
        let has_election = members.cluster.observed().look_from(0, |records| {
            let mut during = records.iter().filter(|it| (self.began..end).contains(&it.time));
            during.any(|it| matches!(it.observation, Observation::Role { is_candidate: true, .. }))
        });
        if cluster.is_fast() && !has_fault && !has_election { end } else { Duration::ZERO }
    }
}

fn groups(cluster: &ClusterPlan) -> u32 {
    if cluster.members == 1 { GROUPS_OF_ONE_MEMBER } else { GROUPS }
}

fn slowdown(plan: &Plan) -> f64 {
    plan.workload.pace.div_duration_f64(USUAL_PACE_MAX).max(1.0)
}

fn walk_time(cluster: &ClusterPlan) -> Duration {
    cluster.sizes.chunk_rows.map_or(Duration::ZERO, |rows| WALK_TIME_MAX.div_f64(rows as f64))
}

fn state_loads(members: &Members) -> Vec<Micros> {
    use Observation::{Restored, SnapshotInstalled, Started};
    let is_load = |it: &&Record| {
        matches!(it.observation, Started { .. } | Restored { .. } | SnapshotInstalled { .. })
    };
    let times = |all: &[Record]| all.iter().filter(is_load).map(|it| micros(it.time)).collect();
    members.cluster.observed().look_from(0, times)
}
