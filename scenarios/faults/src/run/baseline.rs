//! Runs the command without faults, and fits the campaign to the result.

use std::time::{Duration, Instant};

use client_faults::Habits;
use futures_util::future::try_join_all;
use reports::Verdict;

use super::Runner;
use super::trial::{Limits, Trial};
use crate::Result;

/// A service shows within this time whether it works at all.
const SERVICE_TIME: Duration = Duration::from_secs(1);
const LEARNING_TIME: Duration = Duration::from_secs(6);
/// Runs of a service mostly wait.
const SERVICE_JOBS: usize = 8;
/// Without `--timeout`, a command may take this many times as long as without faults.
const SLOWDOWN_MAX: u32 = 3;
const TIMEOUT_MIN: Duration = Duration::from_secs(60);

impl Runner {
    /// Whether the faults are random. A command may rely on scripted faults, and so fail in a run without them.
    pub(super) fn draws_faults(&self) -> bool {
        self.options.common.script.is_none() && !self.kinds.is_empty()
    }

    /// Returns the run if it does not pass.
    pub(super) async fn baseline(&self) -> Result<Option<Trial>> {
        let (options, mut limits, start) = (&self.options, self.limits.get(), Instant::now());
        if options.service {
            let time = SERVICE_TIME.min(limits.faults);
            limits =
                Limits { faults: time, recovery: limits.recovery + limits.faults - time, ..limits };
        }
        let run = || self.trial_within(limits, options.seeds.start, Vec::new());
        let trial = run().await?;
        if trial.verdict != Verdict::Pass {
            return Ok(Some(trial));
        }
        say!("without faults: pass (calls: {})", trial.journal.call_count);
        if !options.service {
            let (mut limits, took) = (limits, whole_seconds(start.elapsed()));
            if options.timeout.is_none() {
                limits.timeout = (took * SLOWDOWN_MAX).max(TIMEOUT_MIN);
            }
            if options.common.duration.is_none() {
                // Writes trigger the steps for Kubernetes, so the steps stay armed until the timeout.
                let end = if trial.kubernetes.is_some() { limits.timeout } else { trial.lasted };
                limits.faults = limits.faults.max(whole_seconds(end));
            }
            self.limits.set(limits);
        }
        if let Some(writes) = trial.kubernetes {
            say!(
                "kube-apiserver is the client; faults will hit its {} writes for the tests",
                writes.count()
            );
            self.kubernetes.get_or_init(|| writes);
        }
        let is_single = options.seeds.end - options.seeds.start == 1;
        let has_fixed_ports = options.port.is_some() || trial.has_own_servers;
        if !options.service {
            return Ok(None);
        }
        let faults = LEARNING_TIME.min(self.limits.get().faults);
        let run =
            || self.trial_within(Limits { faults, ..limits }, options.seeds.start, Vec::new());
        if options.jobs.is_none() && !has_fixed_ports && !is_single {
            let copies = try_join_all((0..SERVICE_JOBS).map(|_| run())).await?;
            if copies.iter().all(|copy| copy.verdict == Verdict::Pass) {
                say!("{SERVICE_JOBS} copies work side by side; --jobs sets another number");
                self.jobs.set(SERVICE_JOBS);
                copies.into_iter().for_each(|copy| _ = self.learn(copy));
                return Ok(None);
            }
        }
        if !Habits::CHECKS.iter().all(|check| options.common.ignores(check)) {
            self.learn(run().await?);
        }
        Ok(None)
    }
}

fn whole_seconds(time: Duration) -> Duration {
    Duration::from_secs(time.as_secs())
}
