//! Functions that make a plan smaller. Each function returns candidate plans, the smallest first. A candidate may be
//! invalid or unchanged.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Case;
use super::renumber::renumber;
use crate::plan::{Action, Actor, ClusterPlan, Plan, RequestNumber, Workload};
use crate::run::Callers;
use crate::script::parse;

pub(super) type Reduction = fn(&Case) -> Vec<Plan>;

/// Reductions that remove what the failure does not need. Those that save the most real time come first.
pub(super) const COARSE: &[Reduction] =
    &[end_at_finding, barest, lighter_load, fewer_steps, fewer_client_kinds, plainer_cluster];
/// Reductions that leave fewer chances for the failure. They come last, because few seeds reproduce it afterwards.
pub(super) const FINE: &[Reduction] = &[
    exact_times,
    shorter_waits,
    smaller_bursts,
    end_earlier,
    fewer_requests,
    fewer_clients,
    plainer_requests,
];

/// The shortest duration and the shortest wait that a reduction produces.
const TICK: Duration = Duration::from_millis(100);
/// How long a run continues after the time of the finding, because a changed plan may delay the finding.
const FINDING_MARGIN: Duration = Duration::from_millis(500);
/// Among more requests, a search for the necessary ones would not end in time.
const CHOICES_MAX: usize = 1_000;
/// The numbers of clients of each kind. Ordinary clients come last.
const CLIENTS: [fn(&mut Plan) -> &mut usize; 6] = [
    |plan| &mut plan.workload.holders,
    |plan| &mut plan.workload.lockers,
    |plan| &mut plan.workload.electors,
    |plan| &mut plan.workload.slow_watchers,
    |plan| &mut plan.workload.watchers,
    |plan| &mut plan.workload.clients,
];

fn changed(plan: &Plan, change: impl FnOnce(&mut Plan)) -> Plan {
    let mut plan = plan.clone();
    change(&mut plan);
    plan
}

fn round_down(time: Duration, unit: Duration) -> Duration {
    unit * u32::try_from(time.as_micros() / unit.as_micros()).unwrap_or(u32::MAX)
}

fn ended_at(plan: &Plan, end: Duration) -> Plan {
    let end = round_down(end, TICK).min(plan.duration);
    changed(plan, |plan| {
        plan.duration = end;
        plan.steps.retain(|step| *step.at.start() <= end);
        for step in &mut plan.steps {
            step.at = *step.at.start()..=end.min(*step.at.end());
        }
    })
}

fn end_at_finding(Case { plan, failure, .. }: &Case) -> Vec<Plan> {
    vec![ended_at(plan, failure.noticed + FINDING_MARGIN)]
}

fn end_earlier(Case { plan, .. }: &Case) -> Vec<Plan> {
    let last = plan.steps.last().map_or(Duration::ZERO, |step| *step.at.end());
    let rest = plan.duration.saturating_sub(last);
    [TICK, rest / 2, rest * 3 / 4].map(|rest| ended_at(plan, last + rest.max(TICK))).into()
}

/// Slows the clients so that they send about this many requests, if that at least halves their rate.
fn paced(plan: &Plan, requests: u32) -> Option<Plan> {
    let Workload { clients, holders, lockers, electors, .. } = plan.workload;
    let senders = u32::try_from(clients + holders + lockers + electors).ok()?;
    let of_callers = Callers::pace_for(plan, requests);
    let pace = (plan.duration * senders / requests).max(of_callers.unwrap_or_default());
    let pace = round_down(pace, Duration::from_millis(1));
    (pace >= plan.workload.pace * 2).then(|| changed(plan, |plan| plan.workload.pace = pace))
}

/// Removes nearly everything at once. Many failures need little, and a bare plan costs little even if it passes.
fn barest(Case { plan, .. }: &Case) -> Vec<Plan> {
    let mut settings = ClusterPlan::default();
    if plan.cluster.has(Actor::Callers) {
        settings.add(Actor::Callers);
    }
    let mut plans = Vec::new();
    for requests in [40, 250] {
        let light = paced(plan, requests).unwrap_or_else(|| plan.clone());
        for light in [with_settings(&light, settings.clone()), light] {
            let calm = changed(&light, |plan| plan.steps.clear());
            plans.extend([with_members(&calm, 1), with_members(&light, 1), calm, light]);
        }
    }
    plans
}

