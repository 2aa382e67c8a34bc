//! The command `run`: tries the seeds, and investigates the first failure.

mod baseline;
mod comparison;
mod judge;
mod page;
mod report;
mod shrink;
mod summary;
mod trial;

use std::cell::{Cell, OnceCell, RefCell};
use std::fs;
use std::rc::Rc;
use std::time::{Duration, Instant};

use client_faults::{Check, Habits};
use detcd_node::stop::Stop;
use futures_util::{StreamExt, TryStreamExt, stream};
use reports::{Run, Verdict};
use scenario_language::Span;
use tokio::time::timeout;

use self::summary::Summary;
use self::trial::{Limits, Trial};
use crate::cli::{self, Setup};
use crate::kubernetes::Writes;
use crate::script::{self, Kind, Step};
use crate::{Invalid, Result};

const DEFAULT_DURATION: Duration = Duration::from_secs(10);
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(300);
/// The limit on pages for each verdict.
const PAGES_MAX: usize = 50;
const OUTPUT_LINES: usize = 15;

struct Runner {
    options: cli::Run,
    setup: Setup,
    kinds: Vec<Kind>,
    /// The run without faults may change the remaining fields.
    limits: Cell<Limits>,
    jobs: Cell<usize>,
    kubernetes: OnceCell<Writes>,
    habits: RefCell<Rc<Habits>>,
    /// Whether the long run without faults has passed.
    long_run: tokio::sync::OnceCell<bool>,
}

pub(crate) async fn run(options: cli::Run, interrupt: Stop) -> Result<Verdict> {
    let (runner, start, mut runs) = (Runner::new(options)?, Instant::now(), Vec::new());
    let mut summary = Summary::default();
    let ended = tokio::select! {
        ended = runner.campaign(&mut runs, &mut summary) => ended,
        () = interrupt.stopped() => {
            say!("interrupted");
            Ok(())
        }
    };
    if runs.is_empty() {
        // This fails if the folder has other files.
        _ = fs::remove_dir(&runner.options.report_dir);
        return ended.map(|()| Verdict::Inconclusive);
    }
    let count = |verdict| runs.iter().filter(|run| run.verdict == verdict).count();
    let (passed, inconclusive) = (count(Verdict::Pass), count(Verdict::Inconclusive));
    let verdict = match runs.iter().map(|run| run.verdict).max() {
        Some(worst @ (Verdict::Violation | Verdict::HarnessError)) => worst,
        _ if ended.is_err() => Verdict::HarnessError,
        _ if !is_conclusive(&runs) || interrupt.is_stopped() => Verdict::Inconclusive,
        _ => Verdict::Pass,
    };
    let failed = runs.len() - passed - inconclusive;
    let index = runner.write_pages(runs, verdict, start.elapsed())?;
    summary.print();
    say!(
        "{verdict}: {passed} passed, {failed} failed, {inconclusive} inconclusive; report: {}",
        index.display()
    );
    ended.map(|()| verdict)
}

/// Every run must reach the cluster, and most runs with faults must pass.
fn is_conclusive(runs: &[Run]) -> bool {
    let passed = runs.iter().filter(|run| run.verdict == Verdict::Pass).count();
    let open =
        runs.iter().filter(|run| run.verdict != Verdict::Pass && run.counts.faults > 0).count();
    passed > open && runs.iter().all(|run| run.counts.operations > 0)
}

impl Runner {
    fn new(options: cli::Run) -> Result<Self> {
        let setup = Setup { port: options.port, ..options.common.setup(Some(DEFAULT_DURATION))? };
        let jobs = options.jobs.map_or(1, usize::from);
        if jobs > 1 && setup.port.is_some() {
            return Err(
                Invalid("only one cluster can have --port, so remove --jobs".to_owned()).into()
            );
        }
        let is_named = |name| options.faults.contains(&name);
        if let Some(kind) = Kind::all().find(|it| is_named(it.name()) && !it.is_possible(&setup)) {
            let needs = if kind.name() == "expire-tokens" { "--auth" } else { "3 or 5 members" };
            return Err(Invalid(format!("the fault {} needs {needs}", kind.name())).into());
        }
        let is_wanted = |it: &Kind| {
            is_named("all") || is_named(it.name()) || (options.faults.is_empty() && it.is_default())
        };
        let kinds = Kind::all().filter(|it| is_wanted(it) && it.is_possible(&setup)).collect();
        let folder = &options.report_dir;
        fs::create_dir_all(folder)
            .map_err(|error| Invalid(format!("cannot create {}: {error}", folder.display())))?;
        // An interrupted campaign must not leave the verdict of an earlier one.
        for name in ["junit.xml", "index.html", "index.txt", "campaign.json"] {
            _ = fs::remove_file(folder.join(name));
        }
        let limits = Limits {
            faults: setup.duration.unwrap_or(DEFAULT_DURATION),
            recovery: options.recovery,
            timeout: options.timeout.unwrap_or(DEFAULT_TIMEOUT),
            linger: Duration::ZERO,
        };
        Ok(Self {
            options,
            setup,
            kinds,
            limits: limits.into(),
            jobs: jobs.into(),
            kubernetes: OnceCell::new(),
            habits: RefCell::default(),
            long_run: tokio::sync::OnceCell::new(),
        })
    }

    fn jobs(&self) -> usize {
        self.jobs.get()
    }

    /// More replays choose a more reliable script, and take no longer if they run side by side.
    fn replays(&self) -> u8 {
        self.options.replays.unwrap_or(self.jobs().clamp(3, 8) as u8)
    }

