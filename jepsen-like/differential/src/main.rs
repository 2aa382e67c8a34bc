//! The command line: `run` sends generated programs to both servers, and `replay` repeats one
//! program.

#![expect(clippy::print_stdout, reason = "the program prints its findings")]

use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Parser, Subcommand, ValueEnum};
use differential::fields::Difference;
use differential::generate::{Area, program};
use differential::known_differences::{Hits, RULES};
use differential::pair::{Pair, Setup};
use differential::request::Request;
use differential::session::ServerUnderTest;
use differential::shrink::shrink;
use differential::states::{self, State};
use jepsen_like::calls::sequential;
use jepsen_like::tcp::TcpWorld;

/// Sends the same generated requests to detcd and etcd, and compares the answers.
#[derive(Parser, Debug)]
#[command(name = "differential", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    servers: Servers,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Sends generated programs (lists of requests) to both servers and reports different
    /// responses.
    Run {
        /// Random seed from which the requests are generated.
        #[arg(long, default_value_t = 1)]
        seed: u64,
        /// API area to generate requests for.
        #[arg(long, value_enum, default_value = "kv")]
        area: Area,
        /// Stop after this many requests.
        #[arg(long, default_value_t = 2000)]
        requests: u64,
        /// Stop after this many programs with an unexplained difference.
        #[arg(long, default_value_t = 1)]
        findings: usize,
    },
    /// Runs one program on fresh servers, and prints every request with its differences.
    Replay {
        /// The --seed of the original run.
        #[arg(long)]
        seed: u64,
        /// The --area of the original run.
        #[arg(long, value_enum, default_value = "kv")]
        area: Area,
        /// Program number, as printed by the original run.
        #[arg(long)]
        program: u64,
        /// Send only the requests with these indexes, separated by commas.
        #[arg(long, value_delimiter = ',')]
        keep: Vec<usize>,
    },
    /// Compares answers and streams while something is wrong.
    State {
        state: State,
        /// Random seed from which the requests are generated.
        #[arg(long, default_value_t = 1)]
        seed: u64,
    },
    /// Sends random calls to each server, and judges the answers by the simulator's model.
    Model {
        /// The first seed. Each seed gets new servers.
        #[arg(long, default_value_t = 1)]
        seed: u64,
        /// The number of seeds.
        #[arg(long, default_value_t = 20)]
        seeds: u64,
        /// The number of calls per seed.
        #[arg(long, default_value_t = 1000)]
        requests: usize,
    },
    /// Lists the known differences.
    Rules,
}

#[derive(Args, Debug)]
struct Servers {
    /// The binary of etcd 3.7.
    #[arg(
        long,
        global = true,
        default_value = "jepsen-like/clients/target/releases/etcd-3.7.4/etcd"
    )]
    etcd: PathBuf,
    /// Has no effect, because nothing is downloaded.
    #[arg(long, global = true, hide = true)]
    cache: Option<PathBuf>,
    /// The binary of detcd.
    #[arg(long, global = true, default_value = "target/debug/detcd")]
    detcd: PathBuf,
    /// Folder for the servers' data; a file system in memory is fastest.
    #[arg(long, global = true, default_value_os_t = std::env::temp_dir())]
    folder: PathBuf,
}

impl Servers {
    fn setup(&self) -> Result<Setup, String> {
        let etcd = self.etcd.clone();
        if !etcd.is_file() {
            return Err(format!(
                "{} is missing; run `.ci/build-release etcd-3.7.4`, or give --etcd",
                etcd.display()
            ));
        }
        Ok(Setup { etcd, detcd: self.detcd.clone(), folder: self.folder.clone() })
    }
}

#[tokio::main]
async fn main() -> ExitCode {
    let cli = Cli::parse();
    if let Command::Rules = cli.command {
        for rule in RULES {
            println!("{}: {}", rule.id, rule.description);
        }
        return ExitCode::SUCCESS;
    }
    let setup = match cli.servers.setup() {
        Ok(setup) => setup,
        Err(reason) => {
            eprintln!("there is no etcd to compare with: {reason}");
            return ExitCode::from(3);
        }
    };
    let ended = match cli.command {
        Command::Run { seed, area, requests, findings } => {
            run(&setup, (seed, area), requests, findings).await
        }
        Command::Replay { seed, area, program: number, keep } => {
            replay(&setup, program(seed, number, area), &keep).await
        }
        Command::State { state, seed } => compare_in(&setup, state, seed).await,
        Command::Model { seed, seeds, requests } => {
            judge_by_model(&setup, seed..seed.saturating_add(seeds), requests).await
        }
        Command::Rules => Ok(true),
    };
    match ended {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            println!("the servers could not be compared: {error}");
            ExitCode::from(3)
        }
    }
}

