//! The program `benches-compare`: the commands of `benches` that measure servers.

use std::io::{Write as _, stdout};
use std::process::ExitCode;

use benches_compare::failure::exit_code;
use benches_compare::{Command, EmptyServer, Swarm, endpoint};
use clap::Parser;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Measures detcd beside etcd.
#[derive(Parser, Debug)]
#[command(name = "benches-compare", version)]
enum Cli {
    #[command(flatten)]
    Comparison(Command),
    Swarm(Swarm),
    EmptyServer(EmptyServer),
    #[command(flatten)]
    Endpoint(endpoint::Command),
}

fn main() -> ExitCode {
    // The results are also in files, so a closed pipe is no reason to stop.
    let print = |text: &str| _ = stdout().write_all(text.as_bytes());
    match Cli::parse() {
        Cli::Comparison(command) => exit_code(command.run(&print)),
        Cli::Swarm(swarm) => exit_code(swarm.run(&print)),
        Cli::EmptyServer(server) => exit_code(server.run(&print)),
        Cli::Endpoint(command) => command.run(&print),
    }
}
