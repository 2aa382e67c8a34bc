//! Runs seeds with all switches off, or with one switch on.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use reports::{Results, Run, Verdict};
use serde::{Deserialize, Serialize};

use crate::error::{MutantError, Result};
use crate::workshop::Workshop;

pub(crate) const SWARM: &str = "swarm";
/// A search that uses this many times its expected CPU time is stuck.
pub(crate) const PATIENCE: u32 = 4;
/// The CPU time after which a program is stuck, if no survey tells what to expect.
pub(crate) const CPU_MAX: Duration = Duration::from_secs(900);
/// A deadlock uses no CPU time. The limit of the elapsed time is this many times higher, to allow for a busy machine.
const IDLE_PATIENCE: u32 = 3;
/// The memory of one search, in KiB. A mutant may allocate without end.
const MEMORY_KIB_MAX: u64 = 6 << 20;
/// The most seeds that one process of a survey runs.
pub(crate) const BATCH: u64 = 20;
/// The simulator's exit code for an unknown scenario.
const INVALID_INPUT: i32 = 4;

/// The runs of one process.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Batch {
    pub(crate) runs: BTreeMap<u64, Run>,
    /// Whether the process hung, aborted or ran out of memory.
    pub(crate) is_stuck: bool,
    /// The CPU time per elapsed time.
    cpu_share: f64,
    /// The lines of the switches: an id, and the thread that reached it.
    probes: String,
}

impl Batch {
    pub(crate) fn cpu(&self, seed: u64) -> Duration {
        let micros = self.runs.get(&seed).map_or(0, |run| run.wall_us);
        Duration::from_micros(micros).mul_f64(self.cpu_share)
    }

    /// The run of a seed, unless it failed.
    pub(crate) fn passed(&self, seed: u64) -> Option<&Run> {
        self.runs.get(&seed).filter(|run| !has_failed(run))
    }

    /// The seeds of a survey that passed and reached a switch.
    pub(crate) fn reaching(&self, id: u32) -> Vec<u64> {
        let id = format!("{id:08x} ");
        // The simulator names the thread of a run after its seed. Another thread may have worked for any run.
        let seed = |thread: &str| thread.strip_prefix("seed ")?.parse().ok();
        let threads = self.probes.lines().filter_map(|line| line.strip_prefix(&id));
        let seeds: Vec<_> =
            threads.map(|it| seed(it).filter(|seed| self.runs.contains_key(seed))).collect();
        let reaches = |seed: &u64| seeds.contains(&Some(*seed)) || seeds.contains(&None);
        let passed = self.runs.keys().copied().filter(|seed| self.passed(*seed).is_some());
        passed.filter(reaches).collect()
    }
}

pub(crate) fn has_failed(run: &Run) -> bool {
    matches!(run.verdict, Verdict::Violation | Verdict::HarnessError)
}

/// Splits the seeds of a survey. The first parts are small, because a script often finds its mutant at once.
pub(crate) fn batches(seeds: Range<u64>) -> impl Iterator<Item = Range<u64>> {
    let Range { start: first, end } = seeds;
    let from = move |at: u64| (at < end).then(|| at..end.min(at + (at - first).clamp(2, BATCH)));
    std::iter::successors(from(first), move |batch| from(batch.end))
}

/// The runs with all switches off. All mutants of a scenario share them.
#[derive(Debug, Clone, Default)]
pub struct Passed {
    batches: Arc<Mutex<BTreeMap<String, Arc<Slot>>>>,
}

type Slot = Mutex<Option<Arc<Batch>>>;

impl Workshop {
    /// Runs seeds with all switches off, unless this build has already done so.
    pub(crate) fn survey(&self, name: &str, seeds: Range<u64>, all: &Passed) -> Result<Arc<Batch>> {
        let key = format!("{}-{}-{}", file_name(name), seeds.start, seeds.end);
        let path = self.folder.join(format!("runs/{key}.json"));
        let mut batches = all.batches.lock().unwrap_or_else(PoisonError::into_inner);
        let slot = Arc::clone(batches.entry(key).or_default());
        drop(batches);
        let mut slot = slot.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(batch) = &*slot {
            return Ok(Arc::clone(batch));
        }
        let modified = |path: &Path| fs::metadata(path).and_then(|file| file.modified()).ok();
        let script = self.folder.join("source").join(name);
        let is_current = modified(&path) > modified(&self.program()).max(modified(&script));
        let saved = fs::read(&path).ok().filter(|_| is_current);
        let batch = if let Some(Ok(batch)) = saved.map(|json| serde_json::from_slice(&json)) {
            batch
        } else {
            let list: Vec<u64> = seeds.clone().collect();
            let batch = self.simulate(None, name, &list, CPU_MAX)?;
            let json = serde_json::to_vec(&batch).expect("the keys are numbers");
            fs::write(&path, json).map(|()| batch).map_err(MutantError::at(&path))?
        };
        for seed in seeds.filter(|seed| batch.passed(*seed).is_none()) {
            eprintln!("warning: {name}:{seed} fails without a mutant, so no search uses it");
        }
        Ok(Arc::clone(slot.insert(Arc::new(batch))))
    }

