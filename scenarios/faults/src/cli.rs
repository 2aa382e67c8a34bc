//! The command line.

use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, value_parser};
use client_faults::{Check, Condition, Habits, Monitor, Promise};

use crate::script::{self, Kind, Script};
use crate::{Invalid, Result};

const SEEDS_MAX: u64 = 100_000;

/// Tests programs that use etcd against a cluster with faults
#[derive(Parser)]
#[command(name = "detcd-faults", version = detcd_version::DESCRIPTION, disable_help_subcommand = true)]
pub(crate) enum Cli {
    /// Runs a command against a new cluster for each seed, injects faults, and checks the command's calls
    Run(Box<Run>),
    /// Runs one cluster until Ctrl-C, for manual tests
    Serve(Serve),
    #[command(hide = true)]
    Etcd(Etcd),
}

/// The arguments of the script `etcd`, which `run` writes.
#[derive(Args)]
pub(crate) struct Etcd {
    pub(crate) folder: PathBuf,
    #[arg(last = true)]
    pub(crate) arguments: Vec<String>,
}

#[derive(Args)]
pub(crate) struct Common {
    /// Takes the faults from this file
    #[arg(long, value_name = "FILE")]
    pub(crate) script: Option<PathBuf>,
    /// The size of the cluster: 1, 3 or 5 [default: 3]
    #[arg(long, value_parser = |it: &str| script::parse(it, script::members))]
    members: Option<usize>,
    /// How long faults are injected, from the first call on [default for run: 10s, or as long as a run without faults]
    #[arg(long, value_parser = duration)]
    pub(crate) duration: Option<Duration>,
    /// Serves TLS; ETCD_CACERT names the CA
    #[arg(long)]
    tls: bool,
    /// Serves TLS, and requires the certificate in ETCD_CERT and ETCD_KEY
    #[arg(long)]
    client_cert_auth: bool,
    /// Requires the login in ETCD_USERNAME and ETCD_PASSWORD
    #[arg(long)]
    auth: bool,
    /// A condition that must hold at every revision once it is true, such as 'count /leader/ <= 1'
    #[arg(long, value_name = "CONDITION", value_parser = condition)]
    always: Vec<Condition>,
    /// A condition that must hold after the faults, such as 'key /ready exists'
    #[arg(long, value_name = "CONDITION", value_parser = condition)]
    eventually: Vec<Condition>,
    /// Switches these checks off
    #[arg(long, value_name = "CHECK,...", value_delimiter = ',', value_parser = check)]
    ignore: Vec<&'static str>,
}

#[derive(Args)]
pub(crate) struct Run {
    /// A seed, or a range without its end
    #[arg(long, default_value = "0..20", value_parser = seeds)]
    pub(crate) seeds: Range<u64>,
    /// The command does not exit by itself, so it gets SIGTERM after the checks
    #[arg(long)]
    pub(crate) service: bool,
    /// The number of clusters and commands that run at once [default: 1, or 8 for a service whose copies work side by side]
    #[arg(long, short, value_parser = value_parser!(u8).range(1..=64))]
    pub(crate) jobs: Option<u8>,
    /// The port of the first member, such as 2379; the others take the next ports [default: free ports]
    #[arg(long, value_parser = value_parser!(u16).range(1..=65_530))]
    pub(crate) port: Option<u16>,
    /// Leaves `etcd` in the command's PATH as it is
    #[arg(long)]
    pub(crate) no_stand_in: bool,
    /// Holds the faults back until this condition holds, such as 'key /ready exists'
    #[arg(long, value_name = "CONDITION", value_parser = condition)]
    pub(crate) start_when: Option<Condition>,
    /// Compares a service with a run without faults even if --script gives the faults
    #[arg(long, requires = "service")]
    pub(crate) compare: bool,
    /// Rewrites keys in watched ranges during the faults, so that a watch can miss events
    #[arg(long)]
    pub(crate) traffic: bool,
    /// A shell command that verifies your own invariant on each cluster after a run; it must exit with status 0
    #[arg(long, value_name = "COMMAND")]
    pub(crate) check: Option<String>,
    /// The kinds of random faults, or `all`, or `none` [default: all except restore-snapshot]
    #[arg(long, value_name = "KIND,...", value_delimiter = ',', conflicts_with = "script", value_parser = kind)]
    pub(crate) faults: Vec<&'static str>,
    #[command(flatten)]
    pub(crate) common: Common,
    /// The time that the command has to recover after the faults
    #[arg(long, default_value = "20s", value_parser = duration)]
    pub(crate) recovery: Duration,
    /// The time that a run may take, besides --duration and --recovery [default: three times the run without faults and at least 1m, or 5m without such a run]
    #[arg(long, value_parser = duration)]
    pub(crate) timeout: Option<Duration>,
    /// Continues with the other seeds after a failure
    #[arg(long)]
    pub(crate) keep_going: bool,
    /// The time for shrinking the faults of the first failure; 0s turns shrinking off
    #[arg(long, default_value = "2m", value_parser = |it: &str| script::parse(it, |line| line.duration()))]
    pub(crate) shrink: Duration,
    /// How often the first failure is replayed [default: the number of jobs, from 3 to 8]
    #[arg(long)]
    pub(crate) replays: Option<u8>,
    /// The folder for pages, scripts and junit.xml
    #[arg(long, default_value = "detcd-faults-report", value_name = "FOLDER")]
    pub(crate) report_dir: PathBuf,
    /// Prints the output of the command
    #[arg(long, short)]
    pub(crate) verbose: bool,
    /// The command; it finds the cluster in ETCD_ENDPOINTS and ETCDCTL_ENDPOINTS, or starts `etcd` from its PATH
    #[arg(last = true, required = true)]
    pub(crate) command: Vec<String>,
}

