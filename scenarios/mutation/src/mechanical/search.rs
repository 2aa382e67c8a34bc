//! Runs a mechanical mutant with a varied choice of the swarm seeds that reach it.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::choice::{self, Profile};
use crate::error::Result;
use crate::simulator::{self, Batch, PATIENCE, Passed, SWARM, has_failed};
use crate::workshop::Workshop;

/// A survey tolerates one failed seed per this many passed seeds.
const RUNS_PER_FAILURE: usize = 500;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Fate {
    Found {
        seed: u64,
        checker: String,
        millis: u64,
    },
    /// The simulator hung or ran out of memory.
    Stuck,
    /// `changed` counts the runs whose events differ from those without the mutant.
    Survived {
        seeds: usize,
        changed: usize,
    },
    /// The mutant changes no result in any seed of the survey.
    NotReached,
}

impl Fate {
    pub(crate) fn is_found(&self) -> bool {
        matches!(self, Self::Found { .. } | Self::Stuck)
    }
}

impl fmt::Display for Fate {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Found { seed, checker, .. } => write!(out, "found by {checker} in seed {seed}"),
            Self::Stuck => write!(out, "hangs or exhausts the memory"),
            Self::Survived { seeds, changed } => {
                write!(out, "survived {seeds} seeds, and changed {changed}")
            }
            Self::NotReached => write!(out, "not reached"),
        }
    }
}

/// The first seeds of the swarm, with all switches off.
pub(super) struct Survey {
    batches: Vec<Arc<Batch>>,
    profiles: BTreeMap<u64, Profile>,
}

impl Survey {
    pub(super) fn run(workshop: &Workshop, count: u64) -> Result<Self, Box<dyn Error>> {
        eprintln!("running {count} seeds without a mutant");
        let ranges: Vec<_> = simulator::batches(0..count).collect();
        let (passed, mut batches, mut failed) = (Passed::default(), Vec::new(), Vec::new());
        let survey = |seeds: &Range<u64>| workshop.survey(SWARM, seeds.clone(), &passed);
        workshop.in_parallel(&ranges, survey, |seeds, batch| {
            failed.extend(seeds.clone().filter(|seed| batch.passed(*seed).is_none()));
            batches.push(batch);
            Ok(())
        })?;
        if failed.len() > (count as usize - failed.len()) / RUNS_PER_FAILURE {
            let replay = format!("cargo sim -- run swarm --seed {}", failed[0]);
            return Err(format!("a seed fails without a mutant; fix that first: {replay}").into());
        }
        batches.sort_by_key(|batch| batch.runs.keys().next().copied());
        let profiles = choice::profiles(batches.iter().flat_map(|batch| batch.runs.values()));
        Ok(Self { batches, profiles })
    }

    pub(super) fn fate(&self, workshop: &Workshop, id: u32, budget: Duration) -> Result<Fate> {
        let reaching = self.batches.iter().flat_map(|batch| batch.reaching(id));
        let (seeds, expected) =
            choice::choose(reaching.map(|seed| (seed, &self.profiles[&seed])).collect(), budget);
        if seeds.is_empty() {
            return Ok(Fate::NotReached);
        }
        let batch = workshop.simulate(Some(id), SWARM, &seeds, expected.max(budget) * PATIENCE)?;
        let (mut millis, mut changed) = (0, 0);
        for run in seeds.iter().filter_map(|seed| batch.runs.get(seed)) {
            millis += run.wall_us / 1_000;
            if has_failed(run) {
                let checker = run.findings.first().map(|finding| finding.checker.clone());
                let (seed, checker) = (run.seed, checker.unwrap_or_default());
                return Ok(Fate::Found { seed, checker, millis });
            }
            let plain = self.batches.iter().find_map(|batch| batch.runs.get(&run.seed));
            changed += usize::from(plain.is_some_and(|plain| plain.digest != run.digest));
        }
        let survived = Fate::Survived { seeds: seeds.len(), changed };
        Ok(if batch.is_stuck { Fate::Stuck } else { survived })
    }
}
