//! Parses and checks the command line.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use jepsen_like::workload::Version;
use scenario_language::Span;

use super::resource_limits::Limits;
use crate::cluster::{Server, which};
use crate::faults::{Abilities, Schedule, draw};
use crate::trials::{SERVER_FLAGS, Trials};

/// The minimum for `--for`. A shorter run would leave almost no time for faults.
const LENGTH_MIN: Duration = Duration::from_secs(10);
const LENGTH_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);
const ROUND_MIN: Duration = Duration::from_secs(10);
/// The maximum for `--round`. It limits memory use, because the history of a round is kept in
/// memory.
const ROUND_MAX: Duration = Duration::from_secs(10 * 60);

/// Tests a cluster of real processes on this machine under load and faults.
///
/// The server is any program with etcd's flags and API. Members listen on 127.0.0.1 and keep their data in a temporary
/// folder, which is removed at the end. Exit codes: 0 pass, 1 violation, 2 inconclusive, 3 the test itself failed.
#[derive(Parser, Debug)]
#[command(name = "jepsen-like", version)]
pub(super) struct Cli {
    #[command(subcommand)]
    pub(super) command: Command,
}

#[derive(Subcommand, Debug)]
pub(super) enum Command {
    /// Injects faults and checks every answer.
    Run(Options),
    /// Like run, but meant for hours. Also fails if a member's resource usage exceeds a limit or
    /// grows steadily.
    Soak(Options),
}

#[derive(Args, Debug)]
pub(super) struct Options {
    /// The server program.
    #[arg(long, default_value = "target/release/detcd")]
    server: PathBuf,
    /// Cluster size: 1, 3 or 5.
    #[arg(long, default_value_t = 3, value_parser = members)]
    members: usize,
    /// How long faults are injected, such as 90s, 10m or 2h.
    #[arg(long = "for", value_name = "TIME", default_value = "10m", value_parser = span)]
    length: Duration,
    /// Seed for the random faults and requests.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Takes the faults from a file, such as the faults.txt of an earlier run.
    #[arg(long, value_name = "FILE")]
    faults: Option<PathBuf>,
    /// Duration of a round. After each round, all faults end, and the members must serve requests
    /// and have the same data.
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = span)]
    round: Duration,
    /// Total requests per second across all clients.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..=5_000))]
    rate: u32,
    /// Extra flag to pass to every member; may be repeated.
    #[arg(long = "server-flag", value_name = "FLAG", allow_hyphen_values = true)]
    server_flags: Vec<String>,
    /// Folder for the report pages.
    #[arg(long, value_name = "FOLDER", default_value = "target/jepsen-reports")]
    report_dir: PathBuf,
    /// Stores all changes with `detcd backup`, and checks restores and an undo after each round (only detcd).
    #[arg(long)]
    backups: bool,
    /// Starts the cluster on this etcd, and moves it with `detcd takeover live` in the first round (only detcd).
    #[arg(long, value_name = "ETCD", conflicts_with_all = ["careless_clients", "damaged_files", "lost_disks"])]
    move_from: Option<PathBuf>,
    #[command(flatten)]
    trials: Trials,
    #[command(flatten)]
    limits: Limits,
}

/// The validated options of a run.
#[derive(Debug)]
pub(super) struct Settings {
    /// Whether the members' resource usage is checked for limits and steady growth.
    pub(super) is_soak: bool,
    pub(super) server: Server,
    /// The etcd that the members run until the live move.
    pub(super) move_from: Option<Server>,
    pub(super) members: usize,
    pub(super) length: Duration,
    pub(super) round: Duration,
    pub(super) seed: u64,
    pub(super) rate: u32,
    pub(super) schedule: Schedule,
    /// The schedule as text.
    pub(super) script: String,
    /// The file of the schedule; `None` if the schedule was drawn from the seed.
    pub(super) faults: Option<PathBuf>,
    pub(super) veteran: Option<usize>,
    /// The library that steps wall clocks; `None` if the schedule steps none.
    pub(super) clock_library: Option<PathBuf>,
    pub(super) report_dir: PathBuf,
    pub(super) backups: bool,
    pub(super) trials: Trials,
    pub(super) limits: Limits,
}

impl Options {
    fn server(&self) -> Result<Server, String> {
        if self.trials.need_peers() && self.members == 1 {
            return Err("--damaged-files and --lost-disks need 3 or 5 members".to_owned());
        }
        let mut flags = self.server_flags.clone();
        for default in SERVER_FLAGS.into_iter().filter(|_| self.trials.any()) {
            if flags.iter().all(|flag| flag.split('=').next() != default.split('=').next()) {
                flags.push(default.to_owned());
            }
        }
        let server = Server::find(&self.server, &flags).map_err(|it| it.to_string())?;
        match (
            self.trials.flags().next().or(self.backups.then_some("--backups")),
            server.etcd_release(),
        ) {
            (Some(flag), Some(_)) => Err(format!("{flag} works only with detcd")),
            _ => Ok(server),
        }
    }

