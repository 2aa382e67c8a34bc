//! Shrinks a failing plan: searches for a smaller plan that fails in the same way.
//!
//! Any change to a plan shifts the timing of later events, so the original seed often stops reproducing a rare failure.
//! When no smaller plan fails with that seed, the search therefore tries each candidate plan with more seeds.

mod reductions;

use std::sync::atomic::{AtomicBool, Ordering};

use crate::campaign;
use crate::plan::Plan;
use crate::script::parse;

/// The number of seeds per candidate in each stage of the search.
const STAGES: [u64; 3] = [1, 4, 12];

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Case {
    pub plan: Plan,
    pub seed: u64,
}

pub struct Search<'a> {
    /// The number of parallel runs. It does not change the result.
    pub jobs: usize,
    pub reproduces: &'a (dyn Fn(&Case) -> bool + Sync),
    /// Once this returns true, no further run starts.
    pub is_over: &'a (dyn Fn() -> bool + Sync),
    pub found: &'a (dyn Fn(&Case) + Sync),
}

impl Search<'_> {
    /// Returns the smallest case found that still reproduces the failure. Each of its steps is needed for the failure,
    /// unless `is_over` ended the search early.
    pub fn shrink(&self, mut best: Case) -> Case {
        for seeds in STAGES {
            let mut before = None;
            while before.as_ref() != Some(&best) {
                before = Some(best.clone());
                for reduction in reductions::ALL {
                    // The number of candidates to skip, because they did not reproduce the failure. The next pass of
                    // the `while` loop tries them again.
                    let mut failed = 0;
                    loop {
                        let untried = reduction(&best.plan).into_iter().enumerate().skip(failed);
                        let Some(smaller) = self.first(&best, untried, seeds) else { break };
                        (failed, best) = smaller;
                        (self.found)(&best);
                    }
                }
            }
        }
        best
    }

    /// Tries each of `plans` with `seeds` different seeds. Returns the first case that reproduces the failure, with its
    /// plan's number.
    fn first(
        &self,
        best: &Case,
        plans: impl Iterator<Item = (usize, Plan)> + Send,
        seeds: u64,
    ) -> Option<(usize, Case)> {
        let is_found = AtomicBool::new(false);
        let cases = plans
            .filter(|(_, plan)| *plan != best.plan && parse(&plan.name, &plan.to_string()).is_ok())
            .flat_map(|(number, plan)| {
                (0..seeds).map(move |offset| {
                    (number, Case { plan: plan.clone(), seed: best.seed ^ offset })
                })
            })
            .take_while(|_| !is_found.load(Ordering::Relaxed) && !(self.is_over)());
        let attempt = |numbered: (usize, Case)| {
            let reproduces = (self.reproduces)(&numbered.1);
            is_found.fetch_or(reproduces, Ordering::Relaxed);
            reproduces.then_some(numbered)
        };
        let mut found = std::collections::BTreeMap::new();
        campaign::each(self.jobs, cases, attempt, |order, case| {
            found.extend(case.map(|it| (order, it)))
        });
        found.into_values().next()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shrunk(jobs: usize, reproduces: impl Fn(&Case) -> bool + Sync) -> Case {
        let script = "# A test.\nmembers 5\nfsync 9ms\nduration 20s\nat 2s pause 5 for 1s\nat 4s kill 2\n\
                      at 5s restart all\nat 6s compact\nat 9s swizzle every 1s\nat 15s heal";
        let search = Search { jobs, reproduces: &reproduces, is_over: &|| false, found: &|_| () };
        search.shrink(Case { plan: parse("test", script).unwrap(), seed: 0 })
    }

    #[test]
    fn only_the_necessary_parts_remain() {
        let needs_three_things = |Case { plan, .. }: &Case| {
            let has = |name| plan.steps.iter().any(|step| step.action.kind().name() == name);
            has("kill") && has("compact") && plan.workload.watchers > 0
        };
        let Case { plan, .. } = shrunk(1, needs_three_things);
        let steps: Vec<_> = plan.steps.iter().map(ToString::to_string).collect();
        assert_eq!(steps, ["at 1s kill 2", "at 3s compact"]);
        assert_eq!((plan.workload.clients, plan.workload.watchers), (0, 1));
        assert_eq!((plan.duration.as_secs(), &plan.cluster), (3, &Default::default()));
        assert_eq!(shrunk(4, needs_three_things).plan, plan);
    }

    #[test]
    fn a_failure_that_vanishes_under_its_seed_is_found_under_another() {
        let case = shrunk(2, |case| case.plan.steps.len() == 6 || case.seed == 9);
        assert_eq!((case.plan.steps.len(), case.seed), (0, 9));
    }
}
