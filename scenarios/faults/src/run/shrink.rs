//! Replays a failure, and searches for fewer steps with the same finding.

use futures_util::{StreamExt, TryStreamExt, stream};

use super::Runner;
use super::trial::Trial;
use crate::Result;
use crate::script::Step;

const ROUNDS: u32 = 5;
const ROUND_STEPS_MAX: usize = 3;

impl Runner {
    /// Keeps the smallest failing run in `best`, so the caller can stop the search at any time.
    pub(super) async fn shrink(&self, failed: &Trial, best: &mut Option<Trial>) -> Result {
        let mut tried = Vec::new();
        loop {
            let mut candidates = candidates(best.as_ref().unwrap_or(failed));
            candidates.retain(|it| !tried.contains(&texts(it)));
            let mut trials = stream::iter(candidates)
                .map(|it| self.trial(failed.seed, it))
                .buffered(self.jobs());
            let smaller = loop {
                let Some(trial) = trials.try_next().await? else { return Ok(()) };
                if trial.fails_like(failed) {
                    break trial;
                }
                tried.push(texts(&trial.planned_steps()));
            };
            say!("  steps left: {}", smaller.steps.len());
            *best = Some(smaller);
        }
    }

    /// Chooses the steps that fail like `failed` most often. Also returns how many replays did, unless replays are off.
    ///
    /// Calls as triggers usually beat times. A shrunk run may have failed by luck, so all steps are the last resort.
    pub(super) async fn most_reliable(
        &self,
        trial: &Trial,
        failed: &Trial,
    ) -> Result<(Vec<Step>, Option<u8>)> {
        let (mut best, mut tried) = ((trial.planned_steps(), None), Vec::new());
        let small = [trial.tied_steps.clone(), self.in_rounds(trial), trial.planned_steps()];
        for steps in small.into_iter().chain([failed.tied_steps.clone(), failed.planned_steps()]) {
            if best.1.unwrap_or(0) == self.replays() {
                break;
            } else if !tried.contains(&texts(&steps)) {
                tried.push(texts(&steps));
                let count = Some(self.replay(&steps, failed).await?);
                if count > best.1 {
                    best = (steps, count);
                }
            }
        }
        Ok(best)
    }

    /// Repeats a few steps within one run, because a failure may also need a race in the program.
    fn in_rounds(&self, trial: &Trial) -> Vec<Step> {
        let (mut steps, duration) = (trial.planned_steps(), self.limits.get().faults);
        for round in (1..ROUNDS).filter(|_| trial.steps.len() <= ROUND_STEPS_MAX) {
            let again = |(step, _): &(Step, _)| {
                step.in_round((round, ROUNDS), duration, self.setup.members, trial.seed)
            };
            steps.extend(trial.steps.iter().filter_map(again));
        }
        steps
    }

    async fn replay(&self, steps: &[Step], failed: &Trial) -> Result<u8> {
        let replays =
            stream::iter(0..self.replays()).map(|_| self.trial(failed.seed, steps.to_vec()));
        let count = |count, it: Trial| async move { Ok(count + u8::from(it.fails_like(failed))) };
        replays.buffer_unordered(self.jobs()).try_fold(0, count).await
    }
}

impl Trial {
    fn fails_like(&self, failed: &Self) -> bool {
        self.verdict == failed.verdict
            && self.findings.iter().any(|it| it.checker == failed.findings[0].checker)
    }

    fn planned_steps(&self) -> Vec<Step> {
        self.steps.iter().map(|(step, _)| step.clone()).collect()
    }
}

fn texts(steps: &[Step]) -> Vec<String> {
    steps.iter().map(|step| step.text.clone()).collect()
}

/// The smallest scripts come first, because a run takes seconds and most failures need one or two faults.
fn candidates(trial: &Trial) -> Vec<Vec<Step>> {
    let effective = trial.steps.iter().filter(|(_, outcome)| outcome.is_ok());
    let effective: Vec<Step> = effective.map(|(step, _)| step.clone()).collect();
    let mut candidates = vec![Vec::new()];
    candidates.extend(effective.windows(1).chain(effective.windows(2)).map(<[Step]>::to_vec));
    if effective.len() > 2 {
        candidates.push(effective.clone());
        let without = |index| [&effective[..index], &effective[index + 1..]].concat();
        candidates.extend((0..effective.len()).rev().map(without));
    }
    candidates.retain(|it| it.len() < trial.steps.len());
    candidates
}
