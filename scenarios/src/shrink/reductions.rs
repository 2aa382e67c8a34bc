//! Functions that make a plan smaller. Each function returns candidate plans, the smallest first. A candidate may be
//! invalid or unchanged.

use std::time::Duration;

use crate::plan::{ClusterPlan, Plan};

/// All reductions. Those that shorten a run the most come first, so that the later reductions are tested on faster
/// runs.
pub(super) const ALL: [fn(&Plan) -> Vec<Plan>; 6] =
    [end_earlier, fewer_steps, fewer_clients, plainer_cluster, fewer_requests, begin_earlier];

const SECOND: Duration = Duration::from_secs(1);

fn changed(plan: &Plan, change: impl FnOnce(&mut Plan)) -> Plan {
    let mut plan = plan.clone();
    change(&mut plan);
    plan
}

fn end_earlier(plan: &Plan) -> Vec<Plan> {
    let shortened = |quarters: u64| {
        changed(plan, |plan| {
            plan.duration = Duration::from_secs(plan.duration.as_secs() * quarters / 4);
            plan.steps.retain(|step| *step.at.end() <= plan.duration);
        })
    };
    (1..4).map(shortened).collect()
}

/// Returns plans with steps removed: first all steps, then each half of them, each quarter, and so on.
fn fewer_steps(plan: &Plan) -> Vec<Plan> {
    let count = plan.steps.len();
    let sizes =
        std::iter::successors(Some(count.max(1)), |size| (*size > 1).then(|| size.div_ceil(2)));
    let omitted = sizes.flat_map(|size| {
        // Removes late steps first. This leaves the earlier events unchanged, so the failure is more likely to remain.
        (0..count).step_by(size).rev().map(move |first| first..count.min(first + size))
    });
    omitted.map(|range| changed(plan, |plan| drop(plan.steps.drain(range)))).collect()
}

fn fewer_clients(plan: &Plan) -> Vec<Plan> {
    let counts: [fn(&mut Plan) -> &mut usize; 6] = [
        |plan| &mut plan.workload.holders,
        |plan| &mut plan.workload.lockers,
        |plan| &mut plan.workload.electors,
        |plan| &mut plan.workload.slow_watchers,
        |plan| &mut plan.workload.watchers,
        |plan| &mut plan.workload.clients,
    ];
    let none = counts.map(|count| changed(plan, |plan| *count(plan) = 0));
    let half = counts.map(|count| changed(plan, |plan| *count(plan) = count(plan).div_ceil(2)));
    [changed(plan, |plan| plan.workload.users = 0)].into_iter().chain(none).chain(half).collect()
}

fn plainer_cluster(plan: &Plan) -> Vec<Plan> {
    let changes: [fn(&mut ClusterPlan); 8] = [
        |cluster| cluster.members = 1,
        |cluster| cluster.members = cluster.members.min(3),
        |cluster| *cluster = ClusterPlan { members: cluster.members, ..ClusterPlan::default() },
        |cluster| cluster.overwrites = 0,
        |cluster| cluster.speeds = Default::default(),
        |cluster| cluster.sizes = Default::default(),
        |cluster| cluster.clock_offsets = Duration::ZERO,
        |cluster| (cluster.tls, cluster.discovery) = (false, false),
    ];
    changes.map(|change| changed(plan, |plan| change(&mut plan.cluster))).into()
}

fn fewer_requests(plan: &Plan) -> Vec<Plan> {
    let paces = [8, 2].map(|times| plan.workload.pace * times).into_iter();
    let slower = paces
        .filter(|pace| *pace <= plan.duration)
        .map(|pace| changed(plan, |plan| plan.workload.pace = pace));
    let fewer_keys = [1, plan.workload.keys.div_ceil(2)]
        .map(|keys| changed(plan, |plan| plan.workload.keys = keys));
    let fewer_kinds = plan.workload.mix.weights().map(|(kind, _)| {
        changed(plan, |plan| {
            plan.workload.mix.set(kind, 0);
        })
    });
    slower.chain(fewer_keys).chain(fewer_kinds).collect()
}

/// Shortens the time before the first step to a second.
fn begin_earlier(plan: &Plan) -> Vec<Plan> {
    let idle =
        plan.steps.first().map_or(Duration::ZERO, |step| step.at.start().saturating_sub(SECOND));
    vec![changed(plan, |plan| {
        plan.duration -= idle;
        for step in &mut plan.steps {
            step.at = *step.at.start() - idle..=*step.at.end() - idle;
        }
    })]
}
