//! Runs a campaign: many simulation runs, executed in parallel, with one overall verdict.
//!
//! The `cli` module handles the command line and the terminal.

mod base_seed;
mod coverage;
mod determinism;
mod diagnostics;
mod diagnostics_quota;
mod fault_assumptions;
mod minimum_counts;
mod ordered_results;
mod pool;
mod scenario_lookup;
mod single_run;
mod tasks;
mod watchdog;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use reports::{Campaign, MinimumCount, Run, Scenario, Shard, Verdict};

pub use self::base_seed::base_seed;
pub(crate) use self::diagnostics::turning_point::sections as turning_point_sections;
pub use self::diagnostics_quota::DiagnosticsQuota;
use self::ordered_results::OrderedResults;
#[expect(deprecated, reason = "a released name")]
pub use self::pool::each;
pub use self::pool::for_each;
pub use self::scenario_lookup::{Planner, UnknownScenario, find, scripted};
pub use self::single_run::{Details, invocation, probe, record, run_and_locate, run_one};
pub(crate) use self::single_run::{probe_branch, probe_history};
use self::tasks::LongestRun;
pub use self::tasks::{Batch, Until};
pub use self::watchdog::Patience;
pub(crate) use self::watchdog::Watchdog;

#[deprecated(note = "use `DiagnosticsQuota`")]
pub type StoryQuota = DiagnosticsQuota;
#[deprecated(note = "use `Planner`")]
pub type Subject = Planner;

/// The maximum number of inconclusive runs per thousand.
const INCONCLUSIVE_PER_THOUSAND_MAX: usize = 10;

/// The seeds that a sample tries for a script. By chance, a step may find the cluster in no state for it.
const SCRIPT_ATTEMPTS: u64 = 3;

/// Approximate limit on saved histories of failed runs, per scenario. A history can take tens of megabytes, and
/// replaying its seed recreates it.
const HISTORIES_MAX: u64 = 20;

#[derive(Debug, Clone)]
pub struct Settings {
    /// The title of the report.
    pub title: String,
    /// The command that repeats the campaign.
    pub command: String,
    pub batches: Vec<Batch>,
    pub shard: Shard,
    /// The number of parallel runs.
    pub jobs: usize,
    /// Whether the campaign ends at the first violation.
    pub stops_at_first: bool,
    /// Whether one run in twenty is repeated to check determinism.
    pub reruns: bool,
    /// The flag that stops the campaign. Once it is set, no further run starts.
    pub stop: Arc<AtomicBool>,
    /// The time limit and the handler for stuck runs. `None` disables the watchdog.
    pub patience: Option<Patience>,
    pub details: Details,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    pub done: u64,
    /// The total number of runs. `None` if the number depends on a time limit.
    pub all: Option<u64>,
    /// The remaining real time. `None` if the campaign has no time limit.
    pub time_left: Option<Duration>,
    /// The number of runs that did not pass.
    pub failed: u64,
    /// The simulated microseconds of all finished runs.
    pub simulated_us: u64,
}

pub trait Listener {
    fn run_done(&mut self, scenario: &str, run: &Run, progress: Progress);
    /// Called when all seeds of this scenario and of all earlier scenarios are done.
    fn scenario_done(&mut self, scenario: &Scenario);
}

