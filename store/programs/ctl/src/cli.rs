//! Defines and parses the commands and flags of `detcdctl`.

mod arguments;
mod auth;
mod bulk;
mod cluster;
mod concurrency;
mod global;
mod kv;
mod lease;
mod maintenance;
mod monitoring;
mod surplus;
mod utility;

use std::ffi::OsString;
use std::io::Write as _;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{CommandFactory as _, FromArgMatches, Parser, Subcommand};

use crate::failure::{Failure, Result};
use crate::go_text::invalid_number;
use crate::help::with_help;
use crate::output;

pub(crate) use self::arguments::{command_first, lenient};

pub use self::arguments::{parse_boolean, plain_switches};
pub use self::auth::{Auth, Names, Passwd, Permission, Role, User, UserAdd, UserGet};
pub use self::bulk::{Diff, Export, Import};
pub use self::cluster::{
    Endpoint, Endpoints, Hashkv, Member, MemberAdd, MemberId, MemberList, MemberUpdate,
};
pub use self::concurrency::{Elect, Lock};
pub use self::global::Global;
pub use self::kv::{Compaction, Del, Get, Put, Txn, Watch};
pub use self::lease::{KeepAlive, Lease, LeaseArguments, Timetolive};
pub use self::maintenance::{
    Alarm, Defrag, Downgrade, DowngradeTarget, MoveLeader, Save, Snapshot,
};
pub use self::monitoring::{Doctor, Top};
pub use self::utility::{Check, CheckDatascale, CheckPerf, Completion, MakeMirror};

/// Commands that only etcdctl 2 or other releases have, each with the replacement to suggest.
const FORMER_COMMANDS: [(&str, &str); 12] = [
    ("ls", "get --prefix --keys-only"),
    ("set", "put"),
    ("mk", "put"),
    ("update", "put"),
    ("rm", "del"),
    ("mkdir", "put; keys need no directories"),
    ("setdir", "put; keys need no directories"),
    ("updatedir", "put; keys need no directories"),
    ("rmdir", "del --prefix"),
    ("exec-watch", "watch KEY -- COMMAND"),
    ("cluster-health", "endpoint health --cluster"),
    ("backup", "snapshot save"),
];

/// A client of the etcd v3 API.
#[derive(Parser, Debug, Clone, PartialEq)]
#[command(name = "detcdctl", disable_help_subcommand = true, infer_subcommands = true)]
pub struct Cli {
    /// The name by which the program was called.
    #[arg(skip)]
    pub program: String,
    #[command(flatten)]
    pub global: Global,
    #[command(subcommand)]
    pub command: Command,
}

/// Each command checks its own argument count instead of leaving that to clap, to give etcdctl's error messages.
#[derive(Subcommand, Debug, Clone, PartialEq)]
pub enum Command {
    /// Put a key: put <key> <value>; without a value, it is read from stdin
    Put(Put),
    /// Get a key or a range: get <key> [range_end]
    Get(Get),
    /// Delete a key or a range: del <key> [range_end]
    Del(Del),
    /// Run a transaction from stdin
    // In etcdctl, `t` abbreviates `txn`. Here it needs an alias, because `top` also starts with `t`.
    #[command(alias = "t")]
    Txn(Txn),
    /// Compact the history before a revision: compaction <revision>
    #[command(visible_alias = "compact")]
    Compaction(Compaction),
    /// Print events of a key or a range: watch <key> [range_end] [-- command arg...]
    Watch(Watch),
    /// Manage the members of the cluster
    #[command(subcommand)]
    Member(Member),
    /// Check each endpoint
    #[command(subcommand)]
    Endpoint(Endpoint),
    /// Manage leases
    #[command(subcommand)]
    Lease(Lease),
    /// Save snapshots
    #[command(subcommand)]
    Snapshot(Snapshot),
    /// List and disarm alarms
    #[command(subcommand)]
    Alarm(Alarm),
    /// Release unused storage space of members
    Defrag(Defrag),
    /// Transfer leadership to another member: move-leader <id>
    MoveLeader(MoveLeader),
    /// Prepare the cluster for an older version
    // In etcdctl, `do` abbreviates `downgrade`. Here it needs an alias, because `doctor` also starts with `do`.
    #[command(subcommand, alias = "do")]
    Downgrade(Downgrade),
    /// Enable or disable authentication
    #[command(subcommand)]
    Auth(Auth),
    /// Manage users
    #[command(subcommand)]
    User(User),
    /// Manage roles
    #[command(subcommand)]
    Role(Role),
    /// Hold a lock while a command runs, or until interrupted: lock <name> [command arg...]
    Lock(Lock),
    /// Campaign in an election, or print its leader: elect <name> [proposal]
    Elect(Elect),
    /// Copy the keys to another cluster, and then each change: make-mirror <destination>
    MakeMirror(MakeMirror),
    /// Measure the write speed or the memory use of the cluster
    #[command(subcommand)]
    Check(Check),
    /// Compare two revisions, clusters or prefixes: diff [prefix]
    Diff(Diff),
    /// Print keys and values as YAML or JSON lines: export [prefix]
    Export(Export),
    /// Write the keys and values of a YAML or JSON lines file: import <file> [prefix]
    Import(Import),
    /// Show live load by member and by prefix: top [prefix]
    Top(Top),
    /// Check the cluster, and say what to do about each problem
    Doctor(Doctor),
    /// Print a completion script: completion <bash, zsh, fish or powershell>
    Completion(Completion),
    /// Print the global flags
    Options,
    /// Print the version
    Version,
}

