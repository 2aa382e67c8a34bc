//! Runs the command once against a new cluster, and judges the run.

use std::cell::Cell;
use std::process::ExitStatus;
use std::time::Duration;

use client_faults::{Check, Injector, Journal, Outcome};
use futures_util::FutureExt;
use futures_util::future::{join, join_all};
use reports::{Finding, Tone, Verdict, When, micros};
use scenario_language::Span;
use tokio::time::{sleep, timeout};

use super::Runner;
use crate::program::Program;
use crate::script::Step;
use crate::testbed::Testbed;
use crate::{Invalid, POLL, PROGRAM, Result};

/// The time that the faults have to end, if the command exits during them.
const WIND_DOWN: Duration = Duration::from_secs(15);
const SILENCE_WARNING: Duration = Duration::from_secs(20);
const NO_CALL: &str =
    "the command made no call; it must connect to ETCD_ENDPOINTS, and `go test` needs -count=1";
/// A program may create its watch first, and read the keys afterwards.
const GAP_GRACE: Duration = Duration::from_millis(500);

pub(super) struct Trial {
    pub(super) seed: u64,
    pub(super) steps: Vec<(Step, Outcome)>,
    pub(super) verdict: Verdict,
    pub(super) findings: Vec<Finding>,
    pub(super) journal: Journal,
    pub(super) lasted: Duration,
    pub(super) roles: Vec<Vec<(Duration, Tone)>>,
    pub(super) output: Vec<String>,
}

enum End {
    Exited(ExitStatus),
    Judged(Vec<Finding>),
    TimedOut(Duration),
}

impl Runner {
    pub(super) async fn trial(&self, seed: u64, steps: Vec<Step>) -> Result<Trial> {
        let testbed = Testbed::start(&self.setup, seed).await?;
        let (targets, command) = (&testbed.targets, &self.options.command);
        let injector = &targets.injector;
        let faults = join_all(steps.iter().map(|it| targets.run(it, Some(self.duration)))).shared();
        let mut program = Program::start(command, &testbed, self.options.verbose)
            .map_err(|error| Invalid(format!("cannot run {:?}: {error}", command[0])))?;
        targets.program.get_or_init(|| program.processes.clone());

        let limit = self.duration + self.options.recovery + self.options.timeout;
        let has_recovered = Cell::new(false);
        let end = tokio::select! {
            status = program.exited() => End::Exited(status?),
            defects = faults.clone().then(|_| self.judge_recovery(injector, &has_recovered)) => End::Judged(defects),
            () = time_out(limit, injector) => End::TimedOut(limit),
        };
        let unrepaired = injector
            .monitor(|it| it.defects())
            .into_iter()
            .next()
            .filter(|_| matches!(end, End::Exited(_)) && !has_recovered.get());
        let (findings, lasted) = (
            self.findings(injector, end, has_recovered.get()),
            injector.monitor(|it| it.journal.now()),
        );
        injector.end_faults();
        let (outcomes, idle_step) = timeout(WIND_DOWN, join(faults, testbed.control.idle_step()))
            .await
            .map_err(|_| "the faults did not end")?;
        let (journal, roles) = (injector.monitor(|it| it.journal.clone()), targets.cluster.roles());
        let output = program.stop().await;
        targets.cluster.stop().await;

        let steps = steps.into_iter().zip(outcomes).collect();
        let mut trial = Trial {
            seed,
            steps,
            verdict: Verdict::Violation,
            findings,
            journal,
            lasted,
            roles,
            output,
        };
        if let Some(failure) = targets.cluster.failure() {
            trial.verdict = Verdict::HarnessError;
            trial.findings.insert(0, Finding::new("cluster", failure.clone()));
        } else if trial.findings.is_empty() {
            let doubt = unrepaired
                .map(|it| {
                    format!(
                        "the command exited before it recovered: {}: {}",
                        it.checker, it.message
                    )
                })
                .or_else(|| self.doubt(&trial))
                .or(idle_step);
            trial.verdict = if doubt.is_some() { Verdict::Inconclusive } else { Verdict::Pass };
            trial.findings.extend(doubt.map(|doubt| Finding::new("run validity", doubt)));
        }
        Ok(trial)
    }

    /// Never returns if the command has recovered and will exit by itself.
    async fn judge_recovery(
        &self,
        injector: &Injector,
        has_recovered: &Cell<bool>,
    ) -> Vec<Finding> {
        injector.sleep_until(self.duration).await;
        if self.options.service {
            injector.end_faults();
        }
        loop {
            let defects = injector.recovery(self.options.recovery).await;
            if self.options.service || !defects.is_empty() {
                return defects;
            }
            // The control API may inject further faults.
            let judged = injector.monitor(|it| it.journal.now());
            has_recovered.set(true);
            while injector.monitor(|it| it.journal.last_fault()) < judged {
                sleep(POLL).await;
            }
            has_recovered.set(false);
        }
    }

    fn findings(&self, injector: &Injector, end: End, has_recovered: bool) -> Vec<Finding> {
        injector.monitor(|monitor| {
            let (mut findings, now) = (monitor.violations(), monitor.journal.now());
            match end {
                End::Judged(defects) => findings.extend(defects),
                End::Exited(status) => {
                    let has_failed = !status.success() || self.options.service;
                    if has_failed && !self.setup.ignored.contains(&Check::ExitStatus) {
                        let what =
                            if self.options.service { "service stopped" } else { "command failed" };
                        findings.push(
                            Check::ExitStatus.finding(now, format!("the {what} with {status}")),
                        );
                    }
                    if has_recovered {
                        return findings;
                    }
                    let is_old = |when: When| when.noticed_us + micros(GAP_GRACE) < micros(now);
                    let is_final = |it: &Finding| {
                        it.checker == Check::WatchGap.name() && it.when.is_some_and(is_old)
                    };
                    findings.extend(monitor.defects().into_iter().filter(is_final));
                    monitor.exited(PROGRAM);
                    findings.extend(monitor.defects());
                }
                End::TimedOut(_) if !monitor.journal.has_started() => {}
                End::TimedOut(limit) => {
                    let advice = "raise --timeout, or use --service if the command never exits";
                    findings.push(Finding::new(
                        "timeout",
                        format!("the run did not end within {}: {advice}", Span(limit)),
                    ));
                }
            }
            findings
        })
    }

    /// Why a run without a finding proves nothing.
    fn doubt(&self, Trial { steps, journal, .. }: &Trial) -> Option<String> {
        if journal.call_count == 0 {
            return Some(NO_CALL.to_owned());
        }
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

async fn time_out(limit: Duration, injector: &Injector) {
    sleep(limit.min(SILENCE_WARNING)).await;
    if !injector.monitor(|it| it.journal.has_started()) {
        say!("still waiting for the first call to ETCD_ENDPOINTS");
    }
    sleep(limit.saturating_sub(SILENCE_WARNING)).await;
}