/// Runs all batches, and returns the results in the order of batches and seeds.
///
/// The minimum counts apply to the whole campaign, so a single shard is not checked against them. [`judge_merged`]
/// checks them when the results of all shards are available.
pub fn run(settings: &Settings, listener: &mut impl Listener) -> Campaign {
    let start = Instant::now();
    let enough = AtomicBool::new(false);
    let failed: Vec<AtomicU64> = settings.batches.iter().map(|_| AtomicU64::new(0)).collect();
    let no_histories = Details { is_folder_full: true, ..settings.details.clone() };
    let mut gathered = OrderedResults::new(settings);
    let watchdog = settings.patience.map(Watchdog::new);
    let longest = LongestRun::default();
    for_each(
        settings.jobs,
        tasks::tasks(&settings.batches, settings.shard, &longest).enumerate().take_while(|_| {
            !enough.load(Ordering::Relaxed) && !settings.stop.load(Ordering::Relaxed)
        }),
        |(number, task)| {
            let begin = Instant::now();
            let batch = &settings.batches[task.batch];
            let planner = &batch.subject;
            let failed = &failed[task.batch];
            let is_kept = failed.load(Ordering::Relaxed) < HISTORIES_MAX;
            let details = if is_kept { &settings.details } else { &no_histories };
            let attempts = if batch.samples_a_script() { SCRIPT_ATTEMPTS } else { 1 };
            let leash = |seed| {
                watchdog.as_ref().map(|it| it.begin(format!("{} --seed {seed}", planner.name())))
            };
            let mut run = until_conclusive(task.seed, attempts, &|seed| {
                let _leash = leash(seed);
                run_one(planner, seed, details)
            });
            if settings.reruns && (number + 1).is_multiple_of(determinism::EVERY) {
                let _leash = leash(run.seed);
                determinism::confirm(planner, &mut run);
            }
            failed.fetch_add(u64::from(run.verdict != Verdict::Pass), Ordering::Relaxed);
            if settings.stops_at_first && run.verdict == Verdict::Violation {
                enough.store(true, Ordering::Relaxed);
            }
            longest.add(begin.elapsed());
            (task, run)
        },
        |number, (task, run)| gathered.add(number, task, run, listener),
    );
    let mut campaign = Campaign {
        title: settings.title.clone(),
        command: settings.command.clone(),
        commit: None,
        program: None,
        verdict: Verdict::Pass,
        wall_us: u64::try_from(start.elapsed().as_micros()).unwrap_or(u64::MAX),
        jobs: settings.jobs,
        floors: Vec::new(),
        coverage: Vec::new(),
        scenarios: gathered.finish(listener),
    };
    campaign.floors.extend(determinism::minimum(&campaign));
    campaign.floors.extend(stopped(settings, &campaign));
    if enough.into_inner() {
        campaign.verdict = failure(&campaign).unwrap_or(Verdict::Pass);
    } else if settings.shard != Shard::WHOLE {
        let unfinished = campaign.runs().next().is_none()
            || campaign.floors.iter().any(|minimum| !minimum.holds());
        let rest = if unfinished { Verdict::Inconclusive } else { Verdict::Pass };
        campaign.verdict = failure(&campaign).unwrap_or(rest);
    } else {
        let planners: Vec<&Planner> = settings.batches.iter().map(|batch| &batch.subject).collect();
        let is_sample = settings.batches.iter().any(Batch::may_omit_a_script);
        judge(&mut campaign, &planners, is_sample);
    }
    campaign
}

/// Tries the following seeds while the run is inconclusive.
fn until_conclusive(seed: u64, attempts: u64, run_seed: &dyn Fn(u64) -> Run) -> Run {
    let run = run_seed(seed);
    if run.verdict != Verdict::Inconclusive || attempts <= 1 {
        return run;
    }
    let mut next = until_conclusive(seed.wrapping_add(1), attempts - 1, run_seed);
    *next
        .reached
        .entry("a script was inconclusive, and got another seed".to_owned())
        .or_default() += 1;
    next
}

/// If the campaign was stopped before its minimum number of runs, returns that unmet requirement.
fn stopped(settings: &Settings, campaign: &Campaign) -> Option<MinimumCount> {
    let name = "runs that were asked for".to_owned();
    let reached = campaign.runs().count() as u64;
    let needed = tasks::least(&settings.batches, settings.shard);
    let is_stopped = settings.stop.load(Ordering::Relaxed);
    Some(MinimumCount { name, reached, needed }).filter(|minimum| is_stopped && !minimum.holds())
}

/// Whether the campaign ran to its end, or reached its minimum number of runs before it was stopped.
pub fn is_whole(settings: &Settings, campaign: &Campaign) -> bool {
    stopped(settings, campaign).is_none()
}

/// Adds the coverage, minimum counts and verdict to a campaign that was merged from shards.
pub fn judge_merged(campaign: &mut Campaign, planners: &[&Planner]) {
    campaign.floors.extend(determinism::minimum(campaign));
    judge(campaign, planners, false);
}

/// Adds the minimum counts, the coverage and the verdict to a complete campaign. With `is_sample`, the
/// campaign may pass without having run every script.
fn judge(campaign: &mut Campaign, planners: &[&Planner], is_sample: bool) {
    campaign.floors.extend(minimum_counts::scripts(planners, campaign).filter(|_| !is_sample));
    campaign.floors.extend(minimum_counts::of(planners, campaign));
    campaign.floors.extend(coverage::minimum(planners, campaign));
    campaign.coverage = coverage::of(planners, campaign);
    campaign.verdict = verdict(campaign);
}

/// The worst verdict of any run, if it is `Violation` or `HarnessError`.
fn failure(campaign: &Campaign) -> Option<Verdict> {
    [Verdict::Violation, Verdict::HarnessError]
        .into_iter()
        .find(|failure| campaign.runs().any(|run| run.verdict == *failure))
}

