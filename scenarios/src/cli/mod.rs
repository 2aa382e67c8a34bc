//! Implements the `cargo sim` command.
//!
//! Results go to standard output, progress and errors to standard error.

mod arguments;
mod campaigns;
mod cause;
mod compare;
mod describe;
mod explore;
mod fingerprint;
mod inspect;
mod judge;
mod member_state;
mod merge;
mod screen;
mod shrink;
mod shrink_pages;
mod signals;
mod timed_campaigns;
mod values;

use std::panic::{self, AssertUnwindSafe};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use reports::{MergeError, Shard, Verdict};

use self::arguments::{Arguments, Command, Search};
use self::screen::{complain, say};
use crate::campaign;
use crate::mutants::MutantError;
use crate::panics::Slot;

#[derive(Debug, thiserror::Error)]
pub(crate) enum CommandError {
    #[error(transparent)]
    Scenario(#[from] campaign::UnknownScenario),
    #[error("{what}: {source}")]
    File { what: String, source: std::io::Error },
    #[error("cannot read {}: {source}", path.display())]
    Unreadable { path: PathBuf, source: std::io::Error },
    #[error(transparent)]
    Results(#[from] reports::ResultsError),
    #[error(transparent)]
    Merge(#[from] MergeError),
    #[error("{}:{line}:{column}: not an event of a history: {reason}", path.display())]
    History {
        path: PathBuf,
        /// The line number, counted from 1.
        line: usize,
        /// The position in the line, in bytes.
        column: usize,
        reason: String,
    },
    #[error(transparent)]
    Mutant(#[from] MutantError),
    #[error("there is no member {0} at that time")]
    NoMember(usize),
    #[error("only a run with a violation can be shrunk; the verdict of this run is: {0}")]
    NothingToShrink(Verdict),
    #[error("only a run with a violation has a cause; the verdict of this run is: {0}")]
    NoCause(Verdict),
    #[error("the run panicked: {0}")]
    Panic(String),
    #[error("`shrink` and `cause` work on a single run; remove `--shard`")]
    ShardOfSingleRun,
}

/// The exit code for wrong arguments, scripts and histories. Verdicts have the lower codes.
const INVALID_INPUT: u8 = 4;

impl CommandError {
    fn signals(source: std::io::Error) -> Self {
        Self::File { what: "cannot listen for signals".to_owned(), source }
    }

    fn exit_code(&self) -> u8 {
        match self {
            Self::Scenario(_)
            | Self::Unreadable { .. }
            | Self::Results(_)
            | Self::Merge(MergeError::Nothing | MergeError::Mixed { .. })
            | Self::History { .. }
            | Self::Mutant(MutantError::Unknown { .. })
            | Self::NoMember(_)
            | Self::NothingToShrink(_)
            | Self::NoCause(_)
            | Self::ShardOfSingleRun => INVALID_INPUT,
            Self::File { .. }
            | Self::Merge(MergeError::Differs { .. })
            | Self::Mutant(_)
            | Self::Panic(_) => Verdict::HarnessError.exit_code(),
        }
    }
}

/// Turns a panic in `work` into an error with the first panic's message.
fn guarded<T>(work: impl FnOnce(&Slot) -> T) -> Result<T, CommandError> {
    let slot = Slot::default();
    slot.enter();
    let attempt = panic::catch_unwind(AssertUnwindSafe(|| work(&slot)));
    Slot::leave();
    attempt.map_err(|_| CommandError::Panic(slot.first().unwrap_or_default()))
}

pub fn main() -> ExitCode {
    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(error) => return usage(&error),
    };
    ExitCode::from(match perform(arguments) {
        Ok(verdict) => verdict.exit_code(),
        Err(trouble) => {
            complain(&format!("error: {trouble}"));
            trouble.exit_code()
        }
    })
}

/// Prints clap's message and returns the exit code. Help and version texts count as success. A usage error prints one
/// line.
fn usage(error: &clap::Error) -> ExitCode {
    if !error.use_stderr() {
        say(error.to_string().trim_end());
        return ExitCode::SUCCESS;
    }
    let text = error.to_string();
    let first: Vec<&str> = text.lines().map(str::trim).take_while(|it| !it.is_empty()).collect();
    complain(&first.join(" "));
    ExitCode::from(INVALID_INPUT)
}

fn perform(arguments: Arguments) -> Result<Verdict, CommandError> {
    let Arguments { command, common } = arguments;
    match command {
        // Without a command, `cargo sim` runs for a minute. With `--shard`, it runs a fixed set of seeds instead,
        // because a shard's work must not depend on the speed of its machine.
        None if common.shard != Shard::WHOLE => campaigns::scripted(&common, None, false, &[]),
        None => timed_campaigns::quick(&common),
        Some(Command::Budgets) => {
            say(&cost_budgets::record());
            Ok(Verdict::Pass)
        }
        Some(Command::List) => describe::list(),
        Some(Command::Show(run)) => describe::show(&run.into()),
        Some(Command::Run { run, verbose }) => campaigns::single(&common, &run.into(), verbose),
        Some(Command::Shrink(_) | Command::Cause(_)) if common.shard != Shard::WHOLE => {
            Err(CommandError::ShardOfSingleRun)
        }
        Some(Command::Shrink(Search { run, budget })) => {
            shrink::shrink(&common, &run.into(), budget)
        }
        Some(Command::Cause(Search { run, budget })) => cause::cause(&common, &run.into(), budget),
        Some(Command::Scripted { seeds, stop_at_first, names }) => {
            campaigns::scripted(&common, seeds, stop_at_first, &names)
        }
        Some(Command::Swarm { seeds, stop_at_first }) => {
            campaigns::swarm(&common, seeds, stop_at_first)
        }
        Some(Command::Check(check)) => timed_campaigns::check(&common, &check),
        Some(Command::Soak { time, base_seed }) => {
            timed_campaigns::soak(&common, time, base_seed.as_deref())
        }
        Some(Command::Explore { time, base_seed }) => {
            explore::explore(&common, time, base_seed.as_deref())
        }
        Some(Command::Merge { files }) => merge::merge(&common, &files),
        Some(Command::Judge { file, of, beginning }) => judge::judge(&file, of.as_ref(), beginning),
        Some(Command::Determinism { times, seeds, names }) => {
            compare::determinism(&common, seeds, times, &names)
        }
        Some(Command::Diff { left, right }) => compare::diff(&left, &right),
        Some(Command::Inspect { run, at, member }) => inspect::inspect(&run, at, member),
        Some(Command::Hash(run)) => compare::hash(&run.into()),
        Some(Command::Mutants(patches)) => {
            let unknown = |name: &str| campaign::find(name).err().map(|error| error.to_string());
            Ok(patches.run(&common.report_dir, unknown)?)
        }
    }
}