async fn run(
    setup: &Setup,
    (seed, area): (u64, Area),
    requests: u64,
    findings_max: usize,
) -> io::Result<bool> {
    let mut pair = Pair::start(setup).await?;
    let mut hits = Hits::new();
    let mut sent = 0;
    let mut findings = 0;
    for number in 0.. {
        if sent >= requests || findings >= findings_max {
            break;
        }
        let requests = program(seed, number, area);
        let Some(finding) = pair.run(&requests, &mut hits).await? else {
            sent += requests.len() as u64;
            continue;
        };
        sent += finding.index as u64 + 1;
        findings += 1;
        println!("program {number} differs at request {}", finding.index);
        if finding.differences.iter().any(|field| field.path == "code") {
            let [etcd, detcd] = pair.last_log_lines();
            println!("  etcd logged: {etcd:.300}\n  detcd logged: {detcd:.300}");
        }
        show(&finding.differences);
        match shrink(&mut pair, &requests, &finding).await? {
            Some(shrunk) => {
                let kept: Vec<String> = shrunk.kept.iter().map(usize::to_string).collect();
                let area = area
                    .to_possible_value()
                    .map_or_else(String::new, |area| area.get_name().to_owned());
                println!(
                    "  replay --seed {seed} --area {area} --program {number} --keep {}",
                    kept.join(",")
                );
                for (place, request) in shrunk.kept.iter().zip(&shrunk.requests) {
                    println!("  {place}: {request}");
                }
                show(&shrunk.finding.differences);
            }
            None => {
                println!("  differs only after earlier programs: {}", requests[finding.index]);
                show(&finding.differences);
                pair = Pair::start(setup).await?;
            }
        }
    }
    println!("{sent} requests, {findings} programs with an unexplained difference");
    show_hits(&hits);
    Ok(findings == 0)
}

async fn compare_in(setup: &Setup, state: State, seed: u64) -> io::Result<bool> {
    let (mut hits, mut findings) = (Hits::new(), 0);
    let answers = states::compare(setup, state, seed, &mut hits).await?;
    for (question, differences) in answers.iter().filter(|(_, it)| !it.is_empty()) {
        findings += 1;
        println!("{question}");
        show(differences);
    }
    println!("{} answers, {findings} with an unexplained difference", answers.len());
    show_hits(&hits);
    Ok(findings == 0)
}

async fn judge_by_model(setup: &Setup, seeds: Range<u64>, requests: usize) -> io::Result<bool> {
    let flags = ["--bcrypt-cost=4", "--unsafe-no-fsync"].map(String::from);
    let (mut answers, mut findings) = (0, 0);
    for seed in seeds {
        for (name, binary) in [("etcd", &setup.etcd), ("detcd", &setup.detcd)] {
            let session = ServerUnderTest::start(binary, &setup.folder, &flags).await?;
            let world = TcpWorld::new(seed, vec![session.address().to_owned()]);
            match sequential::run(world, requests).await.map(|calls| calls.count()) {
                Ok((responses, errors)) => answers += responses + errors,
                Err(problem) => {
                    findings += 1;
                    println!("{name}, seed {seed}: {}\n  {}", problem.summary, problem.details);
                }
            }
        }
    }
    println!("{answers} answers, {findings} runs that differ from the model");
    Ok(findings == 0)
}

async fn replay(setup: &Setup, requests: Vec<Request>, keep: &[usize]) -> io::Result<bool> {
    let kept: Vec<Request> = match keep {
        [] => requests,
        keep => keep.iter().filter_map(|place| requests.get(*place).cloned()).collect(),
    };
    for (place, request) in kept.iter().enumerate() {
        println!("{place}: {request}");
    }
    let found = Pair::start(setup).await?.run(&kept, &mut Hits::new()).await?;
    if let Some(finding) = &found {
        println!("request {} is answered differently", finding.index);
        show(&finding.differences);
    }
    Ok(found.is_none())
}

fn show_hits(hits: &Hits) {
    for (id, count) in hits {
        println!("  rule {id}: {count} fields");
    }
}

fn show(differences: &[Difference]) {
    for Difference { path, etcd, detcd } in differences {
        let said = |value: &Option<String>| value.clone().unwrap_or_else(|| "-".to_owned());
        println!("    {path}: etcd {}, detcd {}", said(etcd), said(detcd));
    }
}
