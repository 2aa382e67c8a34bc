//! Runs seeds or tests until they find a patch.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use reports::{Run, Verdict};

use super::patch::{Misfit, Mutant, TEST};
use crate::error::{MutantError, Result};
use crate::simulator::{self, BATCH, CPU_MAX, PATIENCE, Passed};
use crate::workshop::Workshop;

/// The distance between the first seeds of a mutant's campaigns, so that their seed ranges do not overlap.
const CAMPAIGN_SEEDS: u64 = 1 << 20;
/// A search tolerates one seed in this many that fails with all switches off.
const SEEDS_PER_FAILURE: u64 = 10;
/// A mutant may make a short run many times longer, so no batch is expected to be shorter than this.
const EXPECTED_MIN: Duration = Duration::from_secs(15);
/// Stands for the checker if a process hangs, aborts or exhausts its memory.
const STUCK: &str = "hang or abort";

/// The seeds for testing a mutant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Trial {
    pub first: u64,
    /// The maximum number of seeds per campaign.
    pub seeds: u64,
    /// The number of campaigns, each with its own seeds.
    pub campaigns: u64,
}

/// How a campaign found a mutant.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Kill {
    /// The number of seeds that the campaign needed, including the seed that failed.
    pub seeds: u64,
    pub seed: u64,
    /// The checker, or the test that failed.
    pub checker: String,
    /// The simulated time of the runs counted in `seeds`, in microseconds.
    pub simulated_us: u64,
    /// Their real time, in microseconds.
    pub wall_us: u64,
}

/// The result of testing a mutant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fate {
    Killed(Vec<Kill>),
    /// A campaign missed the mutant. The list has the earlier campaigns, which all found it.
    Survived(Vec<Kill>),
    /// This seed and too many others fail without the mutant.
    TreeFails(u64),
    DoesNotApply(String),
    DoesNotBuild(String),
}

impl From<Misfit> for Fate {
    fn from(misfit: Misfit) -> Self {
        match misfit {
            Misfit::DoesNotApply(why) => Self::DoesNotApply(why),
            Misfit::DoesNotBuild(why) => Self::DoesNotBuild(why),
        }
    }
}

/// What a search spent. A skipped seed counts with its time in the survey, so skipping does not change a result.
#[derive(Debug, Default)]
pub(super) struct Effort {
    /// The limit of each campaign, in seconds.
    pub(super) cpu_max: Option<u64>,
    pub(super) cpu: Duration,
    /// The seeds of the last campaign, and how many of them reached the mutant.
    pub(super) seeds: u64,
    pub(super) reaching: u64,
}

impl Workshop {
    /// Runs the trial's campaigns, until one of them misses the mutant.
    pub fn try_out(&self, mutant: &Mutant, trial: &Trial, passed: &mut Passed) -> Result<Fate> {
        self.fate(mutant, trial, passed, &mut Effort::default())
    }

    pub(super) fn fate(
        &self,
        mutant: &Mutant,
        trial: &Trial,
        passed: &Passed,
        effort: &mut Effort,
    ) -> Result<Fate> {
        if let Some(misfit) = self.build()?.get(&mutant.id()) {
            return Ok(misfit.clone().into());
        }
        if let Some(words) = mutant.scenario.strip_prefix(TEST) {
            return self.test(mutant.id(), words, effort);
        }
        let mut kills = Vec::new();
        for campaign in 0..trial.campaigns {
            let first = trial.first.saturating_add(campaign * CAMPAIGN_SEEDS);
            match self.campaign(mutant, &Trial { first, ..*trial }, passed, effort) {
                Ok(Fate::Killed(kill)) => kills.extend(kill),
                Ok(Fate::Survived(_)) => return Ok(Fate::Survived(kills)),
                Ok(fate) => return Ok(fate),
                Err(MutantError::Records(why)) => return Ok(Fate::DoesNotApply(why)),
                Err(error) => return Err(error),
            }
        }
        Ok(Fate::Killed(kills))
    }

