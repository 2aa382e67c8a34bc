//! The program `benches`: parses the command line, runs one kind of measurement, and prints the results.

#![expect(clippy::print_stdout, reason = "the program prints its measurements")]

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use benches::checked_run::{self, Judged};
use benches::checker::{self, Shape};
use benches::failure::exit_code;
use benches::instructions::{self, HotPath};
use benches::load::{self, End, Load, Work};
use benches::process::{self, Program};
use benches::side_by_side::{self, Comparison};
use benches::simulator::{self, Simulation};
use benches::watchers::{self, Watchers};
use clap::{Args, Parser, Subcommand};

/// The same allocator as in the `scenarios` binary, so that the measured speeds also hold for `cargo sim`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Measures detcd, its simulator and its checkers.
#[derive(Parser, Debug)]
#[command(name = "benches")]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    #[command(flatten)]
    Comparison(benches_compare::Command),
    /// Counts the instructions of the hot paths under callgrind, and fails if one rose by more than 5%.
    Instructions(InstructionsFlags),
    /// Runs one hot path; "instructions" starts this command under callgrind.
    #[command(hide = true)]
    HotPath {
        path: HotPath,
        #[arg(long)]
        prepare_only: bool,
    },
    /// Sends load to running servers and measures throughput and latency.
    Load(LoadFlags),
    /// Runs the same loads alternately on detcd and on a real etcd.
    SideBySide(SideBySideFlags),
    /// Measures how long events take to reach many watchers of a running server.
    Watchers(WatchersFlags),
    /// Measures how fast the simulator runs a cluster.
    Simulator(SimulatorFlags),
    /// Measures the speed of complete simulation runs, with clients, watchers and all checkers.
    Judged(JudgedFlags),
    /// Measures the strict serializability checker.
    Checker(CheckerFlags),
}

#[derive(Args, Debug)]
struct EndFlags {
    /// Requests per measurement; overrides --seconds.
    #[arg(long)]
    requests: Option<u64>,
    /// Seconds per measurement.
    #[arg(long, default_value_t = 5.0)]
    seconds: f64,
}

impl EndFlags {
    fn end(&self) -> End {
        match self.requests {
            Some(requests) => End::Requests(requests),
            None => End::After(Duration::from_secs_f64(self.seconds.clamp(0.0, 86_400.0))),
        }
    }
}

#[derive(Args, Debug)]
struct LoadFlags {
    /// Kind of request.
    #[arg(value_enum)]
    work: Work,
    /// Servers as host:port, separated by commas.
    #[arg(long, value_delimiter = ',', default_value = "127.0.0.1:2379")]
    endpoints: Vec<String>,
    /// Process ids of the servers, to measure their CPU time.
    #[arg(long, value_delimiter = ',')]
    pids: Vec<u32>,
    /// Number of concurrent clients.
    #[arg(long, default_value_t = 100)]
    clients: usize,
    /// Number of connections that the clients share.
    #[arg(long, default_value_t = 10)]
    connections: usize,
    #[command(flatten)]
    end: EndFlags,
    /// Number of different keys.
    #[arg(long, default_value_t = 1_000)]
    keys: u64,
    /// Length of a key in bytes.
    #[arg(long, default_value_t = 8)]
    key_bytes: usize,
    /// Length of a value in bytes.
    #[arg(long, default_value_t = 256)]
    value_bytes: usize,
}

