//! Shrinks a failing plan: searches for a smaller plan that fails in the same way.
//!
//! Any change to a plan shifts the timing of later events, so the original seed often stops reproducing a rare failure.
//! The search therefore makes runs cheap first, and then tries each candidate plan with more and more seeds.

mod reductions;
mod renumber;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use self::reductions::{COARSE, FINE, Reduction, chosen_requests};
use crate::campaign;
use crate::plan::{Action, Plan};
use crate::script::parse;

/// Reductions, with the number of seeds per candidate.
type Stage = (&'static [&'static [Reduction]], u64);

const STAGES: [Stage; 5] =
    [(&[COARSE], 1), (&[COARSE], 2), (&[FINE], 3), (&[COARSE, FINE], 6), (&[COARSE, FINE], 16)];
/// One more stage for a case that still has more than `OPERATIONS_GOAL` operations. It comes late, because the chosen
/// requests suit only one seed.
const LAST_STAGE: Stage = (&[&[chosen_requests], COARSE, FINE], 1);
const OPERATIONS_GOAL: usize = 20;
/// A simpler plan may need more operations than the plan before it, up to this number.
const FEW_OPERATIONS: usize = 12;
/// With more faults, a failure often depends on the timing of all of them, and hardly any reduction reproduces it.
const FEW_FAULTS: usize = 6;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Failure {
    /// The time of the finding, counted from the start of the script.
    pub noticed: Duration,
    /// The number of operations that began until then.
    pub operations: usize,
}

/// A run that reproduces the failure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Case {
    pub plan: Plan,
    pub seed: u64,
    pub failure: Failure,
}

pub(crate) fn fault_count(plan: &Plan) -> usize {
    plan.steps.iter().filter(|step| step.action.hurts()).count()
}

pub struct Search<'a> {
    /// The number of parallel runs. It does not change the result.
    pub jobs: usize,
    /// Runs a plan with a seed. Returns `None` unless the run has the wanted finding.
    pub reproduce: &'a (dyn Fn(&Plan, u64) -> Option<Failure> + Sync),
    /// Once this returns true, no further run starts.
    pub is_over: &'a (dyn Fn() -> bool + Sync),
    pub found: &'a (dyn Fn(&Case) + Sync),
}

/// The results of earlier runs, by script and seed.
type Tried = BTreeMap<(String, u64), Option<Failure>>;

