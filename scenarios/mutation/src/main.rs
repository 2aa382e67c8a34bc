//! The command `cargo mutation`.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use mutation::{MechanicalCommand, PatchesCommand};

/// Changes the member's code at random places, and counts how many of these mutants the swarm finds.
#[derive(Debug, Parser)]
#[command(name = "cargo mutation", bin_name = "cargo mutation", version)]
#[command(args_conflicts_with_subcommands = true)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    mechanical: MechanicalCommand,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Searches for known bugs like `cargo sim -- mutants`, without first building the plain simulator.
    Patches {
        /// The folder for the results.
        #[arg(long, default_value = "target/sim-reports")]
        report_dir: PathBuf,
        #[command(flatten)]
        patches: PatchesCommand,
    },
}

fn main() -> ExitCode {
    let Arguments { command, mechanical } = Arguments::parse();
    let code = match command {
        None => mechanical.run().map(|()| 0),
        Some(Command::Patches { report_dir, patches }) => patches
            .run(&report_dir, |_| None)
            .map(|verdict| verdict.exit_code())
            .map_err(Into::into),
    };
    ExitCode::from(code.inspect_err(|error| eprintln!("error: {error}")).unwrap_or(1))
}