fn verdict(campaign: &Campaign) -> Verdict {
    if let Some(failure) = failure(campaign) {
        return failure;
    }
    let count = |verdict| campaign.runs().filter(|run| run.verdict == verdict).count();
    let runs = campaign.runs().count();
    let inconclusive = count(Verdict::Inconclusive);
    let too_many = inconclusive * 1_000 > runs * INCONCLUSIVE_PER_THOUSAND_MAX;
    let tests_nothing = |Scenario { runs, .. }: &Scenario| {
        !runs.is_empty() && runs.iter().all(|run| run.verdict == Verdict::Inconclusive)
    };
    if runs == 0
        || too_many
        || campaign.scenarios.iter().any(tests_nothing)
        || !campaign.floors.iter().all(MinimumCount::holds)
    {
        return Verdict::Inconclusive;
    }
    Verdict::Pass
}

#[cfg(test)]
mod tests {
    use reports::MinimumCount;
    use reports::Verdict::{HarnessError, Inconclusive, Pass, Violation};

    use super::*;
    use crate::plan::Counter;

    fn run(verdict: Verdict) -> Run {
        Run { verdict, simulated_us: 1, wall_us: 1, ..Run::default() }
    }

    fn campaign(verdicts: &[(Verdict, usize)]) -> Campaign {
        let runs = verdicts.iter().flat_map(|(verdict, count)| vec![run(*verdict); *count]);
        let scenario = Scenario { name: String::new(), about: String::new(), runs: runs.collect() };
        Campaign { verdict: Pass, scenarios: vec![scenario], ..Campaign::default() }
    }

    fn verdict_of(verdicts: &[(Verdict, usize)]) -> Verdict {
        verdict(&campaign(verdicts))
    }

    #[test]
    fn a_campaign_without_runs_is_inconclusive() {
        assert_eq!(verdict_of(&[]), Inconclusive);
    }

    #[test]
    fn one_inconclusive_run_in_a_hundred_is_tolerated_and_no_more() {
        assert_eq!(verdict_of(&[(Pass, 99), (Inconclusive, 1)]), Pass);
        assert_eq!(verdict_of(&[(Pass, 98), (Inconclusive, 2)]), Inconclusive);
        assert_eq!(verdict_of(&[(Inconclusive, 1)]), Inconclusive);
    }

    #[test]
    fn a_script_without_a_conclusive_run_is_not_tolerated() {
        let mut all = campaign(&[(Pass, 200)]);
        all.scenarios.extend(campaign(&[(Inconclusive, 1)]).scenarios);
        assert_eq!(verdict(&all), Inconclusive);
    }

    #[test]
    fn only_an_inconclusive_seed_is_replaced() {
        for (verdicts, last) in [
            ([Inconclusive, Violation, Pass], 1),
            ([Inconclusive; 3], 2),
            ([Violation, Pass, Pass], 0),
        ] {
            let attempt = |seed: u64| Run { seed, ..run(verdicts[seed as usize]) };
            assert_eq!(until_conclusive(0, 3, &attempt).seed, last);
        }
    }

    #[test]
    fn a_swarm_must_inject_faults_and_do_maintenance() {
        let idle = campaign(&[(Pass, 400)]);
        let floors = minimum_counts::of(&[&Planner::Swarm], &idle);
        for counter in [Counter::Faults, Counter::Upkeep] {
            assert!(
                floors.iter().any(|minimum| minimum.name == counter.title() && !minimum.holds())
            );
        }
    }

    #[test]
    fn a_single_swarm_run_needs_only_one_acknowledged_write() {
        let floors = minimum_counts::of(&[&Planner::Swarm], &campaign(&[(Pass, 1)]));
        let needed = floors
            .iter()
            .filter(|minimum| minimum.needed > 0)
            .map(|minimum| (&*minimum.name, minimum.needed));
        assert_eq!(needed.collect::<Vec<_>>(), [(Counter::Acks.title(), 1)]);
    }

    #[test]
    fn a_violation_outweighs_everything_and_a_failed_run_is_no_pass() {
        assert_eq!(verdict_of(&[(Pass, 999), (HarnessError, 1)]), HarnessError);
        assert_eq!(verdict_of(&[(HarnessError, 5), (Violation, 1)]), Violation);
    }

    #[test]
    fn a_missed_minimum_count_is_inconclusive() {
        for (reached, expected) in [(2, Pass), (1, Inconclusive)] {
            let floors = vec![MinimumCount { name: String::new(), reached, needed: 2 }];
            assert_eq!(verdict(&Campaign { floors, ..campaign(&[(Pass, 9)]) }), expected);
        }
    }
}
