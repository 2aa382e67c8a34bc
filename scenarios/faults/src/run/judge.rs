//! Injects the steps into one cluster of a run, and judges its clients.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use client_faults::{Check, Conduct, Habits, Injector, Monitor, Outcome};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared, join, join_all};
use reports::{Finding, When, micros};
use tokio::time::{sleep, timeout};

use super::trial::Limits;
use crate::cli::Run;
use crate::script::Step;
use crate::testbed::Targets;
use crate::{POLL, PROGRAM, kubernetes};

/// A program may create its watch first, and read the keys afterwards.
const GAP_GRACE: Duration = Duration::from_millis(500);
/// No later call can refute these findings.
const FINAL: [Check; 2] = [Check::Always, Check::NoBackoff];
const FINAL_POLL: Duration = Duration::from_millis(500);
const RESUMPTION_POLL: Duration = Duration::from_millis(200);

pub(super) struct Judge<'a> {
    pub(super) targets: Targets,
    steps: Vec<Shared<BoxFuture<'static, Outcome>>>,
    /// Completes when the steps and the traffic have ended.
    faults: Shared<BoxFuture<'static, ()>>,
    options: &'a Run,
    limits: Limits,
    habits: Rc<Habits>,
    start: Shared<BoxFuture<'static, ()>>,
    has_recovered: Cell<bool>,
    /// The defects that have outlasted the time to recover.
    defects: Cell<Vec<Finding>>,
    has_finding: Cell<bool>,
    /// When the faults of a service ended.
    calm: Cell<Option<Duration>>,
}

impl<'a> Judge<'a> {
    /// Arms the steps at once.
    pub(super) fn new(
        targets: Targets,
        steps: &[Step],
        options: &'a Run,
        limits: Limits,
        habits: Rc<Habits>,
    ) -> Self {
        let Targets { injector, cluster, .. } = &targets;
        if options.service {
            injector.monitor(|it| it.record_conduct());
        }
        let start = match options.start_when.clone() {
            Some(condition) => injector.hold_until(condition),
            None => async {}.boxed(),
        };
        let steps =
            Vec::from_iter(steps.iter().map(|it| targets.run(it, Some(limits.faults)).shared()));
        let traffic = join_all(
            options
                .traffic
                .then(|| injector.clone().write_into_watches(cluster.admin(), limits.faults)),
        );
        let faults = join(join_all(steps.clone()), traffic).map(drop).boxed().shared();
        let (has_recovered, defects, has_finding, calm) = Default::default();
        Self {
            targets,
            steps,
            faults,
            options,
            limits,
            habits,
            calm,
            start: start.shared(),
            has_recovered,
            defects,
            has_finding,
        }
    }

    pub(super) fn injector(&self) -> &Injector {
        &self.targets.injector
    }

    pub(super) fn call_count(&self) -> u64 {
        self.injector().monitor(|it| it.journal.call_count)
    }

    /// Returns when the verdict is final. Never returns if the command has recovered and will exit by itself.
    pub(super) async fn decided(&self) {
        self.start.clone().await;
        tokio::select! {
            defects = self.faults.clone().then(|_| self.recovery()) => self.defects.set(defects),
            () = self.final_violation() => {}
        }
    }

    /// Waits until all steps have ended.
    pub(super) async fn outcomes(&self) -> Vec<Outcome> {
        if self.targets.cluster.lacks_member() {
            // A step that has begun may need a quorum to end, which the suite has taken by stopping its servers.
            _ = timeout(POLL, self.faults.clone()).await;
        } else {
            self.faults.clone().await;
        }
        self.steps.iter().map(|step| step.peek().cloned().unwrap_or(Ok(()))).collect()
    }

    async fn final_violation(&self) {
        let is_final = |it: &Finding| FINAL.iter().any(|check| check.name() == it.checker);
        while self.serves_kubernetes()
            || !self.injector().monitor(|it| it.violations()).iter().any(is_final)
        {
            sleep(FINAL_POLL).await;
        }
    }

    /// Whether the client is kube-apiserver. It is not under test, so this also switches off the checks of calls.
    pub(super) fn serves_kubernetes(&self) -> bool {
        self.injector().monitor(|it| kubernetes::is_client(it).then(|| it.ignore_calls())).is_some()
    }

    async fn recovery(&self) -> Vec<Finding> {
        let injector = self.injector();
        injector.sleep_until(self.limits.faults).await;
        if self.options.service {
            injector.end_faults();
        }
        loop {
            let calm = injector.monitor(|it| it.journal.now());
            sleep(self.limits.linger).await;
            let defects = injector.recovery(self.limits.recovery).await;
            if self.targets.cluster.is_switched_off() {
                while self.targets.cluster.is_switched_off() {
                    sleep(FINAL_POLL).await;
                }
                continue;
            } else if !defects.is_empty() {
                return defects;
            } else if self.options.service {
                self.resumption(calm).await;
                return defects;
            }
            // The control API may inject further faults.
            let judged = injector.monitor(|it| it.journal.now());
            self.has_recovered.set(true);
            while injector.monitor(|it| it.journal.last_fault()) < judged {
                sleep(POLL).await;
            }
            self.has_recovered.set(false);
        }
    }

