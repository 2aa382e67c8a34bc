//! Runs the command once, and gives the verdict.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitStatus;
use std::rc::Rc;
use std::time::Duration;

use client_faults::{Check, Conduct, Journal, Outcome};
use futures_util::StreamExt;
use futures_util::future::{join, join_all};
use futures_util::stream::poll_fn;
use reports::{Finding, Tone, Verdict};
use scenario_language::Span;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::Runner;
use super::judge::Judge;
use crate::kubernetes::Writes;
use crate::program::Program;
use crate::script::Step;
use crate::stand_in::{Servers, write_scripts};
use crate::testbed::{Targets, Testbed};
use crate::{Invalid, Result, Variables};

/// The time that the faults have to end, if the command exits during them.
const WIND_DOWN: Duration = Duration::from_secs(15);
const SILENCE_WARNING: Duration = Duration::from_secs(20);
const NO_CALL: &str = "the command made no call; it must connect to ETCD_ENDPOINTS or to --port, \
                       or start `etcd` from its PATH, and `go test` in a script needs -count=1";
const NO_START: &str = "the condition of --start-when never held";
const INVARIANT: &str = "invariant";
const INVARIANT_TIME: Duration = Duration::from_secs(60);

/// The times of a run.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    pub(super) faults: Duration,
    pub(super) recovery: Duration,
    /// The time that the command may take in addition.
    pub(super) timeout: Duration,
    /// The least time that a service runs after the faults.
    pub(super) linger: Duration,
}

#[derive(Default)]
pub(super) struct Trial {
    pub(super) seed: u64,
    pub(super) steps: Vec<(Step, Outcome)>,
    /// The same steps, with calls as triggers instead of times.
    pub(super) tied_steps: Vec<Step>,
    pub(super) verdict: Verdict,
    pub(super) findings: Vec<Finding>,
    /// How many of the first findings are about the client. The others only say that the command failed.
    pub(super) client_findings: usize,
    /// Whether each check had a chance to fire.
    pub(super) chances: BTreeMap<&'static str, bool>,
    /// Whether the command has started its own `etcd`.
    pub(super) has_own_servers: bool,
    /// Set if kube-apiserver was a client.
    pub(super) kubernetes: Option<Writes>,
    /// The journal and the roles are those of the cluster with the first finding, or else of the busiest.
    pub(super) journal: Journal,
    pub(super) lasted: Duration,
    /// What a service has done, and when its faults ended.
    pub(super) conduct: Option<(Conduct, Duration)>,
    pub(super) roles: Vec<Vec<(Duration, Tone)>>,
    pub(super) output: Vec<String>,
}

#[derive(Clone, Copy)]
enum End {
    Exited(ExitStatus),
    Decided,
    TimedOut(Duration),
}

/// One judge for each cluster. The first cluster is the one that the variables name.
type Judges<'a> = Vec<Rc<Judge<'a>>>;

impl Runner {
    pub(super) async fn trial(&self, seed: u64, steps: Vec<Step>) -> Result<Trial> {
        let mut trial = self.trial_within(self.limits.get(), seed, steps).await?;
        self.compare(&mut trial).await?;
        Ok(trial)
    }

    /// Fails only for invalid input. Any other error concerns only this run.
    pub(super) async fn trial_within(
        &self,
        limits: Limits,
        seed: u64,
        steps: Vec<Step>,
    ) -> Result<Trial> {
        self.attempt(limits, seed, steps).await.or_else(|error| {
            if error.is::<Invalid>() {
                return Err(error);
            }
            let findings = vec![Finding::new("cluster", error.to_string())];
            Ok(Trial { seed, verdict: Verdict::HarnessError, findings, ..Trial::default() })
        })
    }

