//! Implements the commands that run until a time limit.

use std::time::{Duration, Instant};

use reports::Verdict;

use super::CommandError;
use super::arguments::{Check, Common};
use super::campaigns::{batches, commit, named, report};
use super::screen::{Screen, say};
use crate::campaign::{self, Batch, Planner, UnknownScenario, Until};
use crate::{library, tour};

/// The length of the seed range of a time-limited campaign: more seeds than it can ever run.
const ENDLESS: u64 = 1 << 40;

/// The duration of `cargo sim` without a command: a minute, minus the time for the report.
const QUICK: Duration = Duration::from_secs(55);

/// Runs the scripts and seeds of the tour, however long they take. Further scripts may start in the first
/// quarter of the minute, and further seeds in the rest.
pub(super) fn quick(common: &Common) -> Result<Verdict, CommandError> {
    let start = Instant::now();
    let until = |time| Until { end: Some(start + time), at_least: 0 };
    let mut scripts = library::all()
        .map_err(|(name, source)| UnknownScenario::Script { name: name.to_owned(), source })?;
    let once = |plan| Batch::all(Planner::Script(plan), 0..1);
    let mut all: Vec<Batch> = tour::take(&mut scripts).into_iter().map(once).collect();
    all.extend(
        scripts.into_iter().map(|plan| Batch { until: Some(until(QUICK / 4)), ..once(plan) }),
    );
    all.push(swarm(0, Until { at_least: tour::SEEDS, ..until(QUICK) }));
    let verdict = report(common, batches(common, "one minute", all), Screen::new())?;
    let sim = campaign::invocation();
    say(&format!(
        "\nThis is a sample of one minute. To run more:\n  \
         {sim} -- scripted --seeds 0..20   every scripted scenario under 20 seeds\n  \
         {sim} -- swarm --seeds 0..2000    random clusters, clients and faults\n  \
         {sim} -- soak --for 1h            the same for an hour\n  \
         {sim} -- help                     all commands"
    ));
    Ok(verdict)
}

/// Runs each script with one seed, using up to three quarters of the time budget. Runs random scenarios for the
/// remaining time.
pub(super) fn check(common: &Common, check: &Check) -> Result<Verdict, CommandError> {
    let (start, budget) = (Instant::now(), check.budget);
    let first = first_seed(check.base_seed.as_deref());
    let mut all = named(&check.scripts, &(first..first + 1))?;
    let mut built_in = campaign::scripted()?;
    // Each commit starts elsewhere in the list, so that a short budget does not always skip the same scripts.
    let offset = first % built_in.len() as u64;
    built_in.rotate_left(offset as usize);
    built_in.retain(|planner| all.iter().all(|own| own.subject.name() != planner.name()));
    let until = Until { end: Some(start + budget * 3 / 4), at_least: check.all_scripts.into() };
    let sample = |subject| Batch { subject, seeds: first..first + 1, until: Some(until) };
    all.extend(built_in.into_iter().map(sample));
    all.push(swarm(first, Until { end: Some(start + budget), at_least: check.least }));
    report(common, batches(common, "check", all), Screen::new())
}

/// Runs random scenarios for `time`, or until the command is stopped if `time` is `None`.
pub(super) fn soak(
    common: &Common,
    time: Option<Duration>,
    base: Option<&str>,
) -> Result<Verdict, CommandError> {
    let end = time.map(|time| Instant::now() + time);
    let batch = swarm(first_seed(base), Until { end, at_least: 0 });
    report(common, batches(common, "soak", vec![batch]), Screen::telling())
}

fn swarm(first: u64, until: Until) -> Batch {
    let until = Some(until);
    Batch { subject: Planner::Swarm, seeds: first..first + ENDLESS, until }
}

pub(super) fn first_seed(base: Option<&str>) -> u64 {
    let name = base.map(str::to_owned).or_else(commit).unwrap_or_default();
    // The user may pass any number, but `first + ENDLESS` must not overflow.
    let first = campaign::base_seed(&name).min(u64::MAX - ENDLESS);
    say(&format!("seeds from {first} on ({})", if name.is_empty() { "no commit" } else { &name }));
    first
}
