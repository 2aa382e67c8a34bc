//! Minimum counts (floors) for a campaign, so that a campaign without activity cannot pass.

use reports::{Campaign, Floor};

use super::Subject;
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

const SWARM_RUNS_MIN: u64 = 10;

/// The minimum total of a counter per 100 random (swarm) runs. A single run may contribute 0.
fn per_hundred(counter: Counter) -> u64 {
    match counter {
        Counter::Acks => 5_000,
        Counter::Crashes => 50,
        Counter::Elections => 100,
        Counter::ResumedWatches => 50,
        Counter::Snapshots => 2,
        Counter::Faults => 100,
        Counter::Changes => 5,
        Counter::ExpiredLeases => 20,
        Counter::Locks => 5,
        Counter::Upkeep => 50,
        Counter::NoSpace | Counter::Stops | Counter::Compactions => 0,
    }
}

pub(super) fn of(subjects: &[&Subject], campaign: &Campaign) -> Vec<Floor> {
    let counts = campaign.counts();
    let counted = STATED.into_iter().map(|counter| Floor {
        name: counter.title().to_owned(),
        reached: counter.of(&counts),
        needed: needed(counter, subjects, campaign),
    });
    counted.collect()
}

/// Returns the requirement that every script has run. It detects that a shard's results are missing. `None` if the
/// campaign has fewer than two scripts.
pub(super) fn scripts(subjects: &[&Subject], campaign: &Campaign) -> Option<Floor> {
    let all = subjects.iter().zip(&campaign.scenarios);
    let scripts = all.filter(|(subject, _)| matches!(subject, Subject::Script(_)));
    let were_run: Vec<bool> = scripts.map(|(_, scenario)| !scenario.runs.is_empty()).collect();
    Some(Floor {
        name: "scripts that were run".to_owned(),
        reached: were_run.iter().filter(|was_run| **was_run).count() as u64,
        needed: were_run.len() as u64,
    })
    .filter(|floor| floor.needed > 1)
}

fn needed(counter: Counter, subjects: &[&Subject], campaign: &Campaign) -> u64 {
    let of_scenario = |(subject, scenario): (&&Subject, &reports::Scenario)| {
        let runs = scenario.runs.len() as u64;
        match subject {
            // A small number of runs may lack a kind of event by chance, and a slow cluster acknowledges few writes.
            Subject::Swarm if runs < SWARM_RUNS_MIN => runs * u64::from(counter == Counter::Acks),
            Subject::Swarm => runs * per_hundred(counter) / 100,
            Subject::Script(plan) => {
                let floors = plan.floors.iter().filter(|floor| floor.counter == counter);
                runs * floors.map(|floor| floor.at_least).max().unwrap_or(0)
            }
        }
    };
    subjects.iter().zip(&campaign.scenarios).map(of_scenario).sum()
}
