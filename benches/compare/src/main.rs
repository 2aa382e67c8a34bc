//! The program `benches-compare`: the commands of `benches` that measure servers.

#![expect(clippy::print_stdout, reason = "the program prints its measurements")]

use std::process::ExitCode;

use benches_compare::failure::exit_code;
use benches_compare::{Command, endpoint};
use clap::Parser;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Measures detcd beside etcd.
#[derive(Parser, Debug)]
#[command(name = "benches-compare")]
enum Cli {
    #[command(flatten)]
    Comparison(Command),
    #[command(flatten)]
    Endpoint(endpoint::Command),
}

fn main() -> ExitCode {
    let print = |text: &str| print!("{text}");
    match Cli::parse() {
        Cli::Comparison(command) => exit_code(command.run(&print)),
        Cli::Endpoint(command) => command.run(&print),
    }
}