    fn etcd(&self, server: &Server) -> Result<Option<Server>, String> {
        let Some(path) = &self.move_from else { return Ok(None) };
        if server.etcd_release().is_some() {
            return Err("--move-from needs detcd as --server".to_owned());
        }
        let etcd = Server::find(path, server.flags()).map_err(|it| format!("--move-from: {it}"))?;
        let movable = Version::new(3, 5, 0)..Version::new(3, 8, 0);
        match etcd.etcd_version().filter(|it| movable.contains(it)) {
            None => Err(format!("--move-from needs etcd 3.5 to 3.7, not {}", etcd.title())),
            Some(version) if self.members == 1 && version < Version::new(3, 5, 5) => {
                Err("--move-from needs etcd 3.5.5 or later for a single member".to_owned())
            }
            Some(_) => Ok(Some(etcd)),
        }
    }

    pub(super) fn settings(self, is_soak: bool) -> Result<Settings, String> {
        if !(LENGTH_MIN..=LENGTH_MAX).contains(&self.length) {
            return Err("--for must be from 10s to 168h".to_owned());
        }
        if !(ROUND_MIN..=ROUND_MAX).contains(&self.round) {
            return Err("--round must be from 10s to 10m".to_owned());
        }
        let server = self.server()?;
        let move_from = self.etcd(&server)?;
        let has_tracer = which("strace").is_some();
        if !has_tracer {
            super::complain("strace is not installed: there will be no slow and no failing disks");
        }
        // A soak test never restarts one of the members, because restarts would hide a slow leak.
        let veteran = (is_soak && self.members > 1)
            .then(|| usize::try_from(self.seed % self.members as u64).unwrap_or_default() + 1);
        let clock_library = server.clock_library();
        if let (Err(reason), None) = (&clock_library, &self.faults) {
            super::complain(&format!("{reason}: there will be no clock steps"));
        }
        let can_step_clocks = clock_library.is_ok();
        let abilities = Abilities { members: self.members, has_tracer, can_step_clocks, veteran };
        let (schedule, script) = match &self.faults {
            Some(file) => read_schedule(file, self.members)?,
            None => {
                let schedule = rounds(self.seed, &abilities, self.length, self.round);
                let script = schedule.to_string();
                (schedule, script)
            }
        };
        let clock_library = schedule.steps_clocks().then_some(clock_library).transpose();
        let clock_library = clock_library
            .map_err(|reason| format!("--faults contains `step-clock`, but {reason}"))?;
        Ok(Settings {
            is_soak,
            server,
            move_from,
            faults: self.faults,
            members: self.members,
            length: self.length,
            round: self.round,
            seed: self.seed,
            rate: self.rate,
            schedule,
            script,
            veteran,
            clock_library,
            report_dir: self.report_dir,
            backups: self.backups,
            trials: self.trials,
            limits: self.limits,
        })
    }
}

/// Draws faults for every round. All faults of a round end before the round does.
fn rounds(seed: u64, abilities: &Abilities, length: Duration, round: Duration) -> Schedule {
    let mut schedule = Schedule::default();
    let mut start = Duration::ZERO;
    for number in 0_u64.. {
        if start >= length {
            break;
        }
        let drawn = draw(seed.wrapping_add(number << 32), abilities, round.min(length - start));
        schedule.steps.extend(drawn.steps.into_iter().map(|mut step| {
            step.at += start;
            step
        }));
        start += round;
    }
    schedule
}

fn read_schedule(file: &PathBuf, members: usize) -> Result<(Schedule, String), String> {
    let named = |reason: String| format!("--faults {}: {reason}", file.display());
    let text = std::fs::read_to_string(file).map_err(|error| named(error.to_string()))?;
    let schedule = Schedule::parse(&text, members).map_err(|error| named(error.to_string()))?;
    Ok((schedule, text))
}

fn members(text: &str) -> Result<usize, String> {
    match text {
        "1" | "3" | "5" => Ok(usize::from(text.as_bytes()[0] - b'0')),
        _ => Err("a cluster has 1, 3 or 5 members".to_owned()),
    }
}

/// Parses a time such as 90s, 10m or 2h.
fn span(text: &str) -> Result<Duration, String> {
    let time = Span::parse(text, &["s", "m", "h"]).filter(|time| !time.is_zero());
    time.ok_or_else(|| "write a positive duration, such as 90s, 10m or 2h".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_units() {
        assert_eq!(span("90s"), Ok(Duration::from_secs(90)));
        assert_eq!(span("2h"), Ok(Duration::from_secs(7_200)));
        assert!(span("10").is_err() && span("0s").is_err() && span("-1s").is_err());
    }

    #[test]
    fn no_fault_crosses_the_end_of_a_round() {
        let abilities =
            Abilities { members: 3, has_tracer: true, can_step_clocks: true, veteran: Some(1) };
        let round = Duration::from_secs(60);
        let schedule = rounds(5, &abilities, 10 * round, round);
        let number = |at: Duration| at.as_millis() / round.as_millis();
        assert!(schedule.steps.iter().all(|it| number(it.at) == number(it.at + it.lasting)));
        assert_eq!(schedule.steps.last().map(|step| number(step.at)), Some(9));
    }
}
