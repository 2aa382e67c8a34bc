//! Runs the swarm on mutants.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use reports::{Campaign, Run, Verdict};
use serde::{Deserialize, Serialize};

use crate::choice::{self, Profile};
use crate::error::Error;
use crate::mutant::Mutant;

/// A search that uses this many times its budget in CPU time is stuck.
const PATIENCE: u32 = 4;
/// A deadlock uses no CPU time. The limit of the elapsed time is this many times higher, to allow for a busy machine.
const IDLE_PATIENCE: u32 = 3;
/// A survey tolerates one failed seed per this many passed seeds.
const RUNS_PER_FAILURE: usize = 500;
/// The memory of one search, in KiB. A mutant may allocate without end.
const MEMORY_KIB_MAX: u64 = 6 << 20;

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

/// The build with all mutants, and its behaviour without any.
pub(crate) struct Simulator {
    program: PathBuf,
    folder: PathBuf,
    /// The hash of the events of each seed.
    digests: BTreeMap<u64, String>,
    profiles: BTreeMap<u64, Profile>,
    /// The seeds in which each mutant would change a result, by the mutant's name.
    seeds: BTreeMap<String, Vec<u64>>,
}

impl Simulator {
    /// Runs the first `count` seeds without a mutant, unless this program has already done so.
    pub(crate) fn survey(program: PathBuf, folder: &Path, count: u32) -> Result<Self, Error> {
        let reports = folder.join(format!("survey-{count}"));
        let (lines, records) = (reports.join("mutants.txt"), reports.join("campaign.json"));
        let modified = |path: &Path| fs::metadata(path).and_then(|file| file.modified()).ok();
        if modified(&records) < modified(&program) {
            eprintln!("running {count} seeds without a mutant");
            renew(&reports)?;
            let mut command = simulator(&program, &reports, None);
            command.args(["swarm", "--seeds", &format!("0..{count}")]).env("MUTANT_SURVEY", &lines);
            command.status().map_err(Error::at(&program))?;
        }
        let (failed, runs): (Vec<_>, Vec<_>) =
            read_runs(&reports)?.into_iter().partition(has_failed);
        if failed.len() > runs.len() / RUNS_PER_FAILURE {
            return Err(Error::TreeFails(failed[0].seed));
        }
        if runs.len() + failed.len() < count as usize {
            return Err(Error::malformed(&records, "the survey was stopped; delete this file"));
        }
        for run in failed {
            eprintln!("warning: seed {} fails without a mutant, so no search uses it", run.seed);
        }
        let mut seeds = BTreeMap::<String, Vec<u64>>::new();
        for line in fs::read_to_string(&lines).map_err(Error::at(&lines))?.lines() {
            // The simulator names the thread of each run after its seed.
            if let Some((name, seed)) = line.split_once(" seed ") {
                seeds.entry(name.to_owned()).or_default().extend(seed.parse::<u64>());
            }
        }
        seeds.values_mut().for_each(|seeds| seeds.sort_unstable());
        let profiles = choice::profiles(&runs);
        let digests = runs.into_iter().map(|run| (run.seed, run.digest)).collect();
        Ok(Self { program, folder: folder.to_owned(), digests, profiles, seeds })
    }

    /// Searches for the mutants on all processors, and passes each result to `done`.
    pub(crate) fn search(
        &self,
        mutants: &[Mutant],
        budget: Duration,
        done: impl FnMut(&Mutant, Fate) -> Result<(), Error> + Send,
    ) -> Result<(), Error> {
        let shared = Mutex::new((mutants.iter(), done));
        let lock = || shared.lock().unwrap_or_else(PoisonError::into_inner);
        let next = || lock().0.next();
        let work = || -> Result<(), Error> {
            while let Some(mutant) = next() {
                let fate = self.fate(mutant, budget)?;
                lock().1(mutant, fate)?;
            }
            Ok(())
        };
        let jobs = thread::available_parallelism().map_or(1, usize::from);
        thread::scope(|scope| {
            let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
            workers.into_iter().try_for_each(|worker| worker.join().expect("no search panics"))
        })
    }