    async fn attempt(&self, limits: Limits, seed: u64, steps: Vec<Step>) -> Result<Trial> {
        let mut testbed = Testbed::start(&self.setup, seed).await?;
        let stands_in = !self.options.no_stand_in;
        testbed.variables.extend(write_scripts(
            testbed.folder.path(),
            &testbed.variables,
            stands_in,
        )?);
        let (end, program, judges) = self.supervise(&testbed, limits, &steps).await?;
        let (mut trial, doubt) = self.judge(end, &judges);

        judges.iter().for_each(|judge| judge.injector().end_faults());
        let faults = join_all(judges.iter().map(|judge| judge.outcomes()));
        let (outcomes, idle_step) = timeout(WIND_DOWN, join(faults, testbed.control.idle_step()))
            .await
            .map_err(|_| "the faults did not end")?;
        trial.journal = shown(&judges).injector().monitor(|it| it.journal.clone());
        trial.roles = shown(&judges).targets.cluster.roles();
        trial.output = program.stop().await;
        match self.check_invariant(&testbed, &judges).await {
            Ok(Some(broken)) => {
                trial.findings.insert(trial.client_findings, broken);
                trial.client_findings += 1;
            }
            Ok(None) => {}
            Err(error) => match trial.findings.first_mut() {
                Some(finding) => finding.details.push(format!("--check did not run: {error}.")),
                None => return Err(error),
            },
        }
        join_all(judges.iter().map(|judge| judge.targets.cluster.stop())).await;

        let tie = |step: &Step| {
            let trigger = shown(&judges).injector().anchor(&step.text)?;
            step.tied_to(&trigger, self.setup.members, seed)
        };
        trial.tied_steps = steps.iter().map(|step| tie(step).unwrap_or(step.clone())).collect();
        let best = |at: usize| outcomes.iter().map(|all| all[at].clone()).reduce(Outcome::or);
        let outcomes = (0..steps.len()).filter_map(best);
        (trial.seed, trial.steps) = (seed, steps.into_iter().zip(outcomes).collect());
        if let Some(failure) = judges.iter().find_map(|judge| judge.targets.cluster.failure()) {
            trial.verdict = Verdict::HarnessError;
            trial.findings.insert(0, Finding::new("cluster", failure));
        } else if trial.findings.is_empty() {
            let doubt = doubt.or_else(|| self.idle_steps(&trial.steps)).or(idle_step);
            trial.verdict = if doubt.is_some() { Verdict::Inconclusive } else { Verdict::Pass };
            trial.findings.extend(doubt.map(|doubt| Finding::new("run validity", doubt)));
        } else {
            trial.verdict = Verdict::Violation;
        }
        Ok(trial)
    }

    /// Starts the command and the servers that it asks for. Returns when the run has ended.
    async fn supervise(
        &self,
        testbed: &Testbed,
        limits: Limits,
        steps: &[Step],
    ) -> Result<(End, Program, Judges<'_>)> {
        let (judges, (added, mut undecided)) =
            (RefCell::new(Judges::new()), mpsc::unbounded_channel());
        let add = |cluster| {
            let targets = Targets::new(cluster, testbed.targets.program.clone());
            let habits = self.habits.borrow().clone();
            let judge = Rc::new(Judge::new(targets, steps, &self.options, limits, habits));
            judges.borrow_mut().push(judge.clone());
            _ = added.send(async move { judge.decided().await });
        };
        add(testbed.targets.cluster.clone());
        let mut decisions = poll_fn(|task| undecided.poll_recv(task)).buffer_unordered(usize::MAX);
        let servers = Servers::listen(testbed.folder.path(), &self.setup)?;
        let command = &self.options.command;
        let mut program = Program::start(
            command,
            (testbed.folder.path(), &testbed.variables),
            self.options.verbose,
        )
        .map_err(|error| Invalid(format!("cannot run {:?}: {error}", command[0])))?;
        testbed.targets.program.get_or_init(|| program.processes.clone());
        let limit = limits.faults + limits.linger + limits.recovery + limits.timeout;
        let end = tokio::select! {
            status = program.exited() => End::Exited(status?),
            _ = decisions.next() => End::Decided,
            () = time_out(limit, &judges) => End::TimedOut(limit),
            () = servers.serve(&add) => return Err("the socket for `etcd` failed".into()),
        };
        Ok((end, program, judges.take()))
    }

