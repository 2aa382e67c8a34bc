//! Workloads with large values, tokens, new connections or no requests at all.

use std::time::Duration;

use super::{failover, lease_expiry, new_member};
use crate::connection::Connection;
use crate::dataset::{Dataset, hash};
use crate::failure::{Result, ensure};
use crate::flags::CompareFlags;
use crate::generator::generate;
use crate::meter::{Meter, settle};
use crate::metric::{Metric, Sample};
use crate::process::Servers;
use crate::users::{USER, enable_auth, log_in};

const SMALL_STORE_KEYS: u64 = 1_000;
const IDLE_TIME: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Production {
    TokenReads,
    RandomReads,
    Connections,
    SmallStore,
    LeaseExpiry,
    LargePuts,
    NewMember,
    Idle,
}

impl Production {
    fn data(self, flags: &CompareFlags) -> Dataset {
        let (keys, value_bytes) = match self {
            Self::RandomReads => (flags.scaled(100_000), 4_000),
            Self::NewMember => (flags.scaled(75_000), 4_000),
            Self::LargePuts => (flags.scaled(100), 1_000_000),
            Self::LeaseExpiry => (flags.scaled(20_000), flags.value_bytes),
            _ => (flags.scaled(SMALL_STORE_KEYS), flags.value_bytes),
        };
        Dataset::new("key/", keys, value_bytes, 0)
    }

    pub(super) async fn prepare(self, servers: &Servers, flags: &CompareFlags) -> Result<()> {
        if let Self::LargePuts | Self::SmallStore | Self::LeaseExpiry = self {
            return Ok(());
        }
        self.data(flags).write_on(&Connection::to_first(servers).await?).await?;
        if self == Self::TokenReads {
            enable_auth(servers).await?;
        }
        settle(&servers.pids(), flags).await
    }

    pub(super) async fn run(
        self,
        servers: &mut Servers,
        flags: &CompareFlags,
        round: u64,
    ) -> Result<Sample> {
        let data = &self.data(flags);
        match self {
            Self::TokenReads => {
                read(servers, flags, data, log_in(servers, USER, 100).await?, round).await
            }
            Self::RandomReads => {
                let clients = Connection::for_clients(&servers.endpoints(), 100).await?;
                read(servers, flags, data, clients, round).await
            }
            Self::Connections => connect(servers, flags, data).await,
            Self::SmallStore => put(servers, flags, data, 100, data.keys * 20).await,
            Self::LargePuts => put(servers, flags, data, 6, data.keys).await,
            Self::LeaseExpiry => lease_expiry::run(servers, flags, data).await,
            Self::NewMember => new_member::run(servers, flags, data).await,
            Self::Idle => idle(servers, flags, data).await,
        }
    }
}

async fn read(
    servers: &Servers,
    flags: &CompareFlags,
    data: &Dataset,
    mut clients: Vec<Connection>,
    round: u64,
) -> Result<Sample> {
    let reads = flags.scaled(30_000);
    let meter = Meter::start(servers.pids())?;
    let mut sample = generate(&mut clients, reads, flags.rate, async |client, index| {
        data.verify_key(client, hash(round * reads + index) % data.keys).await
    })
    .await?;
    sample.extend(meter.finish(reads)?);
    Ok(sample)
}

async fn connect(servers: &Servers, flags: &CompareFlags, data: &Dataset) -> Result<Sample> {
    let connections = flags.scaled(1_000);
    let meter = Meter::start(servers.pids())?;
    let mut sample = generate(&mut [(); 10], connections, flags.rate, async |(), index| {
        data.verify_key(&Connection::to_first(servers).await?, data.shuffled(index)).await
    })
    .await?;
    sample.extend(meter.finish(connections)?);
    Ok(sample)
}

/// Each client has its own connection, so that even a few clients load all members equally.
async fn put(
    servers: &Servers,
    flags: &CompareFlags,
    data: &Dataset,
    clients: usize,
    puts: u64,
) -> Result<Sample> {
    let mut connections = Vec::new();
    for endpoint in servers.endpoints().iter().cycle().take(clients) {
        connections.push(Connection::open(endpoint).await?);
    }
    let meter = Meter::start(servers.pids())?;
    let mut sample = generate(&mut connections, puts, flags.rate, async |client, index| {
        let number = data.shuffled(index);
        client.put(data.key(number), data.value(number)).await.map(drop)
    })
    .await?;
    sample.extend(meter.finish_settled(puts, flags).await?);
    data.verify(&servers.endpoints()).await?;
    Ok(sample)
}

/// One millisecond counts as an operation, so the CPU time per 1,000 is the number of busy cores.
async fn idle(servers: &Servers, flags: &CompareFlags, data: &Dataset) -> Result<Sample> {
    let (endpoints, time) = (servers.endpoints(), flags.scaled_time(IDLE_TIME));
    let leader = failover::leader(&endpoints).await?;
    let meter = Meter::start(servers.pids())?;
    tokio::time::sleep(time).await;
    let mut sample = meter.finish(time.as_millis() as u64)?;
    sample.remove(&Metric::Throughput);
    ensure!(failover::leader(&endpoints).await? == leader, "the idle cluster changed its leader");
    data.verify(&endpoints).await?;
    Ok(sample)
}