    async fn try_seed(&self, seed: u64) -> Result<Trial> {
        let Setup { script, members, duration, .. } = &self.setup;
        let steps = match (&self.options.common.script, self.kubernetes.get()) {
            (Some(_), _) => script.steps(*members, *duration, seed)?,
            (None, Some(writes)) => {
                let parse = |line: &String| Step::parse(1, line, *members, seed);
                writes.draw(&self.kinds, seed)?.iter().map(parse).collect::<Result<_, _>>()?
            }
            (None, None) => {
                let duration = duration.unwrap_or(DEFAULT_DURATION);
                let times = (self.limits.get().faults - duration, duration);
                let mut steps = script::draw(&self.kinds, *members, times, seed)?;
                if self.options.service {
                    steps.extend(script::draw_aimed(&self.kinds, *members, duration, seed)?);
                }
                steps
            }
        };
        self.trial(seed, steps).await
    }

    async fn campaign(&self, runs: &mut Vec<Run>, summary: &mut Summary) -> Result {
        if (self.draws_faults() || self.options.compare)
            && let Some(trial) = self.baseline().await?
        {
            self.announce("without faults", &trial, runs);
            runs[0].replay = report::command_line();
            trial.last_output(OUTPUT_LINES).iter().for_each(|line| say!("  | {line}"));
            if Check::ALL.iter().any(|check| check.name() == trial.findings[0].checker) {
                say!("fix this first, or switch the check off with --ignore");
            }
            return Ok(());
        }
        let (seeds, limits) = (self.options.seeds.clone(), self.limits.get());
        let (total, mut failure) = (seeds.end - seeds.start, None);
        say!(
            "seeds {seeds:?}: faults for {}, then up to {} to recover",
            Span(limits.faults),
            Span(limits.recovery)
        );
        let mut trials =
            stream::iter(seeds).map(|it| self.try_seed(it)).buffer_unordered(self.jobs());
        while let Some(trial) = trials.try_next().await? {
            self.announce(
                &format!("[{}/{total}] seed {}", runs.len() + 1, trial.seed),
                &trial,
                runs,
            );
            summary.add(&trial);
            let is_last = self.ends_campaign(&trial);
            let is_better =
                |(_, first): &(_, Trial)| first.client_findings == 0 && trial.client_findings > 0;
            if trial.verdict == Verdict::Violation && failure.as_ref().is_none_or(is_better) {
                failure = Some((runs.len() - 1, trial));
            }
            if is_last {
                break;
            }
        }
        drop(trials);
        let Some((index, trial)) = failure else { return Ok(()) };
        runs[index].story.get_or_insert_with(|| trial.diagnostics(self.script(&trial)));
        if runs.len() > index + 1 || self.options.keep_going {
            say!("first failure: seed {}, {}", trial.seed, trial.findings[0].checker);
        }
        self.investigate(&trial, &mut runs[index]).await
    }

    /// Most test suites fail under some random fault, so only a finding about the client ends the search.
    fn ends_campaign(&self, trial: &Trial) -> bool {
        let is_final = match trial.verdict {
            Verdict::Violation => trial.client_findings > 0 || !self.draws_faults(),
            verdict => verdict == Verdict::HarnessError,
        };
        (is_final || trial.journal.call_count == 0) && !self.options.keep_going
    }

    /// Prints the verdict of `trial`, and adds its record to `runs`.
    fn announce(&self, title: &str, trial: &Trial, runs: &mut Vec<Run>) {
        let mut run = Run { replay: self.replay_command(&[], trial.seed, None), ..trial.record() };
        let Run { verdict, counts, .. } = run;
        say!("{title}: {verdict} (calls: {}, faults: {})", counts.operations, counts.faults);
        run.findings.iter().for_each(|it| say!("  {}: {}", it.checker, it.message));
        if verdict != Verdict::Pass
            && runs.iter().filter(|it| it.verdict == verdict).count() < PAGES_MAX
        {
            run.story = Some(trial.diagnostics(self.script(trial)));
            // These steps depend on the run without faults, so the seed alone may give others.
            if Some(self.limits.get().faults) != self.setup.duration {
                let script = self.path(trial.seed, ".txt");
                run.replay = self.replay_command(&[], trial.seed, Some(&script));
            }
        }
        runs.push(run);
    }

    async fn investigate(&self, failed: &Trial, run: &mut Run) -> Result {
        let finding = &failed.findings[0];
        finding.details.iter().for_each(|line| say!("  {line}"));
        if finding.checker == Check::ExitStatus.name() && !self.options.verbose {
            failed.last_output(OUTPUT_LINES).iter().for_each(|line| say!("  | {line}"));
        }
        let mut shrunk = None;
        if !self.options.shrink.is_zero() && !failed.steps.is_empty() {
            say!("shrinking the faults for up to {}", Span(self.options.shrink));
            timeout(self.options.shrink, self.shrink(failed, &mut shrunk))
                .await
                .unwrap_or(Ok(()))?;
        }
        let (steps, count) = self.most_reliable(shrunk.as_ref().unwrap_or(failed), failed).await?;
        if shrunk.is_some() || (count.is_some() && !steps.is_empty()) {
            self.attach_steps(run, failed, &steps)?;
            steps.iter().for_each(|step| say!("  {}", step.text));
            if steps.is_empty() {
                say!("  the command also fails without these steps");
            }
        }
        say!("replay: {}", run.replay);
        if let Some(count) = count {
            let sentence = format!("{count} of {} replays reproduced the failure", self.replays());
            say!("{sentence}");
            run.findings[0].details.push(sentence + ".");
        }
        say!("page: {}", self.path(failed.seed, ".html").display());
        Ok(())
    }
}
