//! The program `benches-compare`: the commands `compare`, `cases` and `report` of `benches`.

#![expect(clippy::print_stdout, reason = "the program prints its measurements")]

use std::process::ExitCode;

use benches_compare::Command;
use benches_compare::failure::exit_code;
use clap::Parser;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Measures detcd beside etcd.
#[derive(Parser, Debug)]
#[command(name = "benches-compare")]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

fn main() -> ExitCode {
    exit_code(Cli::parse().command.run(&|text: &str| print!("{text}")))
}
