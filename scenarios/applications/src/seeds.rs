//! Runs the seeds of a test and decides its result.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Instant;
use std::{env, thread};

use scenarios::campaign;
use scenarios::panics::Slot;
use scenarios::run::Options;

use crate::checks::Rule;
use crate::failure::{Failure, FailureKind};
use crate::run::{self, Record};
use crate::simulation::Simulation;
use crate::{page, random_faults, script};

/// To check determinism, one seed out of this many is run twice, beginning with the first seed.
const REPEAT_EVERY: u64 = 20;

const NONDETERMINISTIC: &str = "two runs of this seed gave different events. Build with `--cfg \
    tokio_unstable`, which seeds `select!`, and keep no state in statics, files or captured variables";

pub(crate) fn run_all<S: Default + Debug + Send + 'static>(
    simulation: &Arc<Simulation<S>>,
) -> Result<(), Failure> {
    let settings = &simulation.settings;
    let chosen = env::var_os("DETCD_SEEDS").map(|text| parse(&text.to_string_lossy()));
    let chosen = chosen.transpose()?;
    let is_replay = chosen.as_ref().is_some_and(|seeds| seeds.clone().nth(1).is_none());
    let seeds = chosen.unwrap_or_else(|| settings.seeds.clone());
    if seeds.is_empty() {
        return Err(Failure::invalid(format!("the range of seeds {seeds:?} is empty")));
    }

    let has_failed = AtomicBool::new(false);
    let (mut reached, mut failed) = (BTreeSet::new(), BTreeMap::new());
    let work = |seed: u64| {
        let start = Instant::now();
        let is_repeated = (seed - seeds.start).is_multiple_of(REPEAT_EVERY);
        let result = run_one(simulation, seed).and_then(|record| {
            if is_repeated && record.problem.is_none() && !repeats(simulation, seed, &record) {
                let message = NONDETERMINISTIC.to_owned();
                return Err(Failure::new(FailureKind::Nondeterministic, Some(seed), message));
            }
            Ok(record)
        });
        let passed = result.as_ref().is_ok_and(|record| record.problem.is_none());
        has_failed.fetch_or(!passed, Ordering::Relaxed);
        (seed, result, start.elapsed())
    };
    let jobs = thread::available_parallelism().map_or(1, usize::from);
    let tasks = seeds.clone().take_while(|_| !has_failed.load(Ordering::Relaxed));
    campaign::for_each(jobs, tasks, work, |_, (seed, result, took)| match result {
        Ok(record) if record.problem.is_none() => reached.extend(record.reached),
        result => _ = failed.insert(seed, (result, took)),
    });

    if let Some((seed, (result, took))) = failed.pop_first() {
        let record = result?;
        let is_repeatable = is_replay || repeats(simulation, seed, &record);
        let mut failure = page::report(settings, seed, record, took);
        failure.details.extend((!is_repeatable).then(|| format!("warning: {NONDETERMINISTIC}")));
        return Err(failure);
    }
    page::remove(settings);
    let mut checks = simulation.checks.iter().enumerate();
    match checks.find(|(index, it)| it.rule == Rule::Sometimes && !reached.contains(index)) {
        Some((_, check)) if !is_replay => {
            let message = format!("{:?} held in none of the seeds {seeds:?}", check.name);
            Err(Failure::new(FailureKind::Sometimes, None, message))
        }
        _ => Ok(()),
    }
}

fn repeats<S: Default + Debug + Send + 'static>(
    simulation: &Arc<Simulation<S>>,
    seed: u64,
    first: &Record,
) -> bool {
    run_one(simulation, seed).is_ok_and(|second| second.cluster.digest == first.cluster.digest)
}

/// Runs one seed on a new thread. If the run exceeds the real time limit, its thread is left running, because threads
/// cannot be killed.
fn run_one<S: Default + Debug + Send + 'static>(
    simulation: &Arc<Simulation<S>>,
    seed: u64,
) -> Result<Record, Failure> {
    let settings = &simulation.settings;
    let text = settings.script.clone().unwrap_or_else(|| random_faults::draw(seed, settings));
    let script = script::parse(&text, settings, seed)
        .map_err(|error| Failure::invalid(format!("script, {error}")))?;
    let (limit, panics) = (settings.real_time_limit, Slot::default());
    let (sender, receiver) = mpsc::sync_channel(1);
    let (simulation, slot) = (Arc::clone(simulation), panics.clone());
    thread::spawn(move || {
        slot.enter();
        let options = Options { panics: Some(slot), ..Options::default() };
        _ = sender.send(run::simulate(simulation, script, seed, options));
    });
    receiver.recv_timeout(limit).map_err(|error| {
        let (kind, message) = match error {
            RecvTimeoutError::Timeout => (
                FailureKind::RealTimeLimit,
                format!(
                    "the run took more than {limit:?}. Look for a program that blocks or loops \
                     without sleeping, or raise `real_time_limit`"
                ),
            ),
            RecvTimeoutError::Disconnected => {
                (FailureKind::Harness, panics.first().unwrap_or_else(|| "a panic".to_owned()))
            }
        };
        Failure { script: text, ..Failure::new(kind, Some(seed), message) }
    })
}

fn parse(text: &str) -> Result<Range<u64>, Failure> {
    client_faults::random::seeds(text).ok_or_else(|| {
        Failure::invalid(format!("DETCD_SEEDS is {text:?}: write a seed (7) or a range (0..200)"))
    })
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn the_variable_holds_a_seed_or_a_range() {
        assert_eq!(parse("7").unwrap(), 7..8);
        assert_eq!(parse("3..200").unwrap(), 3..200);
        for wrong in ["", "-1", "3..", "1..=2", "18446744073709551615"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
