//! Offline commands, which work directly on snapshot files or on the data directory of a stopped member.

pub mod cli;
mod defrag;
mod file;
mod folders;
mod from_directory;
mod migrate;
mod print;
mod restore;
mod rollback;
mod status;
pub mod verify;
mod write_behind;

use clap::CommandFactory as _;
use detcd_etcd_format::{RowHasher, SnapshotContent};
use detcd_runtime::tokio::raise_descriptor_limit;

use self::cli::{Cli, Command, Snapshot};
use self::file::SnapshotPath;
use self::print::Hash;
use crate::command::ids::one;
use crate::command::versions;
use crate::completion;
use crate::failure::{Failure, Result};

pub use self::folders::RESCUED_PREFIX;

/// Runs a command and returns the text for stdout.
pub async fn run(cli: &Cli) -> Result<Vec<u8>> {
    // A large database has thousands of files.
    raise_descriptor_limit();
    let style = print::style(&cli.write_out)?;
    match &cli.command {
        Command::Snapshot(command) => snapshot(command, &cli.write_out).await,
        Command::Hashkv { arguments, rev } => {
            let path = one(arguments, "hashkv requires exactly one argument")?;
            hash(path, *rev)?.report().print(&style)
        }
        Command::Defrag { data_dir, wal_dir } => {
            defrag::defrag(data_dir, wal_dir, cli.timeout).await?;
            Ok(Vec::new())
        }
        Command::Migrate(migrate) => {
            match migrate.data_format {
                Some(format) => migrate::convert(&migrate.data_dir, format, cli.timeout).await?,
                None => migrate::migrate(migrate)?,
            }
            Ok(Vec::new())
        }
        Command::Completion(completion) => {
            completion::script(Cli::command(), &cli.program, &completion.arguments)
        }
        Command::Version => Ok(versions("etcdutl").into()),
    }
}

/// Runs a `snapshot` command of detcdutl, or the same command of detcdctl.
pub async fn snapshot(command: &Snapshot, write_out: &str) -> Result<Vec<u8>> {
    match command {
        Snapshot::Status { arguments } => {
            let path = one(arguments, "snapshot status requires exactly one argument")?;
            let style = print::style(write_out)?;
            status::status(path)?.report().print(&style)
        }
        Snapshot::Restore(flags) => {
            raise_descriptor_limit();
            restore::restore(flags).await?;
            Ok(Vec::new())
        }
    }
}

/// The `hashkv` command.
fn hash(path: &str, revision: i64) -> Result<Hash> {
    let file = SnapshotPath::open(path)?;
    file.begin("hashing the keys");
    let content = SnapshotContent::open(&file).map_err(file::damaged)?;
    let machine = content.state().and_then(|state| content.machine(state));
    let machine = machine.map_err(file::damaged)?;
    let source = machine.hash_source(revision).map_err(|rejection| {
        let text = match rejection {
            detcd_machine::Rejection::Compacted => "mvcc: required revision has been compacted",
            _ => "mvcc: required revision is a future revision",
        };
        Failure::error(text)
    })?;
    let span = match source {
        detcd_machine::HashSource::Known(known) => known.span,
        detcd_machine::HashSource::Rows(span) => span,
    };
    let mut kept = detcd_machine::KeptRows::new(span);
    while kept.step(&machine, usize::MAX) {}
    let mut hasher = RowHasher::new(span.compact_revision, kept.finish());
    let hashed = content.rows(|revision, row| {
        if revision.main <= span.revision {
            hasher.take(revision, row);
        }
        Ok(())
    });
    hashed.map_err(file::damaged)?;
    Ok(Hash {
        hash: hasher.finish(),
        revision: span.revision,
        compact_revision: span.compact_revision,
    })
}