/// Requests take most of a run's real time. A few hundred cost as much as the rest of the run.
fn lighter_load(Case { plan, .. }: &Case) -> Vec<Plan> {
    [250, 1_000].into_iter().filter_map(|requests| paced(plan, requests)).collect()
}

fn fewer_requests(Case { plan, .. }: &Case) -> Vec<Plan> {
    let half = changed(plan, |plan| plan.workload.pace *= 2);
    let slowest = plan.duration.max(Callers::pace_for(plan, 2).unwrap_or_default());
    let plans = [10, 40].into_iter().filter_map(|requests| paced(plan, requests)).chain([half]);
    plans.filter(|plan| plan.workload.pace <= slowest).collect()
}

/// Omits single requests of the ordinary clients and the callers. The other requests keep their random choices.
pub(super) fn chosen_requests(Case { plan, .. }: &Case) -> Vec<Plan> {
    let mut requests: Vec<RequestNumber> = plan.cluster.only_requests.iter().copied().collect();
    if requests.is_empty() {
        // The pauses are random, so a client may send more requests than the pace suggests.
        let count = (plan.duration * 2).as_micros() / plan.workload.pace.as_micros() + 2;
        let of_round = |count| (1..=plan.workload.clients).map(move |client| (client, count));
        requests.extend((1..).take(count as usize).flat_map(of_round).take(CHOICES_MAX + 1));
        requests.extend(Callers::requests(plan));
    }
    if requests.len() > CHOICES_MAX {
        return Vec::new();
    }
    requests.sort_by_key(|(client, count)| (*count, *client));
    let without = |omitted: &[RequestNumber]| {
        let kept = requests.iter().filter(|request| !omitted.contains(request));
        changed(plan, |plan| plan.cluster.only_requests = kept.copied().collect())
    };
    // An empty list would allow all requests.
    parts(&requests).filter(|part| part.len() < requests.len()).map(without).collect()
}

/// All items, then each half of them, each quarter, and so on. Late items come first: their removal leaves the earlier
/// events unchanged, so the failure is more likely to remain.
fn parts<T>(items: &[T]) -> impl Iterator<Item = &[T]> {
    let sizes = std::iter::successors(Some(items.len().max(1)), |size| {
        (*size > 1).then(|| size.div_ceil(2))
    });
    sizes.flat_map(|size| items.chunks(size).rev())
}

fn fewer_steps(Case { plan, .. }: &Case) -> Vec<Plan> {
    let places: Vec<usize> = (0..plan.steps.len())
        .filter(|place| !matches!(plan.steps[*place].action, Action::Remember(..)))
        .collect();
    parts(&places).map(|omitted| without(plan, omitted)).chain([without(plan, &[])]).collect()
}

/// Removes the steps with these indexes, and each `remember` whose name no remaining step uses.
pub(super) fn without(plan: &Plan, omitted: &[usize]) -> Plan {
    let mut later_words: BTreeSet<String> = BTreeSet::new();
    let mut steps = Vec::new();
    for (place, step) in plan.steps.iter().enumerate().rev() {
        let kept = match &step.action {
            Action::Remember(who, name) => later_words.remove(name).then(|| who.to_string()),
            action => (!omitted.contains(&place)).then(|| action.to_string()),
        };
        if let Some(text) = kept {
            later_words.extend(text.split(' ').map(str::to_owned));
            steps.push(step.clone());
        }
    }
    steps.reverse();
    changed(plan, |plan| plan.steps = steps)
}

fn fewer_client_kinds(Case { plan, .. }: &Case) -> Vec<Plan> {
    let no_users = changed(plan, |plan| plan.workload.users = 0);
    let [special @ .., _] = CLIENTS;
    let ordinary = changed(&no_users, |plan| special.iter().for_each(|count| *count(plan) = 0));
    let each = CLIENTS.map(|count| changed(plan, |plan| *count(plan) = 0));
    [ordinary, no_users].into_iter().chain(each).collect()
}

