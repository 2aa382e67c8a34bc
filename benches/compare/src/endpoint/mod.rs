//! Measurements whose shape comes from flags instead of from a case. They print one line and write no report.

pub mod load;
pub mod side_by_side;
pub mod watchers;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};

use self::load::{End, Error, Load, Work};
use self::side_by_side::{Comparison, default_loads};
use self::watchers::Watchers;
use crate::process::Program;

#[derive(Subcommand, Debug)]
pub enum Command {
    /// Sends load to running servers and measures throughput and latency.
    Load(LoadFlags),
    /// Runs the same loads alternately on detcd and on a real etcd.
    SideBySide(SideBySideFlags),
    /// Measures how long events take to reach many watchers of a running server.
    Watchers(WatchersFlags),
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
pub struct LoadFlags {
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
pub struct SideBySideFlags {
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
pub struct WatchersFlags {
    /// The server as host:port.
    #[arg(long, default_value = "127.0.0.1:2379")]
    endpoint: String,
    /// Process id of the server, to measure its CPU time.
    #[arg(long, value_delimiter = ',')]
    pids: Vec<u32>,
    #[command(flatten)]
    shape: Watchers,
}

impl Command {
    pub fn run(self, print: &dyn Fn(&str)) -> ExitCode {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let result =
            runtime.map_err(Error::from).and_then(|runtime| runtime.block_on(self.measure(print)));
        let Err(problem) = result else { return ExitCode::SUCCESS };
        print(&format!("no measurement: {problem}\n"));
        ExitCode::FAILURE
    }

    async fn measure(self, print: &dyn Fn(&str)) -> Result<(), Error> {
        match self {
            Self::Load(flags) => {
                let LoadFlags { work, clients, connections, keys, key_bytes, value_bytes, .. } =
                    flags;
                let end = flags.end.end();
                let load = Load { work, clients, connections, end, keys, key_bytes, value_bytes };
                let measured = load::run(&load, &flags.endpoints, &flags.pids).await?;
                print(&format!("load {load}: {measured}\n"));
            }
            Self::SideBySide(SideBySideFlags { detcd, etcd, members, rounds, end, folder }) => {
                let mut programs = vec![Program { name: "detcd", path: detcd }];
                programs.extend(etcd.map(|path| Program { name: "etcd", path }));
                let comparison = Comparison {
                    programs,
                    members,
                    rounds,
                    loads: default_loads(end.end()),
                    folder,
                };
                side_by_side::run(&comparison, |line| print(&line.to_string())).await?;
            }
            Self::Watchers(WatchersFlags { endpoint, pids, shape }) => {
                let measured = watchers::run(shape, &endpoint, &pids).await?;
                print(&format!("watchers {shape}: {measured}\n"));
            }
        }
        Ok(())
    }
}
