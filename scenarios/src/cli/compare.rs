//! Implements the commands that compare runs. A seed must always produce the same events.

use std::ops::Range;

use reports::Verdict;

use super::arguments::Common;
use super::campaigns::{jobs, named};
use super::screen::say;
use super::values::RunName;
use super::{CommandError, guarded};
use crate::campaign::{Batch, Planner, find, for_each};
use crate::run::{Options, Ran, simulate};
use sim::trace::Digest;

pub(super) fn hash(RunName { scenario, seed }: &RunName) -> Result<Verdict, CommandError> {
    let planner = find(scenario)?;
    let ran = quietly(&planner, *seed, false)?;
    say(&format!("{} seed {seed}: {}", planner.name(), ran.digest));
    Ok(Verdict::Pass)
}

/// Runs every seed several times and prints the first event that differs.
pub(super) fn determinism(
    common: &Common,
    seeds: Range<u64>,
    times: u32,
    names: &[String],
) -> Result<Verdict, CommandError> {
    let batches = if names.is_empty() {
        vec![Batch::all(Planner::Swarm, seeds)]
    } else {
        named(names, &seeds)?
    };
    let runs: Vec<(&Planner, u64)> = batches
        .iter()
        .flat_map(|batch| batch.seeds.clone().map(|seed| (&batch.subject, seed)))
        .collect();
    let mut differing = 0;
    for ((planner, seed), digests) in runs.iter().zip(digests(common, &runs, times)) {
        let digests: Vec<Digest> = digests.into_iter().collect::<Result<_, _>>()?;
        let first = digests[0];
        match digests.iter().find(|digest| **digest != first) {
            Some(other) => {
                differing += 1;
                let place = place(planner, *seed, times)?;
                say(&format!("{} seed {seed}: {first} and {other}: {place}", planner.name()));
            }
            None if times > 2 => {
                say(&format!("{} seed {seed}: {times} times {first}", planner.name()));
            }
            None => {}
        }
    }
    let each = if times == 2 { "twice".to_owned() } else { format!("{times} times") };
    say(&format!("determinism: {} runs, each {each}, {differing} differ", runs.len()));
    Ok(if differing == 0 { Verdict::Pass } else { Verdict::Violation })
}

/// Executes each run `times` times and returns the event hashes. Each repetition is a separate pool task, so different
/// runs precede the repetitions on their threads. This reveals state that leaks from one run to the next.
fn digests(
    common: &Common,
    runs: &[(&Planner, u64)],
    times: u32,
) -> Vec<Vec<Result<Digest, CommandError>>> {
    let tasks = (0..runs.len()).flat_map(|run| (0..times).map(move |_| run));
    let mut all: Vec<Vec<_>> = runs.iter().map(|_| Vec::new()).collect();
    for_each(
        jobs(common),
        tasks,
        |run| (run, quietly(runs[run].0, runs[run].1, false).map(|ran| ran.digest)),
        |_, (run, digest)| all[run].push(digest),
    );
    all
}

/// The number of events shown before and after the first difference.
const AROUND: usize = 6;

/// Prints the first difference between two runs. A difference counts as a violation, so the exit code is 1, as with the
/// Unix command `diff`.
pub(super) fn diff(left: &RunName, right: &RunName) -> Result<Verdict, CommandError> {
    let record = |run: &RunName| quietly(&find(&run.scenario)?, run.seed, true);
    let (one, other) = (record(left)?.recording, record(right)?.recording);
    let Some(difference) = one.first_difference(&other) else {
        say(&format!("the runs are the same, {} events", one.events.len()));
        return Ok(Verdict::Pass);
    };
    let place = usize::try_from(difference.number).expect("events are in memory");
    let from = place.saturating_sub(AROUND);
    say(&format!("the first {place} events are the same"));
    one.events[from..place].iter().for_each(|event| say(&format!("    {event}")));
    for (sign, run, recording) in [('<', left, &one), ('>', right, &other)] {
        say(&format!("{sign} {}:{}", run.scenario, run.seed));
        let rest = recording.events.get(place..).unwrap_or_default();
        rest.iter().take(AROUND).for_each(|event| say(&format!("{sign}   {event}")));
        if rest.is_empty() {
            say(&format!("{sign}   (ended)"));
        }
    }
    Ok(Verdict::Violation)
}

/// Repeats a run whose hashes differed, and describes the first event that differs. Only these repetitions keep their
/// events, because a run may have millions of them.
fn place(planner: &Planner, seed: u64, times: u32) -> Result<String, CommandError> {
    let first = quietly(planner, seed, true)?.recording;
    for _ in 1..times {
        let other = quietly(planner, seed, true)?.recording;
        if let Some(difference) = first.first_difference(&other) {
            return Ok(difference.to_string());
        }
    }
    Ok(format!("and {times} further runs that were recorded did not differ"))
}

fn quietly(planner: &Planner, seed: u64, is_recorded: bool) -> Result<Ran, CommandError> {
    let plan = planner.plan(seed);
    guarded(|slot| {
        let options = Options { is_recorded, panics: Some(slot.clone()), ..Options::default() };
        simulate(&plan, seed, &options)
    })
}
