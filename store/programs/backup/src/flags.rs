//! The command line of `detcd backup`.

use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use chrono::{DateTime, Utc};
use clap::error::ErrorKind;
use clap::{Arg, Args, CommandFactory as _, Parser, Subcommand};
use detcd_backup_policy::changes::Moment;
use detcd_backup_policy::parse_label;
use detcd_ctl::cli::{Global, plain_switches};
use detcd_ctl::{duration, environment, offline};

use crate::output::message;
use crate::s3_settings::S3Flags;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const DAYS_MAX: u32 = 36_500;
/// Flags that are inherited from `detcdctl` and `detcdutl` but have no effect on backups. The help text hides them.
const UNUSED: [&str; 7] = [
    "debug",
    "hex",
    "initial-memory-map-size",
    "max-recv-bytes",
    "max-request-bytes",
    "skip-hash-check",
    "write-out",
];

/// Saves verified snapshots in a folder or an S3 bucket, and restores them
#[derive(Parser, Debug)]
#[command(name = "detcd backup", bin_name = "detcd backup", no_binary_name = true)]
#[command(args_override_self = true)]
pub struct Command {
    #[command(subcommand)]
    pub(crate) action: Action,
}

#[derive(Subcommand, Debug)]
pub(crate) enum Action {
    /// Save a backup, once or on a schedule, and remove old ones
    Save(Box<Save>),
    /// List the backups, oldest first, and the moments that their changes restore
    List(Box<List>),
    /// Check that the newest backup can be restored
    Verify(Box<Verify>),
    /// Create a data directory from the newest good backup, or for any moment
    Restore(Box<Restore>),
    /// Show and then undo the changes below a prefix since a moment, on a running cluster
    Undo(Box<Undo>),
}

#[derive(Args, Debug)]
pub(crate) struct LocationFlags {
    /// A folder, or s3://BUCKET/PREFIX
    pub(crate) location: String,
    /// Start of the file names, which tells clusters in one location apart (default for save: etcd)
    #[arg(long, value_parser = parse_label)]
    pub(crate) label: Option<String>,
    #[command(flatten)]
    pub(crate) s3: S3Flags,
}

#[derive(Args, Debug)]
#[command(mut_args = hide_unused)]
pub(crate) struct Save {
    /// Keep running, and save one backup in each period, such as 30m, 6h or 1d
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) every: Option<Duration>,
    /// Also store the changes between the backups, so that any moment can be restored
    #[arg(long, requires = "every")]
    pub(crate) changes: bool,
    /// Keep this many of the newest backups (default: all)
    #[arg(long, value_name = "COUNT", value_parser = parse_count)]
    pub(crate) keep: Option<NonZeroUsize>,
    /// Keep the backups of this period, such as 7d; with --keep, a backup stays if either flag keeps it
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) keep_for: Option<Duration>,
    /// Time limit for one backup
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "1h")]
    pub(crate) timeout: Duration,
    #[command(flatten)]
    pub(crate) place: LocationFlags,
    #[command(flatten, next_help_heading = "Cluster (also from ETCDCTL_* variables)")]
    pub(crate) cluster: Global,
}

#[derive(Args, Debug)]
pub(crate) struct List {
    /// List the moments by the names of the files, without checking that they can be restored
    #[arg(long)]
    pub(crate) quick: bool,
    #[command(flatten)]
    pub(crate) place: LocationFlags,
}

#[derive(Args, Debug)]
pub(crate) struct Verify {
    /// Check all backups
    #[arg(long)]
    pub(crate) all: bool,
    /// Also fail if the newest restorable moment, in a snapshot or in the changes, is older than this
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) max_age: Option<Duration>,
    /// Also fail if the newest snapshot is older than this
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) max_snapshot_age: Option<Duration>,
    /// Write the result and the age of the newest restorable moment to this file, for Prometheus
    #[arg(long, value_name = "FILE")]
    pub(crate) metrics_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) place: LocationFlags,
}

