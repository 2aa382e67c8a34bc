//! Defines and parses the commands and flags of `detcdutl`.

use std::ffi::OsString;
use std::time::Duration;

use clap::{Args, CommandFactory as _, Parser, Subcommand};

use crate::cli::{Completion, command_first, lenient, parsed, plain_switches};
use crate::duration;
use crate::failure::{Failure, Result};
use crate::help::with_help;

/// Works on snapshot files of etcd and detcd
#[derive(Parser, Debug, Clone, PartialEq)]
#[command(name = "detcdutl", disable_help_subcommand = true, infer_subcommands = true)]
pub struct Cli {
    /// The name by which the program was called.
    #[arg(skip)]
    pub program: String,
    /// Time to wait for a running member to release the data directory; 0 waits forever
    #[arg(long, global = true, value_parser = duration::parse, default_value = "10s")]
    pub timeout: Duration,
    /// Format of the output: simple, fields, json, table
    #[arg(short, long, global = true, default_value = "simple")]
    pub write_out: String,
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Subcommand, Debug, Clone, PartialEq)]
pub enum Command {
    /// Inspect and restore snapshot files
    #[command(subcommand)]
    Snapshot(Snapshot),
    /// Print the hash of the key space of a file: hashkv <filename>
    Hashkv {
        /// Path of the snapshot file
        #[arg(value_name = "FILENAME")]
        arguments: Vec<String>,
        /// Revision to hash at; 0 for the newest
        #[arg(long, default_value_t = 0)]
        rev: i64,
    },
    /// Release unused storage space in the data directory of a stopped member
    Defrag {
        /// The data directory
        #[arg(long, default_value = "")]
        data_dir: String,
        /// Directory of the write-ahead log, if the member uses --wal-dir
        #[arg(long, default_value = "")]
        wal_dir: String,
    },
    /// Prepare the data directory of a stopped member for another version
    Migrate(Migrate),
    /// Print a completion script: completion <bash, zsh, fish or powershell>
    Completion(Completion),
    /// Print the version
    Version,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Migrate {
    /// The data directory
    #[arg(long, default_value = "")]
    pub data_dir: String,
    /// Accept a target version newer than any known one
    #[arg(long)]
    pub force: bool,
    /// The version, such as 3.6; at least 3.5
    #[arg(long, default_value = "")]
    pub target_version: String,
    /// Convert the files to this data format of detcd; 1 or 2 lets an earlier release open them
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=3), conflicts_with = "target_version")]
    pub data_format: Option<u8>,
}

#[derive(Subcommand, Debug, Clone, PartialEq)]
pub enum Snapshot {
    /// Print the status of a file: snapshot status <filename>
    Status {
        /// Path of the snapshot file
        #[arg(value_name = "FILENAME")]
        arguments: Vec<String>,
    },
    /// Restore a data directory from a file or a stopped member: snapshot restore <filename>
    Restore(Restore),
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Restore {
    /// Path of the snapshot file, or the data directory of a stopped member
    #[arg(value_name = "FILENAME")]
    pub arguments: Vec<String>,
    /// Data directory to create (default <name>.etcd)
    #[arg(long, default_value = "")]
    pub data_dir: String,
    /// Name of the member
    #[arg(long, default_value = "default")]
    pub name: String,
    /// The members of the new cluster: name=url,name=url
    #[arg(long, default_value = "default=http://localhost:2380")]
    pub initial_cluster: String,
    /// Token of the new cluster
    #[arg(long, default_value = "etcd-cluster")]
    pub initial_cluster_token: String,
    /// Peer URLs that the member advertises
    #[arg(long, value_delimiter = ',', default_value = "http://localhost:2380")]
    pub initial_advertise_peer_urls: Vec<String>,
    /// Skip the hash check; a file copied from a data directory has no hash
    #[arg(long)]
    pub skip_hash_check: bool,
    /// Amount to add to the revision, so that it never goes backwards for clients of the old cluster
    #[arg(long, default_value_t = 0)]
    pub bump_revision: u64,
    /// Mark all restored revisions as compacted, so that watches of the old cluster end
    #[arg(long)]
    pub mark_compacted: bool,
    /// Directory to create for the write-ahead log, if the member will use --wal-dir
    #[arg(long, default_value = "")]
    pub wal_dir: String,
    /// Ignored; accepted for compatibility
    #[arg(long, default_value_t = 0)]
    pub initial_memory_map_size: u64,
}

impl Cli {
    /// Parses the arguments after the program's name.
    pub fn from_arguments(
        arguments: impl IntoIterator<Item = impl Into<OsString>>,
    ) -> Result<Self> {
        Self::of_program("detcdutl", arguments)
    }

    /// Like [`Self::from_arguments`], for a program that may have been called by another name, such as `etcdutl`.
    pub fn of_program(
        program: &str,
        arguments: impl IntoIterator<Item = impl Into<OsString>>,
    ) -> Result<Self> {
        let command = lenient(with_help(Self::command().bin_name(program), program));
        let arguments = command_first(&command, plain_switches(arguments));
        let cli: Self = parsed(command, program, arguments)?;
        cli.check()?;
        Ok(Self { program: program.to_owned(), ..cli })
    }

    /// Fails if a required flag is missing. clap's message would differ from that of etcdutl.
    fn check(&self) -> Result<()> {
        let required = match &self.command {
            Command::Defrag { data_dir, .. } => vec![("data-dir", data_dir)],
            Command::Migrate(Migrate { data_dir, data_format: Some(_), .. }) => {
                vec![("data-dir", data_dir)]
            }
            Command::Migrate(migrate) => {
                vec![("data-dir", &migrate.data_dir), ("target-version", &migrate.target_version)]
            }
            _ => Vec::new(),
        };
        let missing = required.into_iter().filter(|(_, value)| value.is_empty());
        let missing: Vec<String> = missing.map(|(flag, _)| format!("\"{flag}\"")).collect();
        if missing.is_empty() {
            return Ok(());
        }
        Err(Failure::error(format!("required flag(s) {} not set", missing.join(", "))))
    }
}
