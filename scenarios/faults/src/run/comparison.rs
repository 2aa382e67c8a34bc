//! Compares the runs of a service with its runs without faults.

use std::rc::Rc;

use reports::{Finding, Verdict};

use super::Runner;
use super::trial::{Limits, Trial};
use crate::Result;

impl Runner {
    /// Returns false if the run is no model for others.
    pub(super) fn learn(&self, trial: Trial) -> bool {
        if trial.verdict != Verdict::Pass {
            say!("a run without faults did not pass, so it is no model for the runs with faults");
        }
        let conduct = trial.conduct.filter(|_| trial.verdict == Verdict::Pass);
        conduct.map(|(it, _)| Rc::make_mut(&mut self.habits.borrow_mut()).learn(it)).is_some()
    }

    /// Adds the findings of the comparison to `trial`.
    pub(super) async fn compare(&self, trial: &mut Trial) -> Result {
        // The calls of kube-apiserver are not those of the program.
        if trial.kubernetes.is_some() || self.habits.borrow().is_empty() {
            return Ok(());
        }
        if let Some((conduct, _)) = &trial.conduct {
            let chances = self.habits.borrow().chances(conduct, self.limits.get().recovery);
            trial
                .chances
                .extend(chances.into_iter().filter(|(it, _)| !self.options.common.ignores(it)));
        }
        if trial.verdict != Verdict::Pass || self.deviations(trial).is_empty() {
            return Ok(());
        }
        // The first runs were short. The service may change its behaviour later, even without faults.
        let long_run = || async {
            let limits = Limits { linger: self.limits.get().recovery, ..self.limits.get() };
            let run = self.trial_within(limits, self.options.seeds.start, Vec::new()).await;
            run.map(|run| self.learn(run))
        };
        if *self.long_run.get_or_try_init(long_run).await? {
            trial.findings = self.deviations(trial);
            trial.client_findings = trial.findings.len();
            if !trial.findings.is_empty() {
                trial.verdict = Verdict::Violation;
            }
        } else {
            let doubt =
                "the run differs from the short runs without faults, but the long one did not pass";
            trial.findings.push(Finding::new("run validity", doubt.to_owned()));
            trial.verdict = Verdict::Inconclusive;
        }
        Ok(())
    }

    fn deviations(&self, trial: &Trial) -> Vec<Finding> {
        let Some((conduct, calm)) = &trial.conduct else { return Vec::new() };
        let mut findings =
            self.habits.borrow().broken_by(conduct, *calm, self.limits.get().recovery);
        findings.retain(|it| !self.options.common.ignores(&it.checker));
        findings
    }
}