impl Search<'_> {
    /// If `case` has many faults, returns the first of `others` that has the same finding with few faults.
    pub(crate) fn simpler_run(
        &self,
        case: &Case,
        others: impl Iterator<Item = (Plan, u64)> + Send,
    ) -> Option<Case> {
        if fault_count(&case.plan) <= FEW_FAULTS {
            return None;
        }
        let is_found = AtomicBool::new(false);
        // Further actors and mistakes take much time.
        let has_own_ending = |plan: &Plan| {
            let (own, wanted) = (&plan.cluster, &case.plan.cluster);
            own.drills.iter().any(|drill| !wanted.drills.contains(drill))
                || own.mistake.is_some_and(|mistake| wanted.mistake != Some(mistake))
        };
        let runs = others
            .take_while(|_| !is_found.load(Ordering::Relaxed) && !(self.is_over)())
            .filter(|(plan, _)| fault_count(plan) <= FEW_FAULTS && !has_own_ending(plan));
        let attempt = |(plan, seed): (Plan, u64)| {
            let failure = (self.reproduce)(&plan, seed)?;
            is_found.store(true, Ordering::Relaxed);
            Some(Case { plan, seed, failure })
        };
        self.earliest(runs, attempt)
    }

    /// Returns the smallest case found.
    pub fn shrink(&self, best: Case) -> Case {
        self.shrink_after(self, best)
    }

    /// Like [`Self::shrink`], but `early` runs the stages before the last. Its time limit keeps time for that stage.
    pub(crate) fn shrink_after(&self, early: &Search<'_>, mut best: Case) -> Case {
        let mut tried = Tried::new();
        STAGES.into_iter().for_each(|stage| early.run_stage(stage, &mut best, &mut tried));
        let is_cut_short = (early.is_over)();
        if best.failure.operations > OPERATIONS_GOAL {
            self.run_stage(LAST_STAGE, &mut best, &mut tried);
        }
        if is_cut_short {
            STAGES.into_iter().for_each(|stage| self.run_stage(stage, &mut best, &mut tried));
        }
        best
    }

    fn run_stage(&self, (reductions, seeds): Stage, best: &mut Case, tried: &mut Tried) {
        let mut before = None;
        while before.as_ref() != Some(&*best) && !(self.is_over)() {
            before = Some(best.clone());
            for reduction in reductions.concat() {
                // The number of candidates to skip, because they did not reproduce the failure. The next pass of the
                // outer loop tries them again.
                let mut failed = 0;
                while let Some(next) = self.first(best, reduction, failed, seeds, tried) {
                    (failed, *best) = next;
                    (self.found)(best);
                }
            }
        }
    }

    /// Repeats the run without each fault, and removes the faults that the failure does not need. Returns the indexes
    /// of the steps that proved necessary. Any other fault was not tested.
    pub fn necessary_faults(&self, best: &mut Case) -> Vec<usize> {
        let mut necessary = Vec::new();
        let mut place = best.plan.steps.len();
        while place > 0 && !(self.is_over)() {
            place -= 1;
            let plan = reductions::without(&best.plan, &[place]);
            if !best.plan.steps[place].action.hurts() || !is_candidate(&plan, &best.plan) {
                continue;
            }
            if let Some(failure) = (self.reproduce)(&plan, best.seed) {
                place = plan.steps.len();
                necessary.clear();
                *best = Case { plan, seed: best.seed, failure };
            } else {
                necessary.push(place);
            }
        }
        necessary
    }

    /// Returns the first candidate of `reduction` that improves on `best`, with its number.
    fn first(
        &self,
        best: &Case,
        reduction: Reduction,
        skipped: usize,
        seeds: u64,
        tried: &mut Tried,
    ) -> Option<(usize, Case)> {
        let is_found = AtomicBool::new(false);
        let runs = reduction(best)
            .into_iter()
            .enumerate()
            .skip(skipped)
            .filter(|(_, plan)| is_candidate(plan, &best.plan))
            .flat_map(|(number, plan)| {
                // A much lighter load shifts every event, but its runs are cheap.
                let is_cheap = plan.workload.pace >= best.plan.workload.pace * 4;
                let seeds = if is_cheap { 3 * seeds } else { seeds };
                (0..seeds).map(move |offset| (number, plan.clone(), best.seed ^ offset))
            })
            .take_while(|_| !is_found.load(Ordering::Relaxed) && !(self.is_over)());
        let known = Mutex::new(tried);
        let known = || known.lock().unwrap_or_else(PoisonError::into_inner);
        let attempt = |(number, plan, seed): (usize, Plan, u64)| {
            let key = (plan.to_string(), seed);
            let earlier = known().get(&key).copied();
            let result = earlier.unwrap_or_else(|| (self.reproduce)(&plan, seed));
            known().insert(key, result);
            let case = result.map(|failure| Case { plan, seed, failure });
            let case = case.filter(|case| improves(case, best));
            is_found.fetch_or(case.is_some(), Ordering::Relaxed);
            case.map(|case| (number, case))
        };
        self.earliest(runs, attempt)
    }

    /// Makes the attempts in parallel, and returns the result of the first successful one in the order of `runs`.
    fn earliest<R: Send, T: Send>(
        &self,
        runs: impl Iterator<Item = R> + Send,
        attempt: impl Fn(R) -> Option<T> + Sync,
    ) -> Option<T> {
        let mut found = BTreeMap::new();
        campaign::for_each(self.jobs, runs, attempt, |order, result| {
            found.extend(result.map(|it| (order, it)));
        });
        found.into_values().next()
    }
}

/// A shorter or slower workload can move the finding into the final checks, which add many operations.
fn improves(case: &Case, best: &Case) -> bool {
    case.plan.steps.len() < best.plan.steps.len()
        || case.plan.cluster != best.plan.cluster
        || case.failure.operations <= best.failure.operations.max(FEW_OPERATIONS)
}

fn is_candidate(plan: &Plan, original: &Plan) -> bool {
    plan != original && is_fair(plan, original) && parse(&plan.name, &plan.to_string()).is_ok()
}

/// Whether a correct store could still pass the reduced `plan`. A plan with `check serves` must keep the original
/// cluster, duration, repairs and bursts, because the check could fail without them even on a correct store.
/// Slow machines need their timeout, and must not spread to further members.
fn is_fair(plan: &Plan, original: &Plan) -> bool {
    fn kept(plan: &Plan) -> impl Iterator<Item = &Action> {
        plan.steps.iter().map(|step| &step.action).filter(|action| {
            !matches!(
                action,
                Action::Machine(..)
                    | Action::Link(_)
                    | Action::Remember(..)
                    | Action::Serves { .. }
            )
        })
    }
    let (own, was) = (&plan.cluster, &original.cluster);
    let is_harsher = !own.speeds.is_default()
        && (own.election_timeout < was.election_timeout
            || own.speeds.slow_members != was.speeds.slow_members);
    let checks_service = plan.steps.iter().any(|step| matches!(step.action, Action::Serves { .. }));
    !is_harsher
        && (!checks_service
            || (plan.cluster == original.cluster
                && plan.duration == original.duration
                && kept(plan).eq(kept(original))))
}
