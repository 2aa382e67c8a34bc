//! Implements the commands that run seeds and write reports.

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::process;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use reports::{Campaign, Origin, ResultsWriter, Run, Scenario, Shard, Verdict, Written};

use super::CommandError;
use super::arguments::Common;
use super::fingerprint::fingerprint;
use super::screen::{Screen, Times, complain, failures, say, summary};
use super::signals;
use super::values::{RunName, name_and_seeds};
use crate::campaign::{
    self, Batch, Details, DiagnosticsQuota, Listener, Patience, Planner, Progress, Settings, find,
};

/// The default seeds for scripted scenarios.
const SEEDS: Range<u64> = 0..20;
/// A run that takes more CPU time than this counts as stuck. The slowest run of an unoptimised build takes about
/// a hundredth of this time.
const RUN_LIMIT: Duration = Duration::from_secs(900);
pub(super) const PATIENCE: Patience = Patience { limit: RUN_LIMIT, lost };

pub(super) fn scripted(
    common: &Common,
    seeds: Option<Range<u64>>,
    stops_at_first: bool,
    names: &[String],
) -> Result<Verdict, CommandError> {
    let seeds = seeds.unwrap_or(SEEDS);
    let all = if names.is_empty() {
        campaign::scripted()?.into_iter().map(|it| Batch::all(it, seeds.clone())).collect()
    } else {
        named(names, &seeds)?
    };
    let mut settings = batches(common, "scripted scenarios", all);
    settings.stops_at_first = stops_at_first;
    report(common, settings, Screen::new())
}

/// A batch for each name, with `seeds` or with the seed in the name.
pub(super) fn named(names: &[String], seeds: &Range<u64>) -> Result<Vec<Batch>, CommandError> {
    let batch = |text: &String| {
        let (name, seeds) = name_and_seeds(text, seeds);
        Ok(Batch::all(find(&name)?, seeds))
    };
    names.iter().map(batch).collect()
}

pub(super) fn swarm(
    common: &Common,
    seeds: Range<u64>,
    stops_at_first: bool,
) -> Result<Verdict, CommandError> {
    let mut settings = batches(common, "swarm", vec![Batch::all(Planner::Swarm, seeds)]);
    settings.stops_at_first = stops_at_first;
    report(common, settings, Screen::new())
}

/// The subfolder for the pages of `run`, so that replaying a failure does not overwrite the campaign's report.
pub(super) const RUNS: &str = "runs";

/// Runs one seed and writes its page, even if the run passes.
pub(super) fn single(common: &Common, run: &RunName, verbose: u8) -> Result<Verdict, CommandError> {
    let mut campaign = run_single(common, run, verbose)?;
    conclude(&common.report_dir.join(RUNS), &mut campaign, Times::Campaign)
}

pub(super) fn run_single(
    common: &Common,
    run: &RunName,
    verbose: u8,
) -> Result<Campaign, CommandError> {
    let (planner, seed) = (find(&run.scenario)?, run.seed);
    let title = format!("{} seed {seed}", planner.name());
    let mut settings = batches(common, &title, vec![Batch::all(planner, seed..seed + 1)]);
    settings.details.log = filter(verbose).map(str::to_owned);
    settings.details.keeps_passes = true;
    settings.details.histories = Some(common.report_dir.join(RUNS));
    let mut campaign = campaign::run(&settings, &mut Screen::new());
    campaign.commit = commit();
    campaign.program = fingerprint();
    Ok(campaign)
}

/// Writes a script into the report folder, and returns its path.
pub(super) fn save_script(common: &Common, name: &str, text: &str) -> Result<String, CommandError> {
    let path = common.report_dir.join(name);
    let written = fs::create_dir_all(&common.report_dir).and_then(|()| fs::write(&path, text));
    let what = format!("cannot write {}", path.display());
    written.map_err(|source| CommandError::File { what, source })?;
    Ok(path.display().to_string())
}

fn filter(verbose: u8) -> Option<&'static str> {
    match verbose {
        0 => None,
        1 => Some("off,scenario=info,detcd=info"),
        2 => Some("info,scenario=debug,detcd=debug"),
        _ => Some("debug"),
    }
}

pub(super) fn jobs(common: &Common) -> usize {
    match common.jobs {
        Some(jobs) => usize::from(jobs),
        None => thread::available_parallelism().map_or(1, usize::from),
    }
}

pub(super) fn batches(common: &Common, title: &str, batches: Vec<Batch>) -> Settings {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let dashes = if words.is_empty() { "" } else { " -- " };
    Settings {
        title: title.to_owned(),
        command: format!("{}{dashes}{}", campaign::invocation(), words.join(" ")),
        batches,
        shard: common.shard,
        jobs: jobs(common),
        stops_at_first: false,
        reruns: !common.no_rerun,
        patience: Some(PATIENCE),
        stop: Arc::default(),
        details: Details { histories: Some(common.report_dir.clone()), ..Details::default() },
    }
}

