//! Measures how fast the simulator runs a whole cluster with simulated disks and links, without faults and checkers.

use std::fmt;
use std::time::{Duration, Instant};

use detcd_api::Client;
use detcd_api::etcdserverpb::PutRequest;
use detcd_node::grpc::Channel;
use openraft_rt::AsyncRuntime;
use sim::{ClientHost, ClusterConfig, SimRuntime, run_client};

use crate::process::cpu_time;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::Args)]
pub struct Simulation {
    /// Number of members.
    #[arg(long, default_value_t = 3)]
    pub members: usize,
    /// Puts per simulated second; 0 sends the next put after each answer.
    #[arg(long, default_value_t = 20)]
    pub rate: u64,
    /// Number of puts.
    #[arg(long, default_value_t = 2_000)]
    pub puts: u64,
    /// Random seed of the simulation.
    #[arg(long, default_value_t = 0)]
    pub seed: u64,
}

#[derive(Debug, Clone, Copy)]
pub struct Speed {
    pub simulation: Simulation,
    pub answered: u64,
    /// Simulated time from the start of the members to the last response.
    pub simulated: Duration,
    pub wall: Duration,
    /// CPU time of this process, which other programs affect less than wall time. Zero if unknown.
    pub cpu: Duration,
}

impl fmt::Display for Speed {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Simulation { seed, members, rate, puts } = self.simulation;
        let wall = self.wall.as_secs_f64().max(1e-9);
        write!(
            out,
            "simulator --members {members} --rate {rate} --puts {puts} --seed {seed}: \
             {:.0} puts and {:.1} simulated s per wall s ({} answered, {:.1} simulated s in {:.2} s, {:.2} s of CPU)",
            self.answered as f64 / wall,
            self.simulated.as_secs_f64() / wall,
            self.answered,
            self.simulated.as_secs_f64(),
            self.wall.as_secs_f64(),
            self.cpu.as_secs_f64()
        )
    }
}

/// The simulated timeout for a connection or a request.
const LIMIT: Duration = Duration::from_secs(2);

pub fn run(simulation: Simulation) -> Speed {
    // All clocks inside the run are simulated, including std's, so real time is measured outside.
    let cpu = || cpu_time(&[std::process::id()]).unwrap_or_default();
    let config = ClusterConfig::with_members(simulation.members);
    let (begin, cpu_before) = (Instant::now(), cpu());
    let (answered, simulated) =
        run_client(simulation.seed, config, async move |cluster, client| {
            let connections = boot(&client, simulation.members).await;
            (put_all(simulation, &connections).await, cluster.world().true_time())
        });
    let (wall, cpu) = (begin.elapsed(), cpu().saturating_sub(cpu_before));
    Speed { simulation, answered, simulated, wall, cpu }
}

/// Connects to one member after another. Retries each member until it answers a put.
async fn boot(client: &ClientHost, members: usize) -> Vec<Client<Channel>> {
    let mut connections = Vec::new();
    while connections.len() < members {
        if let Ok(connection) = client.api(connections.len() + 1, LIMIT).await
            && put(&connection, 0).await
        {
            connections.push(connection);
            continue;
        }
        SimRuntime::sleep(Duration::from_millis(50)).await;
    }
    connections
}

async fn put_all(simulation: Simulation, connections: &[Client<Channel>]) -> u64 {
    let mut answered = 0;
    let members = connections.len() as u64;
    let pause = 1_000_000u64.checked_div(simulation.rate).map(Duration::from_micros);
    for number in 0..simulation.puts {
        let member = usize::try_from(number % members).expect("members are few");
        // The timer starts before the put, so that the put's latency does not lower the rate.
        let rest = pause.map(SimRuntime::sleep);
        answered += u64::from(put(&connections[member], number).await);
        if let Some(rest) = rest {
            rest.await;
        }
    }
    answered
}

async fn put(connection: &Client<Channel>, number: u64) -> bool {
    let request = PutRequest::new(format!("k{:03}", number % 1000), number.to_string());
    let mut kv = connection.kv();
    matches!(SimRuntime::timeout(LIMIT, kv.put(request)).await, Ok(Ok(_)))
}