    fn fate(&self, mutant: &Mutant, budget: Duration) -> Result<Fate, Error> {
        let reaching = self.seeds.get(&mutant.name()).into_iter().flatten();
        let usable = reaching.filter_map(|seed| Some((*seed, self.profiles.get(seed)?)));
        let (seeds, expected) = choice::choose(usable.collect(), budget);
        if seeds.is_empty() {
            return Ok(Fate::NotReached);
        }
        let reports = self.folder.join("runs").join(mutant.name());
        renew(&reports)?;
        let limit = expected.max(budget) * PATIENCE;
        let mut command = simulator(&self.program, &reports, Some(limit));
        command.args(["--jobs", "1", "scripted", "--stop-at-first"]).env("MUTANT", mutant.name());
        let log = reports.with_extension("log");
        command.args(seeds.iter().map(|seed| format!("swarm:{seed}")));
        command.stderr(fs::File::create(&log).map_err(Error::at(&log))?);
        let status =
            run_within(&mut command, limit * IDLE_PATIENCE).map_err(Error::at(&self.program))?;
        let Some(status) = status.filter(|status| status.code().is_some()) else {
            return Ok(Fate::Stuck);
        };
        if !reports.join("campaign.json").exists() {
            let output =
                format!("{status} with the mutant {}; see {}", mutant.name(), log.display());
            return Err(Error::Program { program: "cargo sim", output });
        }
        let runs = read_runs(&reports)?;
        let Some(place) = runs.iter().position(has_failed) else {
            let changed = runs.iter().filter(|run| run.digest != self.digests[&run.seed]);
            return Ok(Fate::Survived { seeds: runs.len(), changed: changed.count() });
        };
        let checker = runs[place].findings.first().map(|finding| finding.checker.clone());
        let millis = runs[..=place].iter().map(|run| run.wall_us / 1_000).sum();
        Ok(Fate::Found { seed: runs[place].seed, checker: checker.unwrap_or_default(), millis })
    }
}

fn has_failed(run: &Run) -> bool {
    matches!(run.verdict, Verdict::Violation | Verdict::HarnessError)
}

fn simulator(program: &Path, reports: &Path, cpu: Option<Duration>) -> Command {
    let cpu = cpu.map_or_else(String::new, |limit| format!("ulimit -t {};", limit.as_secs()));
    let mut command = Command::new("sh");
    command
        .arg("-c")
        .arg(format!("ulimit -c 0; ulimit -d {MEMORY_KIB_MAX}; {cpu} exec \"$0\" \"$@\""));
    command.arg(program).arg("--no-rerun").arg("--report-dir").arg(reports);
    command.env_remove("MUTANT").env_remove("MUTANT_SURVEY").stdout(Stdio::null());
    command
}

/// Returns `None` if the command had to be killed.
fn run_within(command: &mut Command, limit: Duration) -> std::io::Result<Option<ExitStatus>> {
    let (start, mut child) = (Instant::now(), command.spawn()?);
    while start.elapsed() < limit {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        thread::sleep(Duration::from_millis(20));
    }
    child.kill()?;
    child.wait().map(|_| None)
}

/// Makes `folder` an empty folder.
fn renew(folder: &Path) -> Result<(), Error> {
    if folder.exists() {
        fs::remove_dir_all(folder).map_err(Error::at(folder))?;
    }
    fs::create_dir_all(folder).map_err(Error::at(folder))
}

fn read_runs(reports: &Path) -> Result<Vec<Run>, Error> {
    let path = reports.join("campaign.json");
    let json = fs::read(&path).map_err(Error::at(&path))?;
    let campaign: Campaign =
        serde_json::from_slice(&json).map_err(|error| Error::malformed(&path, error))?;
    Ok(campaign.scenarios.into_iter().flat_map(|scenario| scenario.runs).collect())
}