#[derive(Args, Debug)]
struct SideBySideFlags {
    /// The detcd binary; use a release build.
    #[arg(long, default_value = "target/release/detcd")]
    detcd: PathBuf,
    /// The etcd binary; without it, only detcd is measured.
    #[arg(long)]
    etcd: Option<PathBuf>,
    /// Members per cluster.
    #[arg(long, default_value_t = 1)]
    members: usize,
    /// Rounds per load and server.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    #[command(flatten)]
    end: EndFlags,
    /// Folder for the members' data. The disk affects the results.
    #[arg(long, default_value = "target/benches")]
    folder: PathBuf,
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
struct WatchersFlags {
    /// The server as host:port.
    #[arg(long, default_value = "127.0.0.1:2379")]
    endpoint: String,
    /// Process id of the server, to measure its CPU time.
    #[arg(long, value_delimiter = ',')]
    pids: Vec<u32>,
    /// Number of streams.
    #[arg(long, default_value_t = 1)]
    streams: usize,
    /// Number of watchers on each stream.
    #[arg(long, default_value_t = 1_000)]
    watchers: usize,
    /// Number of puts; each is an event for every watcher.
    #[arg(long, default_value_t = 100)]
    puts: usize,
}

#[derive(Args, Debug)]
struct SimulatorFlags {
    /// Number of members.
    #[arg(long, default_value_t = 3)]
    members: usize,
    /// Puts per simulated second; 0 sends the next put after each answer.
    #[arg(long, default_value_t = 20)]
    rate: u64,
    /// Number of puts.
    #[arg(long, default_value_t = 2_000)]
    puts: u64,
    /// Random seed of the simulation.
    #[arg(long, default_value_t = 0)]
    seed: u64,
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
    let result = match Cli::parse().command {
        Command::Comparison(command) => return exit_code(command.run(&print)),
        Command::Instructions(flags) => {
            return exit_code(instructions::run(&flags.baseline, flags.renew, &print));
        }
        Command::HotPath { path, prepare_only } => return exit_code(path.run(prepare_only)),
        Command::Load(flags) => in_tokio(load(flags)),
        Command::SideBySide(flags) => in_tokio(side_by_side(flags)),
        Command::Watchers(flags) => in_tokio(watch(flags)),
        Command::Simulator(flags) => {
            let SimulatorFlags { members, rate, puts, seed } = flags;
            println!("{}", simulator::run(Simulation { seed, members, rate, puts }));
            Ok(())
        }
        Command::Judged(JudgedFlags { members, rate, seconds, seed }) => {
            for rate in rate {
                println!("{}", checked_run::measure(Judged { seed, members, rate, seconds }));
            }
            Ok(())
        }
        Command::Checker(flags) => {
            check(&flags);
            Ok(())
        }
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => {
            println!("no measurement: {problem}");
            ExitCode::FAILURE
        }
    }
}

fn in_tokio(work: impl Future<Output = Result<(), load::Error>>) -> Result<(), String> {
    tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(|error| error.to_string())?
        .block_on(work)
        .map_err(|error| error.to_string())
}

async fn load(flags: LoadFlags) -> Result<(), load::Error> {
    let load = Load {
        work: flags.work,
        clients: flags.clients,
        connections: flags.connections,
        end: flags.end.end(),
        keys: flags.keys,
        key_bytes: flags.key_bytes,
        value_bytes: flags.value_bytes,
    };
    let measured = load::run(&load, &flags.endpoints, &flags.pids).await?;
    println!("load {load}: {measured}");
    Ok(())
}

async fn watch(flags: WatchersFlags) -> Result<(), load::Error> {
    let WatchersFlags { endpoint, pids, streams, watchers, puts } = flags;
    let shape = Watchers { streams, watchers, puts };
    let measured = watchers::run(shape, &endpoint, &pids).await?;
    println!("watchers {shape}: {measured}");
    Ok(())
}

async fn side_by_side(flags: SideBySideFlags) -> Result<(), load::Error> {
    let mut programs = vec![Program { name: "detcd", path: flags.detcd }];
    programs.extend(flags.etcd.map(|path| Program { name: "etcd", path }));
    let comparison = Comparison {
        programs,
        members: flags.members,
        rounds: flags.rounds,
        loads: side_by_side::default_loads(flags.end.end()),
        folder: flags.folder,
    };
    side_by_side::run(&comparison, |line| print!("{line}")).await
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
