//! The program `benches`: parses the command line, runs one kind of measurement, and prints the results.

#![expect(clippy::print_stdout, reason = "the program prints its measurements")]

use std::path::PathBuf;
use std::process::ExitCode;

use benches::checked_run::{self, Judged};
use benches::checker::{self, Shape};
use benches::failure::exit_code;
use benches::instructions::{self, HotPath};
use benches::process;
use benches::simulator::{self, Simulation};
use benches_compare::endpoint;
use clap::{Args, Parser};

/// The same allocator as in the `scenarios` binary, so that the measured speeds also hold for `cargo sim`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Measures detcd, its simulator and its checkers.
#[derive(Parser, Debug)]
#[command(name = "benches", version)]
enum Command {
    #[command(flatten)]
    Comparison(benches_compare::Command),
    Swarm(benches_compare::Swarm),
    /// Counts the instructions of the hot paths under callgrind, and fails if one rose by more than 5%.
    Instructions(InstructionsFlags),
    /// Runs one hot path; "instructions" starts this command under callgrind.
    #[command(hide = true)]
    HotPath {
        path: HotPath,
        #[arg(long)]
        prepare_only: bool,
    },
    #[command(flatten)]
    Endpoint(endpoint::Command),
    /// Measures how fast the simulator runs a cluster.
    Simulator(Simulation),
    /// Measures the speed of complete simulation runs, with clients, watchers and all checkers.
    Judged(JudgedFlags),
    /// Measures the strict serializability checker.
    Checker(CheckerFlags),
}

#[derive(Args, Debug)]
struct InstructionsFlags {
    /// The file with the expected counts.
    #[arg(long, default_value = "benches/instructions.json")]
    baseline: PathBuf,
    /// Stores the counts as the new baseline. Use the binary that "cargo test --workspace" builds.
    #[arg(long)]
    renew: bool,
}

#[derive(Args, Debug)]
struct JudgedFlags {
    /// Number of members.
    #[arg(long, default_value_t = 3)]
    members: usize,
    /// Approximate requests per simulated second; each comma-separated value is measured separately.
    #[arg(long, value_delimiter = ',', default_value = "20,500")]
    rate: Vec<u64>,
    /// Simulated seconds per run.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Random seed of the simulation.
    #[arg(long, default_value_t = 0)]
    seed: u64,
}

#[derive(Args, Debug)]
struct CheckerFlags {
    /// History sizes in operations; each comma-separated value is measured separately.
    #[arg(long, value_delimiter = ',', default_value = "500,1000,100000,1000000")]
    operations: Vec<u64>,
    /// Histories with at most this many operations are also checked by exhaustive search.
    #[arg(long, default_value_t = 1_000)]
    search_max: u64,
    /// Number of concurrent clients.
    #[arg(long, default_value_t = 8)]
    clients: u64,
    /// Number of different keys.
    #[arg(long, default_value_t = 100)]
    keys: u64,
    /// One in this many operations has an unknown outcome; 0 for none.
    #[arg(long, default_value_t = 100)]
    unknown_one_in: u64,
}

fn main() -> ExitCode {
    let print = |text: &str| print!("{text}");
    match Command::parse() {
        Command::Comparison(command) => return exit_code(command.run(&print)),
        Command::Swarm(swarm) => return exit_code(swarm.run(&print)),
        Command::Endpoint(command) => return command.run(&print),
        Command::Instructions(flags) => {
            return exit_code(instructions::run(&flags.baseline, flags.renew, &print));
        }
        Command::HotPath { path, prepare_only } => return exit_code(path.run(prepare_only)),
        Command::Simulator(simulation) => println!("{}", simulator::run(simulation)),
        Command::Judged(JudgedFlags { members, rate, seconds, seed }) => {
            for rate in rate {
                println!("{}", checked_run::measure(Judged { seed, members, rate, seconds }));
            }
        }
        Command::Checker(flags) => check(&flags),
    }
    ExitCode::SUCCESS
}

fn check(flags: &CheckerFlags) {
    for operations in &flags.operations {
        let CheckerFlags { clients, keys, unknown_one_in, .. } = *flags;
        let shape = Shape { operations: *operations, clients, keys, unknown_one_in };
        println!("{}", checker::run(shape, flags.search_max));
    }
    if let Some(bytes) = process::peak_memory(std::process::id()) {
        println!("peak memory, including the histories: {} MiB", bytes >> 20);
    }
}
