//! Runs the selected cases on detcd and etcd alternately, and saves the results.

use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use detcd_api::MESSAGE_BYTES_MAX;
use tokio::signal::unix::{SignalKind, signal};

use crate::cases::{self, CASES, Case, Small, Workload};
use crate::failure::{Result, ensure, in_file};
use crate::flags::CompareFlags;
use crate::metric::Sample;
use crate::process::{Program, Servers};
use crate::report;
use crate::results::{Measured, Run};
use crate::setup::Setup;
use crate::workloads::large_store::{LargeStore, Step};

/// An upper bound for the bytes that a key-value needs in a range response in addition to its value.
const KEY_VALUE_OVERHEAD: u64 = 90;

/// Passes progress and results to `print`. Fails if a case is rejected, but not if a target is missed.
pub(crate) fn run(flags: &CompareFlags, print: &dyn Fn(&str)) -> Result<()> {
    let cases = cases::select(flags)?;
    let setup = Setup::read(&flags.detcd, flags.etcd.as_deref())?;
    let mut programs = vec![Program { name: "detcd", path: std::path::absolute(&flags.detcd)? }];
    if let Some(path) = &flags.etcd {
        programs.push(Program { name: "etcd", path: std::path::absolute(path)? });
    }
    cases.iter().try_for_each(|case| check_requirements(case, flags, &programs))?;
    std::fs::create_dir_all(&flags.folder).map_err(in_file(&flags.folder))?;
    let measured = cases.iter().map(|case| Measured::new(case, flags)).collect();
    let started = UNIX_EPOCH.elapsed()?.as_micros() as u64;
    let run = Run { started, command: command_line(), setup, cases: measured };
    let mut rounds = Rounds { flags, programs: &programs, cases: &cases, run, print };
    rounds.save()?;
    // With a single thread, the requests of all clients on a connection are sent together, which saves system calls.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(until_signal(rounds.run_all()));
    print(&rounds.save()?);
    result?;
    let rejected = rounds.run.cases.iter().filter(|case| case.rejected.is_some());
    let rejected: Vec<_> = rejected.map(|case| case.case.as_str()).collect();
    ensure!(rejected.is_empty(), "rejected cases: {}", rejected.join(", "));
    Ok(())
}

fn check_requirements(case: &Case, flags: &CompareFlags, programs: &[Program]) -> Result<()> {
    match case.workload {
        Workload::Large(Step::WholeScan) => ensure!(
            flags.keys * (u64::from(flags.value_bytes) + KEY_VALUE_OVERHEAD)
                <= MESSAGE_BYTES_MAX as u64,
            "the keys do not fit into one gRPC response of 2 GiB; add --skip scan-whole"
        ),
        Workload::Large(Step::Restore) => {
            ensure!(!flags.variant.discard_snapshot, "--discard-snapshot needs --skip restore");
            for path in programs.iter().map(Program::utility) {
                ensure!(path.is_file(), "{} is missing; add it or --skip restore", path.display());
            }
        }
        _ => {}
    }
    Ok(())
}

/// The command for the report. Absolute paths are replaced with `PATH`, because reports are published.
pub(crate) fn command_line() -> String {
    let arguments = std::env::args_os().skip(1).map(|argument| {
        let argument = argument.to_string_lossy();
        match argument.split_once('/') {
            Some((flag, _)) if flag.is_empty() || flag.ends_with('=') => format!("{flag}PATH"),
            _ => argument.into_owned(),
        }
    });
    let program = PathBuf::from(std::env::args_os().next().unwrap_or_default());
    let name = program.file_name().unwrap_or_default().to_string_lossy();
    format!("{name} {}", arguments.collect::<Vec<_>>().join(" "))
}

/// Drops `work` on SIGINT or SIGTERM, which stops its servers and removes their data.
pub(crate) async fn until_signal(work: impl Future<Output = Result<()>>) -> Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        biased;
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
        result = work => return result,
    }
    Err("interrupted; the completed rounds are saved".into())
}

pub(crate) async fn limited<T>(seconds: u64, work: impl Future<Output = Result<T>>) -> Result<T> {
    let result = tokio::time::timeout(Duration::from_secs(seconds), Box::pin(work)).await;
    result.map_err(|_| format!("no result within the --time-limit of {seconds} s"))?
}

/// The indexes of the servers in the order of a round. The order alternates, so that a gradual change of the
/// machine's speed affects both servers equally.
fn order(round: u64, servers: usize) -> impl Iterator<Item = usize> {
    (0..servers).map(move |position| (position + round as usize) % servers)
}

/// The names and steps of the pending cases and of the cases that they need, in the order in which they run.
fn plan(pending: &[(usize, Step)]) -> Vec<(&'static str, Step)> {
    let steps = CASES.iter().filter_map(|case| {
        let Workload::Large(step) = case.workload else { return None };
        let is_needed = pending.iter().any(|(_, other)| *other == step || other.needs(step));
        is_needed.then_some((case.name, step))
    });
    steps.collect()
}