#[derive(Args)]
pub(crate) struct Serve {
    #[command(flatten)]
    pub(crate) common: Common,
    /// Decides the random choices of steps
    #[arg(long, default_value_t = 0)]
    pub(crate) seed: u64,
    /// The port of the first member; the others take the next ports [default: free ports]
    #[arg(long, value_parser = value_parser!(u16).range(1..=65_530))]
    pub(crate) port: Option<u16>,
    /// The port of the control API [default: a free port]
    #[arg(long)]
    pub(crate) control_port: Option<u16>,
    /// Stops when the standard input ends, so that the cluster cannot outlive a parent that holds the pipe
    #[arg(long)]
    pub(crate) until_eof: bool,
}

/// The settings of the flags and the script together. A flag wins.
pub(crate) struct Setup {
    pub(crate) script: Script,
    pub(crate) members: usize,
    pub(crate) duration: Option<Duration>,
    pub(crate) tls: bool,
    pub(crate) client_cert_auth: bool,
    pub(crate) auth: bool,
    pub(crate) promises: Vec<Promise>,
    pub(crate) ignored: Vec<Check>,
    pub(crate) port: Option<u16>,
    pub(crate) control_port: u16,
}

impl Setup {
    pub(crate) fn monitor(&self) -> Monitor {
        Monitor::new(&self.promises, &self.ignored)
    }
}

impl Common {
    pub(crate) fn ignores(&self, check: &str) -> bool {
        self.ignore.contains(&check)
    }

    pub(crate) fn setup(&self, default_duration: Option<Duration>) -> Result<Setup> {
        let path = self.script.clone().unwrap_or_default();
        let invalid = |error| Invalid(format!("{}: {error}", path.display()));
        let script = self.script.as_deref().map_or(Ok(Script::default()), Script::read);
        let script = script.map_err(invalid)?;
        let members = self.members.or(script.members).unwrap_or(3);
        let duration = self.duration.or(script.duration).or(default_duration);
        script.steps(members, duration, 0).map_err(invalid)?;
        let mut promises = script.promises.clone();
        promises.extend(self.always.iter().cloned().map(Promise::Always));
        promises.extend(self.eventually.iter().cloned().map(Promise::Eventually));
        Ok(Setup {
            script,
            members,
            duration,
            tls: self.tls || self.client_cert_auth,
            client_cert_auth: self.client_cert_auth,
            auth: self.auth,
            promises,
            ignored: Check::ALL.iter().copied().filter(|it| self.ignores(it.name())).collect(),
            port: None,
            control_port: 0,
        })
    }
}

fn duration(text: &str) -> Result<Duration, String> {
    script::parse(text, script::duration)
}

fn condition(text: &str) -> Result<Condition, String> {
    script::parse(text, Condition::parse)
}

fn check(text: &str) -> Result<&'static str, String> {
    script::parse(text, |line| {
        let names = Vec::from_iter(Check::ALL.iter().map(|it| it.name()).chain(Habits::CHECKS));
        line.one_of("a check", &names, |name| name)
    })
}

fn kind(text: &str) -> Result<&'static str, String> {
    script::parse(text, |line| {
        let names: Vec<_> = Kind::all().map(Kind::name).chain(["all", "none"]).collect();
        line.one_of("a fault", &names, |name| name)
    })
}

fn seeds(text: &str) -> Result<Range<u64>, String> {
    let range = client_faults::random::seeds(text)
        .filter(|it| !it.is_empty() && it.end - it.start <= SEEDS_MAX);
    range.ok_or_else(|| {
        format!("write a seed such as 7, or a range of 1 to {SEEDS_MAX} seeds such as 0..50")
    })
}

/// Quotes a word for a POSIX shell, if necessary.
pub(crate) fn quoted(word: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_./:,=@+".contains(it);
    match !word.is_empty() && word.chars().all(is_plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}
