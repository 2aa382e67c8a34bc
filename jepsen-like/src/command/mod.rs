//! The `jepsen-like` command: tests a cluster of real processes under load and faults, and writes a report.

mod arguments;
mod judge;
mod known_etcd_bugs;
mod page;
mod resource_limits;
mod run;
mod samples;
mod signals;

use std::process::ExitCode;

use clap::Parser;

use self::arguments::{Cli, Command};

/// The exit code when the harness cannot run the test. It is not a verdict on the server.
const HARNESS_ERROR: u8 = 3;

/// Runs the command on a single-threaded runtime; only the checkers use other threads. Members must be started from the
/// main thread, because the kernel kills them when the thread that started them ends.
pub(crate) fn main() -> ExitCode {
    let command = match Cli::try_parse() {
        Ok(cli) => cli.command,
        Err(error) => return usage(&error),
    };
    let settings = match command {
        Command::Run(options) => options.settings(false),
        Command::Soak(options) => options.settings(true),
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let ran = settings.and_then(|settings| {
        let runtime = runtime.map_err(|error| error.to_string())?;
        runtime.block_on(run::run(&settings)).map_err(|error| error.to_string())
    });
    match ran {
        Ok(verdict) => ExitCode::from(verdict.exit_code()),
        Err(problem) => {
            complain(&problem);
            ExitCode::from(HARNESS_ERROR)
        }
    }
}

/// Prints the help or a usage error. clap itself would exit with 2, which here means an inconclusive test.
fn usage(error: &clap::Error) -> ExitCode {
    drop(error.print());
    if error.use_stderr() { ExitCode::from(HARNESS_ERROR) } else { ExitCode::SUCCESS }
}

#[expect(clippy::print_stdout, reason = "the program prints its progress")]
fn say(line: &str) {
    println!("{line}");
}

#[expect(clippy::print_stderr, reason = "the program prints its errors")]
fn complain(line: &str) {
    eprintln!("jepsen-like: {line}");
}
