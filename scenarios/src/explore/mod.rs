//! Searches for failures with guidance: keeps the runs that reach new protocol states, and varies them.
//!
//! Mallory and ModelFuzz search in this way. Runs are drawn in rounds, and each round depends only on earlier rounds. So
//! the search is the same for any number of threads.

mod states;

use std::collections::{BTreeMap, HashSet, VecDeque};

use reports::Verdict;
use sim::Streams;
use sim::random::Stream;

use self::states::State;
use crate::campaign::{self, Patience, Watchdog, probe_history};
use crate::dice::Dice;
use crate::plan::Plan;
use crate::swarm;

const RUNS_PER_ROUND: usize = 16;
/// The search varies only this many of the latest kept runs. Their states are the rarest.
const KEPT_MAX: usize = 48;
/// A plan with more steps is not varied further.
const STEPS_MAX: usize = 120;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    pub plan: Plan,
    pub seed: u64,
}

#[derive(Debug)]
pub struct Explorer {
    next_seed: u64,
    runs: u64,
    seen: HashSet<State>,
    kept: VecDeque<Candidate>,
    watchdog: Option<Watchdog>,
}

impl Explorer {
    pub fn new(first_seed: u64, patience: Option<Patience>) -> Self {
        let (seen, kept) = Default::default();
        Self { next_seed: first_seed, runs: 0, seen, kept, watchdog: patience.map(Watchdog::new) }
    }

    pub fn runs(&self) -> u64 {
        self.runs
    }

    /// The number of different protocol states so far.
    pub fn states(&self) -> usize {
        self.seen.len()
    }

    /// Runs one round. Returns its first run with a violation or an error of the harness.
    pub fn round(&mut self, jobs: usize) -> Option<Candidate> {
        let candidates: Vec<Candidate> = (0..RUNS_PER_ROUND).map(|_| self.draw()).collect();
        let run = |candidate: Candidate| {
            // The plan exists in no file yet, so the report of a stuck run must contain it.
            let name =
                || format!("plan.txt --seed {}\nplan.txt:\n{}", candidate.seed, candidate.plan);
            let _guard = self.watchdog.as_ref().map(|watchdog| watchdog.begin(name()));
            let mut reached = HashSet::new();
            let look = |history: &_| reached = states::of(history);
            let (run, _) = probe_history(&candidate.plan, candidate.seed, look);
            (candidate, run.verdict, reached)
        };
        let mut results = BTreeMap::new();
        campaign::each(jobs, candidates.into_iter(), run, |order, result| {
            _ = results.insert(order, result)
        });
        for (candidate, verdict, reached) in results.into_values() {
            self.runs += 1;
            if matches!(verdict, Verdict::Violation | Verdict::HarnessError) {
                return Some(candidate);
            }
            self.keep_if_new(candidate, reached);
        }
        None
    }

    fn keep_if_new(&mut self, candidate: Candidate, reached: HashSet<State>) {
        let before = self.seen.len();
        self.seen.extend(reached);
        if self.seen.len() > before && candidate.plan.steps.len() <= STEPS_MAX {
            self.kept.push_front(candidate);
            self.kept.truncate(KEPT_MAX);
        }
    }

    /// Draws a new swarm plan, or a kept plan with another seed or another ending.
    fn draw(&mut self) -> Candidate {
        let seed = self.next_seed;
        self.next_seed = seed.wrapping_add(1);
        let mut dice = Dice::new(Streams::new(seed).source(Stream::Fault, "exploration"));
        match (self.kept.get(dice.index(self.kept.len())), dice.weighted(&[35, 15, 50])) {
            (None, _) | (_, 0) => Candidate { plan: swarm::plan(seed), seed },
            (Some(kept), 1) => Candidate { plan: kept.plan.clone(), seed },
            // The old seed leads the run towards the kept run's states.
            (Some(kept), _) => {
                Candidate { plan: swarm::with_new_ending(&kept.plan, dice), seed: kept.seed }
            }
        }
    }
}