impl Cli {
    /// Parses the arguments after the program's name.
    pub fn from_arguments(
        arguments: impl IntoIterator<Item = impl Into<OsString>>,
    ) -> Result<Self> {
        Self::of_program("detcdctl", arguments)
    }

    /// Like [`Self::from_arguments`], for a program that may have been called by another name, such as `etcdctl`.
    pub fn of_program(
        program: &str,
        arguments: impl IntoIterator<Item = impl Into<OsString>>,
    ) -> Result<Self> {
        let root = lenient(with_help(Self::command().bin_name(program), program));
        let arguments = command_first(&root, plain_switches(arguments));
        let first = arguments.first().and_then(|first| first.to_str());
        let former = FORMER_COMMANDS.iter().find(|(former, _)| Some(*former) == first);
        if let Some((former, current)) = former {
            let problem = format!("unknown command \"{former}\" for \"{program}\"");
            return Err(Failure::error(format!("{problem}; use {current}")));
        }
        let cli: Self = parsed(surplus::accepted(root), program, arguments)?;
        Ok(Self { program: program.to_owned(), ..cli })
    }
}

/// Parses the arguments after the program's name. Prints the help if a subcommand is missing.
pub(crate) fn parsed<T: FromArgMatches>(
    command: clap::Command,
    program: &str,
    mut arguments: Vec<OsString>,
) -> Result<T> {
    // etcd's tools lack this flag, and scripts parse their command `version`.
    if arguments == ["--version"] {
        let line = format!("{} {}\n", command.get_name(), detcd_version::DESCRIPTION);
        output::write(&mut std::io::stdout().lock(), line.as_bytes())?;
        return Err(Failure::said());
    }
    if arguments.first().is_some_and(|first| first == "help") {
        arguments.remove(0);
        arguments.push("--help".into());
    }
    let arguments = std::iter::once(program.into()).chain(arguments);
    let arguments: Vec<OsString> = arguments.collect();
    let mut parsed = command.clone().try_get_matches_from(&arguments);
    if parsed.as_ref().is_err_and(|error| error.kind() == ErrorKind::MissingSubcommand) {
        parsed = command.try_get_matches_from(arguments.into_iter().chain(["--help".into()]));
    }
    parsed.iter().try_for_each(surplus::check)?;
    let parsed = parsed.and_then(|matches| T::from_arg_matches(&matches));
    parsed.map_err(|error| told_by(program, &error))
}

/// Converts a clap error to etcdctl's message for the same mistake, if there is one. clap also
/// reports `--help` as an error; in that case, the help is printed and the exit code is 0.
fn told_by(program: &str, error: &clap::Error) -> Failure {
    let invalid = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => text.clone(),
        _ => String::new(),
    };
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            // Ignore write errors, because stdout may be a closed pipe.
            let _ = write!(std::io::stdout(), "{}", error.render());
            Failure::said()
        }
        ErrorKind::InvalidSubcommand => {
            let command = invalid(ContextKind::InvalidSubcommand);
            let hint = format!("Run '{program} --help' for usage.");
            Failure::error(format!("unknown command \"{command}\" for \"{program}\"\n{hint}"))
        }
        ErrorKind::UnknownArgument => {
            let argument = invalid(ContextKind::InvalidArg);
            Failure::error(format!("unknown flag: {argument}"))
        }
        ErrorKind::ValueValidation => {
            let value = invalid(ContextKind::InvalidValue);
            let flag = invalid(ContextKind::InvalidArg);
            let flag = flag.split(' ').next().unwrap_or_default();
            let is_time = flag.ends_with("-timeout") || flag.ends_with("-time");
            let reason = match is_time {
                true => format!("time: invalid duration \"{value}\""),
                false => invalid_number("ParseInt", &value, 10),
            };
            Failure::error(format!("invalid argument \"{value}\" for \"{flag}\" flag: {reason}"))
        }
        _ => {
            let text = error.to_string();
            let first = text.lines().next().unwrap_or_default();
            Failure::error(first.strip_prefix("error: ").unwrap_or(first))
        }
    }
}