    fn campaign(
        &self,
        mutant: &Mutant,
        trial: &Trial,
        passed: &Passed,
        effort: &mut Effort,
    ) -> Result<Fate> {
        let end = effort.cpu_max.map_or(Duration::MAX, |it| effort.cpu + Duration::from_secs(it));
        let (mut kill, mut failed) = (Kill::default(), 0);
        (effort.seeds, effort.reaching) = (0, 0);
        let mut batches = simulator::batches(trial.first..trial.first.saturating_add(trial.seeds));
        while let Some(seeds) = batches.next().filter(|_| effort.cpu < end) {
            let survey = self.survey(&mutant.scenario, seeds.clone(), passed)?;
            let mut expected = Duration::ZERO;
            let mut seeds: Vec<u64> = seeds.collect();
            seeds.retain(|seed| {
                let begins_in_time = effort.cpu + expected < end;
                expected += survey.cpu(*seed) * u32::from(begins_in_time);
                begins_in_time
            });
            let mut reaching = survey.reaching(mutant.id());
            reaching.retain(|seed| seeds.contains(seed));
            let limit = expected.max(EXPECTED_MIN) * PATIENCE;
            let mutated = self.simulate(Some(mutant.id()), &mutant.scenario, &reaching, limit)?;
            for seed in seeds {
                if effort.cpu >= end {
                    break;
                }
                effort.seeds += 1;
                (kill.seeds, kill.seed) = (effort.seeds, seed);
                let Some(plain) = survey.passed(seed) else {
                    failed += 1;
                    if failed * SEEDS_PER_FAILURE > effort.seeds.max(trial.seeds.min(BATCH)) {
                        return Ok(Fate::TreeFails(seed));
                    }
                    continue;
                };
                effort.reaching += u64::from(reaching.contains(&seed));
                let (batch, run) = match mutated.runs.get(&seed) {
                    Some(run) => (&mutated, run),
                    None if mutated.is_stuck && reaching.contains(&seed) => {
                        return Ok(Fate::Killed(vec![Kill { checker: STUCK.to_owned(), ..kill }]));
                    }
                    None => (&*survey, plain),
                };
                effort.cpu += batch.cpu(seed);
                kill.simulated_us += run.simulated_us;
                kill.wall_us += run.wall_us;
                if let Some(checker) = finder(run) {
                    return Ok(Fate::Killed(vec![Kill { checker, ..kill }]));
                }
            }
        }
        Ok(Fate::Survived(Vec::new()))
    }

    /// Runs the tests that `words` name: a package, then filters. A test must fail only while the switch is on.
    fn test(&self, id: u32, words: &str, effort: &mut Effort) -> Result<Fate> {
        let mut filters = words.split_whitespace();
        let targets = format!("{}--*", filters.next().unwrap_or_default());
        let compiled = self.cargo("build", &["--test", &targets])?;
        if let Some(failure) = compiled.failure {
            return Ok(Fate::DoesNotBuild(failure.lines().next().unwrap_or_default().to_owned()));
        }
        let limit = effort.cpu_max.map_or(CPU_MAX, |it| Duration::from_secs(it) * PATIENCE);
        for program in compiled.programs.iter().filter(|it| it["profile"]["test"] == true) {
            let path = |key: &str| Path::new(program[key].as_str().unwrap_or_default());
            let failures = |on: bool| -> Result<(BTreeSet<String>, Duration)> {
                let mut command = simulator::limited(path("executable"), on.then_some(id), limit);
                command.current_dir(path("manifest_path").with_file_name("")).args(filters.clone());
                let log = self.folder.join(format!("tests-{id:08x}-{on}.txt"));
                let ran = simulator::finish(command.env("PROPTEST_RNG_SEED", "1"), &log, limit)?;
                let failed = ran.output.lines().filter_map(|it| it.strip_suffix(" ... FAILED"));
                let stuck = ran.code.is_none().then_some(STUCK);
                Ok((failed.chain(stuck).map(str::to_owned).collect(), ran.cpu))
            };
            let (failed, cpu) = failures(true)?;
            effort.cpu += cpu;
            let anyway = if failed.is_empty() { continue } else { failures(false)?.0 };
            if let Some(checker) = failed.difference(&anyway).max().cloned()
                && !anyway.contains(STUCK)
            {
                return Ok(Fate::Killed(vec![Kill { checker, ..Kill::default() }]));
            }
        }
        Ok(Fate::Survived(Vec::new()))
    }
}

/// The checker that found the bug. `None` if the run has no violation.
fn finder(run: &Run) -> Option<String> {
    let first = run.findings.first()?;
    // A liveness finding only shows that the cluster made no progress. Other checkers say more about the bug.
    let telling = run.findings.iter().find(|finding| !finding.checker.starts_with("liveness"));
    (run.verdict == Verdict::Violation).then(|| telling.unwrap_or(first).checker.clone())
}