    /// Runs seeds with all switches off, or with the switch `id` on until the first violation.
    pub(crate) fn simulate(
        &self,
        id: Option<u32>,
        scenario: &str,
        seeds: &[u64],
        cpu: Duration,
    ) -> Result<Batch> {
        let Some(first) = seeds.first() else { return Ok(Batch::default()) };
        let own = id.map_or(format!("{}-{first}", file_name(scenario)), |id| format!("{id:08x}"));
        let reports = &self.folder.join("runs").join(own);
        drop(fs::remove_dir_all(reports));
        fs::create_dir_all(reports).map_err(MutantError::at(reports))?;
        let (probes, log) = (reports.join("probes.txt"), reports.join("log.txt"));
        let mut command = limited(&self.program(), id, cpu);
        command.current_dir(self.folder.join("source")).arg("--report-dir").arg(reports);
        // A mutant need not be deterministic.
        command.args(["--no-rerun", "--jobs", "1", "scripted"]).args(id.map(|_| "--stop-at-first"));
        command.args(seeds.iter().map(|seed| format!("{scenario}:{seed}")));
        command.envs(id.is_none().then_some(("MUTANT_SURVEY", &probes)));
        let start = Instant::now();
        let Finished { code, cpu, output } = finish(&mut command, &log, cpu)?;
        let cpu_share = cpu.div_duration_f64(start.elapsed()).min(1.0);
        if code == Some(INVALID_INPUT) {
            return Err(MutantError::Records(output.trim().replace('\n', "; ")));
        }
        let unreadable =
            |why: String| MutantError::Records(format!("{why}; see {}", log.display()));
        let results = Results::read(&reports.join("results.jsonl"));
        let runs = results.map_err(|error| unreadable(error.to_string()))?.runs;
        let runs: BTreeMap<_, _> = runs.into_iter().map(|(_, run)| (run.seed, run)).collect();
        let is_found = id.is_some() && runs.values().any(|run| run.verdict == Verdict::Violation);
        let is_cut = runs.len() < seeds.len() && !is_found;
        if is_cut && code.is_some_and(|code| code != i32::from(Verdict::HarnessError.exit_code())) {
            return Err(unreadable("it was stopped".to_owned()));
        }
        let probes = fs::read_to_string(&probes).unwrap_or_default();
        Ok(Batch { is_stuck: is_cut, runs, cpu_share, probes })
    }
}

/// A scenario may be the path of a script.
fn file_name(scenario: &str) -> String {
    scenario.replace(['/', '.'], "_")
}

/// A command with limited memory and CPU time, and with the switch `id` on.
pub(crate) fn limited(program: &Path, id: Option<u32>, cpu: Duration) -> Command {
    let limits = format!("ulimit -c 0; ulimit -d {MEMORY_KIB_MAX}; ulimit -t {}", cpu.as_secs());
    let mut command = Command::new("sh");
    command.arg("-c").arg(format!("{limits}; exec \"$0\" \"$@\"")).arg(program);
    command.env_remove("MUTANT").env_remove("MUTANT_SURVEY");
    command.envs(id.map(|id| ("MUTANT", format!("{id:08x}"))));
    command
}

pub(crate) struct Finished {
    /// `None` after a signal.
    pub(crate) code: Option<i32>,
    /// Without `/proc`, this is the elapsed time.
    pub(crate) cpu: Duration,
    pub(crate) output: String,
}

/// Runs a command, and kills it if it deadlocks.
pub(crate) fn finish(command: &mut Command, log: &Path, limit: Duration) -> Result<Finished> {
    let spawn = |file: File| command.stdout(file.try_clone()?).stderr(file).spawn();
    let mut child = File::create(log).and_then(spawn).map_err(MutantError::at(log))?;
    let start = Instant::now();
    loop {
        let cpu = cpu_time(child.id()).unwrap_or_else(|| start.elapsed());
        if let Some(status) = child.try_wait().map_err(MutantError::at(log))? {
            let output = String::from_utf8_lossy(&fs::read(log).unwrap_or_default()).into_owned();
            return Ok(Finished { code: status.code(), cpu, output });
        } else if start.elapsed() > limit * IDLE_PATIENCE {
            drop(child.kill());
        }
        thread::sleep(Duration::from_millis(20));
    }
}

fn cpu_time(process: u32) -> Option<Duration> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    // The times in user and kernel mode, in hundredths of a second.
    let times = stat.rsplit_once(") ")?.1.split(' ').skip(11).take(2);
    Some(Duration::from_millis(10 * times.flat_map(str::parse::<u64>).sum::<u64>()))
}