    /// Waits until the service behaves as it does without faults, or has had its time for that.
    async fn resumption(&self, calm: Duration) {
        let (injector, recovery) = (self.injector(), self.limits.recovery);
        let is_pending = |monitor: &mut Monitor| {
            let is_late = monitor.journal.now() >= calm + recovery;
            let findings = monitor.conduct().map(|it| self.habits.broken_by(it, calm, recovery));
            let mut checks = findings.iter().flatten().map(|it| &it.checker);
            let is_stalled = checks.any(|it| it == Habits::STALLED_WORK);
            is_stalled && !is_late && !self.options.common.ignores(Habits::STALLED_WORK)
        };
        while injector.monitor(is_pending) {
            sleep(RESUMPTION_POLL).await;
        }
        self.calm.set(Some(calm));
    }

    /// What a service has done, and when its faults ended. `None` unless it has passed the checks of recovery.
    pub(super) fn conduct(&self) -> Option<(Conduct, Duration)> {
        let calm = self.calm.get()?;
        Some((self.injector().monitor(|it| it.conduct().cloned())?, calm))
    }

    /// The findings about the clients. For a command that has exited, also returns a defect that it had no time to
    /// repair.
    pub(super) fn findings(&self, has_exited: bool) -> (Vec<Finding>, Option<Finding>) {
        let judged = self.injector().monitor(|monitor| {
            let (mut findings, now) = (monitor.violations(), monitor.journal.now());
            findings.extend(self.defects.take());
            if !has_exited || self.has_recovered.get() {
                return (findings, None);
            }
            let is_old = |when: When| when.noticed_us + micros(GAP_GRACE) < micros(now);
            let is_final =
                |it: &&Finding| it.checker == Check::WatchGap.name() && it.when.is_some_and(is_old);
            let unrepaired = monitor.defects();
            findings.extend(unrepaired.iter().filter(is_final).cloned());
            monitor.exited(PROGRAM);
            findings.extend(monitor.defects());
            (findings, unrepaired.into_iter().next())
        });
        self.has_finding.set(!judged.0.is_empty());
        judged
    }

    /// Whether the last call of [`Self::findings`] reported a finding.
    pub(super) fn has_finding(&self) -> bool {
        self.has_finding.get()
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use clap::Parser;
    use detcd_api::mvccpb::KeyValue;

    use super::*;
    use crate::cli::Cli;
    use crate::cluster::Cluster;

    const ENDLESS: Duration = Duration::from_secs(60);

    fn set_job(monitor: &mut Monitor, job: u32, state: &'static str) {
        let (key, mod_revision) = (format!("/jobs/{job}").into(), monitor.revision() + 1);
        let kv =
            KeyValue { key, value: state.into(), version: 1, mod_revision, ..KeyValue::default() };
        monitor.applied(mod_revision, [kv]);
    }

    fn options(flags: &[&str]) -> Box<Run> {
        match Cli::parse_from([&["", "run", "--service"], flags, &["--", "true"]].concat()) {
            Cli::Run(options) => options,
            _ => unreachable!(),
        }
    }

    /// The judge of a service that has left job 1 open, although it finishes every job without faults. The clock
    /// of its run has not started.
    async fn stalled(options: &Run, recovery: Duration) -> Judge<'_> {
        let (mut usual, mut habits) = (Monitor::default(), Habits::default());
        usual.record_conduct();
        for job in 1..=3 {
            set_job(&mut usual, job, "open");
            set_job(&mut usual, job, "done");
        }
        habits.learn(usual.conduct().unwrap().clone());
        let cluster = Cluster::switched_off(Vec::new(), Injector::new(Monitor::default())).await;
        let limits = Limits { faults: ENDLESS, recovery, timeout: ENDLESS, linger: Duration::ZERO };
        let targets = Targets::new(cluster.unwrap(), Default::default());
        let judge = Judge::new(targets, &[], options, limits, habits.into());
        judge.injector().monitor(|it| set_job(it, 1, "open"));
        judge
    }

    #[tokio::test]
    async fn the_verdict_waits_until_stalled_work_goes_on() {
        let options = options(&[]);
        let judge = stalled(&options, ENDLESS).await;
        let mut resumption = pin!(judge.resumption(Duration::ZERO));
        assert!(resumption.as_mut().now_or_never().is_none() && judge.conduct().is_none());
        judge.injector().start_clock();
        let mut job = 1;
        while timeout(POLL, &mut resumption).await.is_err() {
            judge.injector().monitor(|it| set_job(it, job, "done"));
            job += 1;
        }
        let (conduct, calm) = judge.conduct().unwrap();
        assert!(judge.habits.broken_by(&conduct, calm, ENDLESS).is_empty());
    }

    #[tokio::test]
    async fn the_verdict_does_not_wait_beyond_the_recovery_or_for_an_ignored_check() {
        for (flags, recovery) in [(&[][..], Duration::ZERO), (&["--ignore=stalled-work"], ENDLESS)]
        {
            let options = options(flags);
            let judge = stalled(&options, recovery).await;
            assert!(judge.resumption(Duration::ZERO).now_or_never().is_some(), "{flags:?}");
            assert!(judge.conduct().is_some());
        }
    }
}