/// Runs a campaign, prints its results and writes the report.
pub(super) fn report(
    common: &Common,
    mut settings: Settings,
    screen: Screen,
) -> Result<Verdict, CommandError> {
    settings.stop = signals::flag().map_err(CommandError::signals)?;
    let path = common.report_dir.join(match common.shard {
        Shard::WHOLE => "results.jsonl".to_owned(),
        Shard { index, of } => format!("results-{index}-of-{of}.jsonl"),
    });
    let unwritten =
        |source| CommandError::File { what: format!("cannot write {}", path.display()), source };
    let origin = origin(&settings);
    let results = ResultsWriter::create(&path, &origin).map_err(unwritten)?;
    if let Some(aside) = results.set_aside() {
        tell_of(aside);
    }
    let mut watching = SavingListener { screen, results, trouble: None };
    let mut campaign = campaign::run(&settings, &mut watching);
    let SavingListener { screen, mut results, trouble } = watching;
    drop(screen);
    trouble.map_or(Ok(()), Err).map_err(unwritten)?;
    // Writes the end record only if the campaign is complete. The next campaign renames a results file without that
    // record, instead of overwriting it.
    if campaign::is_whole(&settings, &campaign) {
        results.end(campaign.wall_us).map_err(unwritten)?;
    }
    (campaign.commit, campaign.program) = (origin.commit, origin.program);
    conclude(&common.report_dir, &mut campaign, Times::Campaign)
}

fn origin(settings: &Settings) -> Origin {
    let mut origin = Origin::new(&settings.title, &settings.command, settings.shard, settings.jobs);
    origin.commit = commit();
    origin.program = fingerprint();
    for batch in &settings.batches {
        origin.scenarios.push((batch.subject.name().to_owned(), batch.subject.about().to_owned()));
    }
    origin
}

fn tell_of(aside: &Path) {
    let folder = aside.parent().unwrap_or(Path::new("")).join("unfinished");
    complain(&format!(
        "an earlier campaign did not finish; its results are kept, and this command writes its report: \
         {} -- merge {} --report-dir {}",
        campaign::invocation(),
        aside.display(),
        folder.display()
    ));
}

/// Prints the results of a campaign and writes its pages.
pub(super) fn conclude(
    folder: &Path,
    campaign: &mut Campaign,
    times: Times,
) -> Result<Verdict, CommandError> {
    keep_few_diagnostics(campaign);
    failures(campaign);
    summary(campaign, times);
    let written = write_report(folder, campaign)?;
    say(&format!("{}: report in {}", campaign.verdict, written.index.display()));
    Ok(campaign.verdict)
}

pub(super) fn write_report(folder: &Path, campaign: &Campaign) -> Result<Written, CommandError> {
    let what = format!("cannot write the report to {}", folder.display());
    reports::write(folder, campaign).map_err(|source| CommandError::File { what, source })
}

/// A listener that saves each result at once and forwards all events to the screen.
struct SavingListener {
    screen: Screen,
    results: ResultsWriter,
    /// Why the results could not be written. `None` if no write failed.
    trouble: Option<std::io::Error>,
}

impl Listener for SavingListener {
    fn run_done(&mut self, scenario: &str, run: &Run, progress: Progress) {
        if self.trouble.is_none() {
            self.trouble = self.results.run(scenario, run).err();
        }
        self.screen.run_done(scenario, run, progress);
    }

    fn scenario_done(&mut self, scenario: &Scenario) {
        self.screen.scenario_done(scenario);
    }
}

fn keep_few_diagnostics(campaign: &mut Campaign) {
    let mut quota = DiagnosticsQuota::default();
    for (number, scenario) in campaign.scenarios.iter_mut().enumerate() {
        for run in scenario.runs.iter_mut().filter(|run| run.story.is_some()) {
            if !quota.admits(number) {
                run.story = None;
            }
        }
    }
}

/// The commit of the working directory. `None` if it is unknown, for example outside a git repository.
pub(super) fn commit() -> Option<String> {
    let output = process::Command::new("git").args(["rev-parse", "--short=12", "HEAD"]).output();
    let output = output.ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

/// Reports a run that does not end, and ends the process, because nothing else can stop such a run.
fn lost(run: &str, age: Duration) {
    complain(&format!(
        "harness error: a run has not ended after {} CPU seconds, so its simulated time may stand still; earlier \
         results are saved. To repeat it: {} -- run {run}",
        age.as_secs(),
        campaign::invocation()
    ));
    process::exit(Verdict::HarnessError.exit_code().into());
}