#[derive(Args, Debug)]
#[group(skip)]
#[command(mut_args = hide_unused, mut_arg("arguments", as_backup_name))]
pub(crate) struct Restore {
    /// Restore a moment from the stored changes: a revision, a time such as 2026-01-31T12:00:00Z, or latest
    #[arg(long, value_name = "MOMENT", value_parser = parse_moment)]
    #[arg(conflicts_with_all = ["before", "arguments"])]
    pub(crate) at: Option<Moment>,
    /// Use the last good backup up to this time, such as 2026-01-31T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub(crate) before: Option<DateTime<Utc>>,
    #[command(flatten)]
    pub(crate) place: LocationFlags,
    #[command(flatten)]
    pub(crate) member: offline::cli::Restore,
}

#[derive(Args, Debug)]
#[command(mut_args = hide_unused)]
pub(crate) struct Undo {
    /// Undo the changes of the keys that start with this text
    #[arg(long)]
    pub(crate) prefix: OsString,
    /// The moment to go back to: a revision, or a time such as 2026-01-31T12:00:00Z
    #[arg(long, value_name = "MOMENT", value_parser = parse_moment)]
    pub(crate) since: Moment,
    /// Do not ask for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) place: LocationFlags,
    #[command(flatten, next_help_heading = "Cluster (also from ETCDCTL_* variables)")]
    pub(crate) cluster: Global,
}

impl Command {
    /// Parses the arguments after `backup` and the `ETCDCTL_*` variables. As usual in clap, `--help` returns an `Err`.
    pub fn read(mut arguments: Vec<OsString>) -> Result<Self, clap::Error> {
        if arguments.first().is_some_and(|action| action == "save" || action == "undo") {
            let conflict =
                |failure| Self::command().error(ErrorKind::ArgumentConflict, message(failure));
            let flags = environment::merged(arguments.split_off(1), environment::variables())
                .map_err(conflict)?;
            arguments.extend(flags);
        }
        Self::try_parse_from(plain_switches(arguments.into_iter().flat_map(split_prefix)))
    }
}

/// In `detcdctl`, `--prefix` is a switch, so [`plain_switches`] would drop the value of `--prefix=1`.
fn split_prefix(argument: OsString) -> Vec<OsString> {
    match argument.to_str().and_then(|text| text.strip_prefix("--prefix=")) {
        Some(value) if !value.starts_with('-') => vec!["--prefix".into(), value.into()],
        _ => vec![argument],
    }
}

fn hide_unused(flag: Arg) -> Arg {
    if flag.get_long().is_some_and(|name| UNUSED.contains(&name)) { flag.hide(true) } else { flag }
}

fn as_backup_name(path: Arg) -> Arg {
    let name = path.value_name("BACKUP").help("Use exactly this backup, as named by list");
    name.action(clap::ArgAction::Set).num_args(1).conflicts_with("before")
}

/// Parses Go's durations, and whole days.
fn parse_duration(text: &str) -> Result<Duration, String> {
    let parsed = match text.strip_suffix('d') {
        Some(days) => days.parse::<u32>().ok().map(|days| DAY * days),
        None => duration::parse(text).ok(),
    };
    parsed
        .filter(|duration| (Duration::from_secs(1)..=DAY * DAYS_MAX).contains(duration))
        .ok_or_else(|| format!("use a duration from 1s to {DAYS_MAX}d, such as 30m, 6h or 7d"))
}

fn parse_count(text: &str) -> Result<NonZeroUsize, &'static str> {
    text.parse().map_err(|_| "use a whole number from 1 on")
}

fn parse_time(text: &str) -> Result<DateTime<Utc>, &'static str> {
    text.parse().map_err(|_| "use a time with its zone, such as 2026-01-31T12:00:00Z")
}

fn parse_moment(text: &str) -> Result<Moment, &'static str> {
    match (text.parse(), parse_time(text)) {
        _ if text == "latest" => Ok(Moment::Latest),
        (Ok(revision @ 1..), _) => Ok(Moment::Revision(revision)),
        (_, Ok(time)) => Ok(Moment::Time(time.into())),
        _ => Err("use a revision, a time with its zone such as 2026-01-31T12:00:00Z, or latest"),
    }
}
