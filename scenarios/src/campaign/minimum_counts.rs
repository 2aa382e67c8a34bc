//! Minimum counts for a campaign, so that a campaign without activity cannot pass.

use reports::{Campaign, MinimumCount};

use super::Planner;
use crate::plan::Counter;

/// Counters that every campaign reports.
const STATED: [Counter; 10] = [
    Counter::Acks,
    Counter::Crashes,
    Counter::Elections,
    Counter::ResumedWatches,
    Counter::Snapshots,
    Counter::Changes,
    Counter::ExpiredLeases,
    Counter::Locks,
    Counter::Faults,
    Counter::Upkeep,
];

/// The minimum total of a counter in this many random (swarm) runs. A single run may contribute 0.
fn of_swarm(counter: Counter, runs: u64) -> u64 {
    // Most plans have one focus, so the first runs may lack a kind of event by chance.
    let (per_hundred, first_runs) = match counter {
        Counter::Elections | Counter::Faults => (100, 1),
        Counter::Acks => (1_200, 50),
        Counter::Crashes => (50, 20),
        Counter::ResumedWatches => (50, 200),
        Counter::Snapshots | Counter::Changes => (5, 200),
        Counter::ExpiredLeases | Counter::Upkeep => (20, 300),
        Counter::Locks => (3, 500),
        Counter::NoSpace | Counter::Stops | Counter::Compactions => (0, 0),
    };
    let one_each = if counter == Counter::Acks { runs } else { 0 };
    one_each + runs.saturating_sub(first_runs) * per_hundred / 100
}

pub(super) fn of(planners: &[&Planner], campaign: &Campaign) -> Vec<MinimumCount> {
    let counts = campaign.counts();
    let counted = STATED.into_iter().map(|counter| MinimumCount {
        name: counter.title().to_owned(),
        reached: counter.of(&counts),
        needed: needed(counter, planners, campaign),
    });
    counted.collect()
}

/// Returns the requirement that every script has run. It detects that a shard's results are missing. `None` if the
/// campaign has fewer than two scripts.
pub(super) fn scripts(planners: &[&Planner], campaign: &Campaign) -> Option<MinimumCount> {
    let all = planners.iter().zip(&campaign.scenarios);
    let scripts = all.filter(|(planner, _)| matches!(planner, Planner::Script(_)));
    let were_run: Vec<bool> = scripts.map(|(_, scenario)| !scenario.runs.is_empty()).collect();
    Some(MinimumCount {
        name: "scripts that were run".to_owned(),
        reached: were_run.iter().filter(|was_run| **was_run).count() as u64,
        needed: were_run.len() as u64,
    })
    .filter(|minimum| minimum.needed > 1)
}

fn needed(counter: Counter, planners: &[&Planner], campaign: &Campaign) -> u64 {
    let of_scenario = |(planner, scenario): (&&Planner, &reports::Scenario)| {
        let runs = scenario.runs.len() as u64;
        match planner {
            Planner::Swarm => of_swarm(counter, runs),
            Planner::Script(plan) => {
                let floors = plan.floors.iter().filter(|minimum| minimum.counter == counter);
                runs * floors.map(|minimum| minimum.at_least).max().unwrap_or(0)
            }
        }
    };
    planners.iter().zip(&campaign.scenarios).map(of_scenario).sum()
}
