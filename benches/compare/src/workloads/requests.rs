//! Workloads in which all clients repeat one kind of request.

use std::time::Duration;

use detcd_api::etcdserverpb::{LeaseGrantRequest, LeaseGrantResponse, RangeRequest};
use futures_util::future::try_join_all;

use super::leases;
use crate::connection::{Call, Connection, method};
use crate::dataset::{Dataset, hash, if_unchanged, put};
use crate::failure::{Result, ensure};
use crate::flags::CompareFlags;
use crate::generator::{generate, generate_for};
use crate::meter::{Meter, wait_for_commit};
use crate::metric::Sample;
use crate::process::Servers;

const PUTS_PER_TXN: u64 = 8;
const RANGE_LIMIT: u64 = 100;
/// The servers differ so much on limited ranges that no fixed number of requests suits both.
const LIMITED_RANGE_DURATION_MIN: Duration = Duration::from_secs(1);
const LEASE_TTL_SECONDS: i64 = 86_400;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Request {
    Put,
    Txn,
    Range,
    SerializableRange,
    LimitedRange,
    CompareAndSwap,
    KeepAlive,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Requests {
    pub request: Request,
    pub clients: usize,
    /// The number of operations of all clients together in one round. For limited ranges, it is a minimum.
    pub operations: u64,
    /// Operations per second of an open loop; `None` for a closed loop.
    pub rate: Option<u32>,
}

impl Requests {
    pub(super) async fn prepare(self, servers: &Servers, flags: &CompareFlags) -> Result<()> {
        if let Request::Range | Request::SerializableRange | Request::LimitedRange = self.request {
            self.data_to_read(flags).write(&servers.endpoints()).await?;
            wait_for_commit(&servers.pids()).await?;
        }
        Ok(())
    }

    fn data_to_read(self, flags: &CompareFlags) -> Dataset {
        let keys =
            if self.request == Request::LimitedRange { flags.scaled(100_000) } else { 1_000 };
        Dataset::new("read/", keys, flags.value_bytes, 0)
    }

    pub(super) async fn run(
        mut self,
        servers: &Servers,
        flags: &CompareFlags,
        round: u64,
    ) -> Result<Sample> {
        self.operations = flags.scaled(self.operations);
        self.rate = flags.rate.or(self.rate);
        let clients = &mut Connection::for_clients(&servers.endpoints(), self.clients).await?;
        // One read per client completes the HTTP/2 handshakes before the measurement starts.
        try_join_all(clients.iter().map(Connection::revision)).await?;
        let new_keys = |keys| Dataset::new(&format!("{round:03}/"), keys, flags.value_bytes, round);
        match self.request {
            Request::Put => self.write(servers, clients, &new_keys(self.operations)).await,
            Request::Txn => {
                self.write(servers, clients, &new_keys(self.operations * PUTS_PER_TXN)).await
            }
            Request::Range | Request::SerializableRange | Request::LimitedRange => {
                self.read(servers, clients, &self.data_to_read(flags)).await
            }
            Request::CompareAndSwap => self.increment(servers, clients, &new_keys(1_000)).await,
            Request::KeepAlive => self.keep_alive(servers, clients).await,
        }
    }

    async fn measure_writes(
        self,
        servers: &Servers,
        clients: &mut [Connection],
        operation: impl AsyncFn(&mut Connection, u64) -> Result<()>,
    ) -> Result<Sample> {
        let meter = Meter::start(servers.pids())?;
        let mut sample = generate(clients, self.operations, self.rate, operation).await?;
        sample.extend(meter.finish_after_commit(self.operations).await?);
        Ok(sample)
    }

    async fn write(
        self,
        servers: &Servers,
        clients: &mut [Connection],
        data: &Dataset,
    ) -> Result<Sample> {
        let sample = self
            .measure_writes(servers, clients, async |client, index| {
                if self.request == Request::Txn {
                    return client.txn(&data.batch(index, PUTS_PER_TXN)).await.map(drop);
                }
                let number = data.shuffled(index);
                client.put(data.key(number), data.value(number)).await.map(drop)
            })
            .await?;
        data.verify(&servers.endpoints()).await?;
        Ok(sample)
    }

    async fn read(
        self,
        servers: &Servers,
        clients: &mut [Connection],
        data: &Dataset,
    ) -> Result<Sample> {
        let serializable = self.request == Request::SerializableRange;
        let is_limited = self.request == Request::LimitedRange;
        let duration_min = if is_limited { LIMITED_RANGE_DURATION_MIN } else { Duration::ZERO };
        let meter = Meter::start(servers.pids())?;
        let read = async |client: &mut Connection, index| -> Result<()> {
            let (first, keys) =
                if is_limited { (0, RANGE_LIMIT) } else { (data.shuffled(index), 1) };
            let request = match is_limited {
                true => RangeRequest { limit: RANGE_LIMIT as i64, ..data.range_from(first) },
                false => RangeRequest { serializable, ..RangeRequest::key(data.key(first)) },
            };
            let response = client.range_encoded(&request).await?;
            let found = data.check(first, &response, false)?.next - first;
            ensure!(found == keys, "a range returned {found} of {keys} keys");
            Ok(())
        };
        let (mut sample, completed) =
            generate_for(duration_min, clients, self.operations, self.rate, read).await?;
        sample.extend(meter.finish(completed)?);
        Ok(sample)
    }

    /// Each operation increments a counter with a read and a conditional write, and retries after a conflict. A lost
    /// update would make the sum of all counters smaller than the number of operations.
    async fn increment(
        self,
        servers: &Servers,
        clients: &mut [Connection],
        data: &Dataset,
    ) -> Result<Sample> {
        let sample = self
            .measure_writes(servers, clients, async |client, index| {
                // A permutation would give concurrent operations different keys, so they would never conflict.
                let key = data.key(hash(index) % data.keys);
                loop {
                    let old = client.get(key.clone()).await?.kvs.pop().unwrap_or_default();
                    let mut value = data.value(index).to_vec();
                    value[..4].copy_from_slice(&counter(&old.value).wrapping_add(1).to_be_bytes());
                    let txn =
                        if_unchanged(key.clone(), old.mod_revision, put(key.clone(), value.into()));
                    if client.txn(&txn).await?.succeeded {
                        return Ok(());
                    }
                }
            })
            .await?;
        for endpoint in servers.endpoints() {
            let kvs = Connection::open(&endpoint).await?.range(&data.range_from(0)).await?.kvs;
            let sum: u64 = kvs.iter().map(|kv| u64::from(counter(&kv.value))).sum();
            ensure!(sum == self.operations, "{} increments add up to {sum}", self.operations);
        }
        Ok(sample)
    }

    async fn keep_alive(self, servers: &Servers, clients: &[Connection]) -> Result<Sample> {
        let leases = &mut try_join_all(clients.iter().map(grant_lease)).await?;
        let meter = Meter::start(servers.pids())?;
        let mut sample = generate(leases, self.operations, self.rate, async |(id, call), _| {
            leases::renew(call, *id, LEASE_TTL_SECONDS).await
        })
        .await?;
        sample.extend(meter.finish(self.operations)?);
        Ok(sample)
    }
}

/// The counter in the first four bytes of a value; 0 for the empty value of a missing key.
fn counter(value: &[u8]) -> u32 {
    value.first_chunk().map_or(0, |bytes| u32::from_be_bytes(*bytes))
}

/// Returns the id of a new lease, and a keep-alive stream.
async fn grant_lease(client: &Connection) -> Result<(i64, Call)> {
    let request = LeaseGrantRequest { ttl: LEASE_TTL_SECONDS, id: 0 };
    let lease: LeaseGrantResponse = client.unary(method!("Lease/LeaseGrant"), &request).await?;
    Ok((lease.id, client.stream(method!("Lease/LeaseKeepAlive")).await?))
}