struct Rounds<'a> {
    flags: &'a CompareFlags,
    programs: &'a [Program],
    /// The selected cases. `run.cases` has their results at the same indexes.
    cases: &'a [&'static Case],
    run: Run,
    print: &'a dyn Fn(&str),
}

impl Rounds<'_> {
    async fn run_all(&mut self) -> Result<()> {
        for (index, case) in self.cases.iter().enumerate() {
            if let Workload::Small(workload) = case.workload {
                self.run_small(index, workload).await?;
                (self.print)(&report::case_text(case, &self.run.cases[index]));
            }
        }
        let large = self.large_steps();
        for round in 0..self.flags.rounds {
            for server in order(round, self.programs.len()) {
                self.run_large(&self.programs[server], round).await?;
            }
        }
        for (index, _) in large {
            (self.print)(&report::case_text(self.cases[index], &self.run.cases[index]));
        }
        Ok(())
    }

    /// Both clusters keep running between rounds. They receive the same operations, so their stores grow equally.
    async fn run_small(&mut self, index: usize, workload: Small) -> Result<()> {
        let (flags, members) = (self.flags, self.cases[index].members);
        let mut clusters: [Option<Servers>; 2] = [None, None];
        for round in 0..flags.rounds {
            for server in order(round, self.programs.len()) {
                let (program, cluster) = (&self.programs[server], &mut clusters[server]);
                let sample = limited(flags.time_limit, async {
                    let is_new = cluster.is_none();
                    let servers = match cluster.take() {
                        Some(servers) => servers,
                        None => workload.start(program, members, flags).await?,
                    };
                    let servers = cluster.insert(servers);
                    if is_new {
                        workload.prepare(servers, flags).await?;
                    }
                    workload.run(servers, flags, round).await
                })
                .await;
                let sample = sample.map_err(|error| match cluster.as_ref() {
                    Some(servers) => format!("{error}{}", servers.log_tails()).into(),
                    None => error,
                });
                if sample.is_err() {
                    // The data may have filled the disk that the results are saved on.
                    clusters = [None, None];
                } else if workload.needs_new_cluster() {
                    *cluster = None;
                }
                self.record(index, program, sample)?;
                if self.run.cases[index].rejected.is_some() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// The index and step of each selected large case that is not rejected.
    fn large_steps(&self) -> Vec<(usize, Step)> {
        let steps = self.cases.iter().enumerate().filter_map(|(index, case)| match case.workload {
            Workload::Large(step) => Some((index, step)),
            Workload::Small(_) => None,
        });
        steps.filter(|(index, _)| self.run.cases[*index].rejected.is_none()).collect()
    }

    /// Runs the large cases on one server. The other server is not running, so it takes no memory or page cache.
    ///
    /// A failed step rejects its case, the cases that need it, and the case whose data it had to verify. The remaining
    /// cases continue on a new store, because the server may be dead or still busy with the failed step.
    async fn run_large(&mut self, program: &Program, round: u64) -> Result<()> {
        let (flags, mut pending) = (self.flags, self.large_steps());
        while !pending.is_empty() {
            let mut store = limited(flags.time_limit, LargeStore::start(program, flags)).await?;
            let (steps, mut unverified) = (plan(&pending), Vec::new());
            for (position, &(name, step)) in steps.iter().enumerate() {
                let next = steps.get(position + 1).map(|(_, next)| *next);
                (self.print)(&format!("round {}, {}: {name}\n", round + 1, program.name));
                match limited(flags.time_limit, store.run(step, next)).await {
                    Ok(sample) if step.is_verified_by(next) => unverified.push((step, sample)),
                    Ok(sample) => {
                        for (done, sample) in unverified.drain(..).chain([(step, sample)]) {
                            for (index, _) in pending.extract_if(.., |(_, other)| *other == done) {
                                self.record(index, program, Ok(sample.clone()))?;
                            }
                        }
                    }
                    Err(error) => {
                        let error = format!("{name}: {error}{}", store.log_tails());
                        // The store may have filled the disk that the results are saved on.
                        drop(store);
                        let depends = |other: Step| {
                            other == step
                                || other.needs(step)
                                || unverified.iter().any(|(earlier, _)| *earlier == other)
                        };
                        for (index, _) in pending.extract_if(.., |(_, other)| depends(*other)) {
                            self.record(index, program, Err(error.as_str().into()))?;
                        }
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    fn record(&mut self, index: usize, program: &Program, sample: Result<Sample>) -> Result<()> {
        self.run.cases[index].add(program.name, sample);
        self.save().map(drop)
    }

    fn save(&self) -> Result<String> {
        report::write(std::slice::from_ref(&self.run), &self.flags.out)
    }
}
