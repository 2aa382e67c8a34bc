//! Runs the swarm in rounds until its first failure, and counts the protocol states that the runs reach.

mod states;

use std::collections::{BTreeMap, HashSet};

use reports::Verdict;

use self::states::State;
use crate::campaign::{self, Patience, Watchdog, probe_history};
use crate::plan::Plan;
use crate::swarm;

const RUNS_PER_ROUND: usize = 16;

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
    watchdog: Option<Watchdog>,
}

impl Explorer {
    pub fn new(first_seed: u64, patience: Option<Patience>) -> Self {
        let seen = HashSet::new();
        Self { next_seed: first_seed, runs: 0, seen, watchdog: patience.map(Watchdog::new) }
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
            let name = || format!("{} --seed {}", swarm::NAME, candidate.seed);
            let _guard = self.watchdog.as_ref().map(|watchdog| watchdog.begin(name()));
            let mut reached = HashSet::new();
            let look = |history: &_| reached = states::of(history);
            let (run, _) = probe_history(&candidate.plan, candidate.seed, look);
            (candidate, run.verdict, reached)
        };
        let mut results = BTreeMap::new();
        campaign::for_each(jobs, candidates.into_iter(), run, |order, result| {
            _ = results.insert(order, result)
        });
        for (candidate, verdict, reached) in results.into_values() {
            self.runs += 1;
            if matches!(verdict, Verdict::Violation | Verdict::HarnessError) {
                return Some(candidate);
            }
            self.seen.extend(reached);
        }
        None
    }

    fn draw(&mut self) -> Candidate {
        let seed = self.next_seed;
        self.next_seed = seed.wrapping_add(1);
        Candidate { plan: swarm::plan(seed), seed }
    }
}
