//! Runs the command without faults, and fits the campaign to the result.

use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use reports::Verdict;

use super::Runner;
use super::trial::{Limits, Trial};
use crate::Result;

/// A service shows within this time whether it works at all.
const SERVICE_TIME: Duration = Duration::from_secs(1);
/// Runs of a service mostly wait.
const SERVICE_JOBS: usize = 8;
/// Without `--timeout`, a command may take this many times as long as without faults.
const SLOWDOWN_MAX: u32 = 3;
const TIMEOUT_MIN: Duration = Duration::from_secs(10);

impl Runner {
    /// A script or a single seed is a replay, or a test that injects its own faults.
    pub(super) fn needs_baseline(&self) -> bool {
        let seeds = &self.options.seeds;
        self.options.common.script.is_none()
            && !self.kinds.is_empty()
            && seeds.end - seeds.start > 1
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
        if options.timeout.is_none() && !options.service {
            let timeout = (start.elapsed() * SLOWDOWN_MAX).max(TIMEOUT_MIN);
            self.limits.set(Limits { timeout, ..limits });
        }
        let has_fixed_ports = options.port.is_some() || trial.has_own_servers;
        if options.service && options.jobs.is_none() && !has_fixed_ports {
            let copies = try_join_all((0..SERVICE_JOBS).map(|_| run())).await?;
            if copies.iter().all(|copy| copy.verdict == Verdict::Pass) {
                say!("{SERVICE_JOBS} copies work side by side; --jobs sets another number");
                self.jobs.set(SERVICE_JOBS);
            }
        }
        Ok(None)
    }
}