fn fewer_clients(Case { plan, .. }: &Case) -> Vec<Plan> {
    CLIENTS.map(|count| changed(plan, |plan| *count(plan) = count(plan).div_ceil(2))).into()
}

fn with_members(plan: &Plan, members: usize) -> Plan {
    changed(plan, |plan| {
        plan.cluster.members = members;
        plan.steps.iter_mut().for_each(|step| renumber(&mut step.action, members));
    })
}

/// Replaces the settings, except those that make a run smaller.
fn with_settings(plan: &Plan, settings: ClusterPlan) -> Plan {
    let ClusterPlan { members, quick_end, only_requests, .. } = plan.cluster.clone();
    Plan { cluster: ClusterPlan { members, quick_end, only_requests, ..settings }, ..plan.clone() }
}

fn plainer_cluster(Case { plan, .. }: &Case) -> Vec<Plan> {
    let sizes = [1, 3].into_iter().filter(|members| *members < plan.cluster.members);
    // A script has one setting per line, so a new setting needs no reduction of its own.
    let script = Plan { steps: Vec::new(), ..plan.clone() }.to_string();
    let lines: Vec<&str> = script.lines().collect();
    let without_line = (0..lines.len()).filter_map(|place| {
        let rest = [&lines[..place], &lines[place + 1..]].concat();
        Some(parse(&plan.name, &rest.join("\n")).ok()?.cluster)
    });
    let without_actor = (0..plan.cluster.drills.len()).map(|place| {
        let mut cluster = plan.cluster.clone();
        cluster.drills.remove(place);
        cluster
    });
    let fast = ClusterPlan { speeds: Default::default(), ..plan.cluster.clone() };
    let settings =
        [ClusterPlan::default(), fast].into_iter().chain(without_actor).chain(without_line);
    let smaller = sizes.map(|members| with_members(plan, members));
    smaller.chain(settings.map(|settings| with_settings(plan, settings))).collect()
}

fn plainer_requests(Case { plan, .. }: &Case) -> Vec<Plan> {
    let fewer_keys = [1, plan.workload.keys.div_ceil(2)]
        .map(|keys| changed(plan, |plan| plan.workload.keys = keys));
    let fewer_kinds = plan.workload.mix.weights().map(|(kind, _)| {
        changed(plan, |plan| {
            plan.workload.mix.set(kind, 0);
        })
    });
    fewer_keys.into_iter().chain(fewer_kinds).collect()
}

fn smaller_bursts(Case { plan, .. }: &Case) -> Vec<Plan> {
    let divided = |place: usize, divisor: u8| {
        changed(plan, |plan| match &mut plan.steps[place].action {
            Action::Burst { puts: count, .. }
            | Action::GrantLeases { leases: count, .. }
            | Action::Fill(count) => *count = count.div_ceil(divisor.into()),
            Action::Send { count, .. } => *count = count.div_ceil(divisor.into()),
            _ => {}
        })
    };
    (0..plan.steps.len()).flat_map(|place| [divided(place, 16), divided(place, 2)]).collect()
}

fn exact_times(Case { plan, .. }: &Case) -> Vec<Plan> {
    // An earlier `check serves` could precede its `heal`, and then a correct store would fail.
    if plan.steps.iter().any(|step| matches!(step.action, Action::Serves { .. })) {
        return Vec::new();
    }
    vec![changed(plan, |plan| {
        for step in &mut plan.steps {
            step.at = *step.at.start()..=*step.at.start();
        }
    })]
}

/// Shortens the wait before each step. Later steps keep their distances.
fn shorter_waits(Case { plan, .. }: &Case) -> Vec<Plan> {
    let mut plans = Vec::new();
    let mut previous = Duration::ZERO;
    for (place, step) in plan.steps.iter().enumerate() {
        let wait = step.at.start().saturating_sub(previous);
        previous = *step.at.start();
        for cut in [wait.saturating_sub(TICK), round_down(wait / 2, TICK)] {
            plans.push(changed(plan, |plan| {
                plan.duration = plan.duration.saturating_sub(cut);
                for step in &mut plan.steps[place..] {
                    step.at = *step.at.start() - cut..=*step.at.end() - cut;
                }
            }));
        }
    }
    plans
}