    /// Collects the findings. Also returns the reason, if any, why a run without findings is inconclusive.
    fn judge(&self, end: End, judges: &Judges<'_>) -> (Trial, Option<String>) {
        let mut trial = Trial { has_own_servers: judges.len() > 1, ..Trial::default() };
        let used = Vec::from_iter(judges.iter().filter(|judge| judge.call_count() > 0));
        let mut doubt = if used.is_empty() {
            Some(NO_CALL.to_owned())
        } else {
            used.iter().all(|judge| !judge.injector().has_begun()).then(|| NO_START.to_owned())
        };
        let has_begun = doubt.is_none();
        for judge in if used.is_empty() { vec![&judges[0]] } else { used } {
            if judge.serves_kubernetes() {
                judge
                    .injector()
                    .monitor(|it| trial.kubernetes.get_or_insert_default().add(&it.journal));
            }
            let (findings, unrepaired) = judge.findings(matches!(end, End::Exited(_)));
            trial.findings.extend(findings);
            doubt = doubt.or(unrepaired.map(|Finding { checker, message, .. }| {
                format!("the command exited before it recovered: {checker}: {message}")
            }));
            for (check, had_chance) in judge.injector().monitor(|it| it.chances()) {
                *trial.chances.entry(check.name()).or_default() |= had_chance;
            }
        }
        trial.client_findings = trial.findings.len();
        trial.lasted = shown(judges).injector().monitor(|it| it.journal.now());
        trial.conduct = shown(judges).conduct();
        match end {
            End::Exited(_) if self.setup.ignored.contains(&Check::ExitStatus) => {}
            End::Exited(status) if self.options.service => {
                let message = format!("the service stopped with {status}");
                trial.findings.push(Check::ExitStatus.finding(trial.lasted, message));
                trial.client_findings += 1;
            }
            End::Exited(status) if !status.success() => {
                let message = format!("the command failed with {status}");
                trial.findings.push(Check::ExitStatus.finding(trial.lasted, message));
                // Only its tests can judge a controller.
                trial.client_findings += usize::from(trial.kubernetes.is_some());
            }
            End::TimedOut(limit) if has_begun => {
                let advice = "a test hangs, or needs a higher --timeout; use --service if the command never exits";
                let message = format!("the run did not end within {}: {advice}", Span(limit));
                trial.findings.push(Finding::new("timeout", message));
            }
            _ => {}
        }
        (trial, doubt)
    }

    /// Runs the command of `--check` on each cluster that has had a call, or else on the cluster of the variables.
    async fn check_invariant(
        &self,
        testbed: &Testbed,
        judges: &Judges<'_>,
    ) -> Result<Option<Finding>> {
        let Some(check) = &self.options.check else { return Ok(None) };
        let folder = testbed.folder.path();
        let of_suite =
            Vec::from_iter((1..).zip(&judges[1..]).filter(|(_, it)| it.call_count() > 0));
        if (of_suite.is_empty() || judges[0].call_count() > 0)
            && let Some(broken) = self.check(check, (folder, &testbed.variables)).await?
        {
            return Ok(Some(broken));
        }
        // The suite's servers do not know the certificates and the user of the other cluster.
        let mut variables = testbed.variables.clone();
        variables.retain(|name, _| !name.starts_with("ETCD"));
        for (number, Targets { cluster, .. }) in of_suite.iter().map(|(at, it)| (at, &it.targets)) {
            let url = cluster.reopen().await?;
            variables.extend([("ETCD_ENDPOINTS", url.clone()), ("ETCDCTL_ENDPOINTS", url)]);
            if let Some(mut broken) = self.check(check, (folder, &variables)).await? {
                broken.details.insert(
                    0,
                    format!("It ran on cluster {number} of those that the command has started."),
                );
                return Ok(Some(broken));
            }
            cluster.stop().await;
        }
        Ok(None)
    }

    async fn check(&self, check: &str, place: (&Path, &Variables)) -> Result<Option<Finding>> {
        let command = ["sh", "-c", check].map(str::to_owned);
        let mut program = Program::start(&command, place, self.options.verbose)?;
        let message = match timeout(INVARIANT_TIME, program.exited()).await {
            Ok(status) if status.as_ref().is_ok_and(ExitStatus::success) => return Ok(None),
            Ok(status) => format!("the command of --check failed with {}", status?),
            Err(_) => format!("the command of --check took over {}", Span(INVARIANT_TIME)),
        };
        let output = program.stop().await;
        let details = output[output.len().saturating_sub(super::OUTPUT_LINES)..].to_vec();
        Ok(Some(Finding { details, ..Finding::new(INVARIANT, message) }))
    }

    fn idle_steps(&self, steps: &[(Step, Outcome)]) -> Option<String> {
        let (step, reason) =
            steps.iter().find_map(|(step, it)| Some((step, it.as_ref().err()?)))?;
        if self.options.common.script.is_some() {
            return Some(step.without_effect(reason));
        }
        steps
            .iter()
            .all(|(_, it)| it.is_err())
            .then(|| "no fault of this seed had an effect".to_owned())
    }
}

fn shown<'a, 'b>(judges: &'a Judges<'b>) -> &'a Judge<'b> {
    let with_finding = judges.iter().find(|judge| judge.has_finding());
    let busiest = || judges.iter().rev().max_by_key(|judge| judge.call_count());
    with_finding.or_else(busiest).expect("a run has a cluster")
}

async fn time_out(limit: Duration, judges: &RefCell<Judges<'_>>) {
    sleep(limit.min(SILENCE_WARNING)).await;
    if judges.borrow().iter().all(|judge| judge.call_count() == 0) {
        say!("still waiting for the first call");
    }
    sleep(limit.saturating_sub(SILENCE_WARNING)).await;
}
