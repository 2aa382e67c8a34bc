//! Counts how often a campaign reached each kind of fault, each rare state, and each fault in a disk call.

use std::collections::BTreeSet;

use reports::{Campaign, Coverage, MinimumCount};

use super::Planner;
use crate::plan::{Actor, Mistake};
use crate::run::{RARE_STATES, sites};
use crate::step::StepKind;
use crate::swarm;

/// A campaign with at least this many random (swarm) runs must execute every kind of step.
const RUNS_MIN: usize = 4_000;

/// Counts how often the campaign executed each kind of step and reached each rare state. Faults in disk calls are
/// listed only if the campaign has random (swarm) runs, because a script reaches only the faults that it names.
pub(super) fn of(planners: &[&Planner], campaign: &Campaign) -> Vec<Coverage> {
    let faults = kinds(planners).into_iter().map(|kind| ("fault", kind.name().to_owned()));
    let mistakes = Mistake::ALL.iter().map(|it| it.description());
    let random = mistakes.chain(Actor::ALL.iter().map(|it| it.description()));
    let states = RARE_STATES
        .into_iter()
        .map(str::to_owned)
        .chain(random.filter(|_| planners.iter().any(is_swarm)));
    let states = states.map(|state| ("state", state));
    let sites = if planners.iter().any(is_swarm) { sites() } else { Vec::new() };
    faults
        .chain(states)
        .chain(sites.into_iter().map(|site| ("site", site)))
        .map(|(group, name)| {
            let (mut runs, mut times) = (0, 0);
            for run in campaign.runs() {
                let reached = if group == "fault" { &run.struck } else { &run.reached };
                let here = reached.get(&name).copied().unwrap_or(0);
                runs += u64::from(here > 0);
                times += here;
            }
            Coverage { group: group.to_owned(), name, runs, times }
        })
        .collect()
}

/// Returns the requirement that the random (swarm) runs together execute every kind of step. With fewer than `RUNS_MIN`
/// such runs, the required number is 0. `None` if the campaign does not include the swarm.
pub(super) fn minimum(planners: &[&Planner], campaign: &Campaign) -> Option<MinimumCount> {
    if !planners.iter().any(is_swarm) {
        return None;
    }
    let batches = planners.iter().zip(&campaign.scenarios).filter(|(planner, _)| is_swarm(planner));
    let runs: Vec<_> = batches.flat_map(|(_, scenario)| &scenario.runs).collect();
    let kinds = swarm::kinds();
    let is_struck = |kind: &&StepKind| runs.iter().any(|run| run.struck.contains_key(kind.name()));
    let reached = kinds.iter().filter(is_struck).count();
    let needed = if runs.len() < RUNS_MIN { 0 } else { kinds.len() };
    Some(MinimumCount {
        name: "kinds of steps that random runs carried out".to_owned(),
        reached: reached as u64,
        needed: needed as u64,
    })
}

fn is_swarm(planner: &&Planner) -> bool {
    matches!(planner, Planner::Swarm)
}

fn kinds(planners: &[&Planner]) -> BTreeSet<StepKind> {
    let mut kinds = BTreeSet::new();
    for planner in planners {
        match planner {
            Planner::Swarm => kinds.extend(swarm::kinds()),
            Planner::Script(plan) => {
                let classes = plan.steps.iter().filter(|step| step.action.is_class());
                kinds.extend(classes.map(|step| step.action.kind()));
            }
        }
    }
    kinds
}
