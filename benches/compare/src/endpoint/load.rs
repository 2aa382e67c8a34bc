//! A closed-loop load generator for any etcd v3 endpoint: each client sends its next request after the response to the
//! last one.

use std::cell::RefCell;
use std::time::{Duration, Instant};
use std::{fmt, io};

use bytes::Bytes;
use detcd_api::etcdserverpb::RangeRequest;
use detcd_transport::ChannelError;
use tokio::time::timeout;

use crate::connection::Connection;
use crate::failure::Failure;
use crate::generator::generate_for;
use crate::latency::{Latencies, Millis};
use crate::process::cpu_time;
use crate::startup::wait_until_serving;

/// The kind of request that all clients repeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Work {
    Put,
    Range,
    SerializableRange,
}

impl fmt::Display for Work {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Put => "put",
            Self::Range => "range",
            Self::SerializableRange => "serializable-range",
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// The measurement ends after this total number of requests.
    Requests(u64),
    After(Duration),
}

impl fmt::Display for End {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Requests(requests) => write!(out, "--requests {requests}"),
            Self::After(time) => write!(out, "--seconds {}", time.as_secs_f64()),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Load {
    pub work: Work,
    pub clients: usize,
    /// The number of connections that the clients share, spread over the endpoints.
    pub connections: usize,
    pub end: End,
    pub keys: u64,
    pub key_bytes: usize,
    pub value_bytes: usize,
}

impl fmt::Display for Load {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{} --clients {} --connections {} {} --keys {} --key-bytes {} --value-bytes {}",
            self.work,
            self.clients,
            self.connections,
            self.end,
            self.keys,
            self.key_bytes,
            self.value_bytes
        )
    }
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("a load needs an endpoint, a client, a connection and a key")]
    Nothing,
    #[error("{keys} keys do not fit into {key_bytes} bytes")]
    KeysDoNotFit { keys: u64, key_bytes: usize },
    #[error(transparent)]
    Channel(#[from] ChannelError),
    #[error("a request failed: {0}")]
    Prepare(Box<tonic::Status>),
    #[error("starting a server or reading its CPU time: {0}")]
    Cpu(#[from] io::Error),
    #[error("the servers were not ready within {0:?}")]
    NotReady(Duration),
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Measured {
    pub elapsed: Duration,
    pub latencies: Latencies,
    pub failures: u64,
    /// The servers' CPU time during the measurement.
    pub cpu: Duration,
}

impl Measured {
    pub fn merge(&mut self, other: Self) {
        self.elapsed += other.elapsed;
        self.latencies.merge(other.latencies);
        self.failures += other.failures;
        self.cpu += other.cpu;
    }

    /// Answered requests per second.
    pub fn throughput(&self) -> f64 {
        self.latencies.count() as f64 / self.elapsed.as_secs_f64().max(1e-9)
    }

    /// CPU seconds of the servers per 1,000 answered requests.
    pub fn cpu_per_1000(&self) -> f64 {
        self.cpu.as_secs_f64() * 1e3 / (self.latencies.count() as f64).max(1.0)
    }
}

impl fmt::Display for Measured {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{:.0}/s p50 {} p99 {} cpu {:.4} s per 1,000 ({} answered, {} failed in {:.1} s)",
            self.throughput(),
            Millis(self.latencies.percentile(50)),
            Millis(self.latencies.percentile(99)),
            self.cpu_per_1000(),
            self.latencies.count(),
            self.failures,
            self.elapsed.as_secs_f64()
        )
    }
}

/// Waits until every endpoint serves linearizable reads.
pub async fn ready(endpoints: &[String], limit: Duration) -> Result<(), Error> {
    Ok(timeout(limit, wait_until_serving(endpoints, None, || Ok(())))
        .await
        .map_err(|_| Error::NotReady(limit))??)
}

/// Runs the load and measures the CPU time of the processes `pids`.
pub async fn run(load: &Load, endpoints: &[String], pids: &[u32]) -> Result<Measured, Error> {
    let (load, endpoints, pids) = (load.clone(), endpoints.to_vec(), pids.to_vec());
    on_own_thread(async move || measure(&load, &endpoints, &pids).await).await
}

/// The generator is single-threaded, so its futures cannot run in a task of the caller's runtime.
pub(super) async fn on_own_thread<T: Send + 'static>(
    work: impl AsyncFnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let running = tokio::task::spawn_blocking(|| {
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work())
    });
    running.await.map_err(io::Error::other)?
}

pub(super) async fn connect(endpoint: &str) -> Result<Connection, ChannelError> {
    Connection::open(endpoint).await.map_err(|error| ChannelError::Connect {
        address: endpoint.to_owned(),
        source: io::Error::other(error),
    })
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Self::Prepare(Box::new(tonic::Status::from_error(failure)))
    }
}

async fn measure(load: &Load, endpoints: &[String], pids: &[u32]) -> Result<Measured, Error> {
    if endpoints.is_empty() || load.clients == 0 || load.connections == 0 || load.keys == 0 {
        return Err(Error::Nothing);
    }
    if load.keys.to_string().len() > load.key_bytes {
        return Err(Error::KeysDoNotFit { keys: load.keys, key_bytes: load.key_bytes });
    }
    let mut connections = Vec::new();
    for endpoint in endpoints.iter().cycle().take(load.connections) {
        connections.push(connect(endpoint).await?);
    }
    let key = |number: u64| Bytes::from(format!("{number:0width$}", width = load.key_bytes));
    let value = Bytes::from(vec![b'v'; load.value_bytes]);
    if load.work != Work::Put {
        for number in 0..load.keys {
            connections[0].put(key(number), value.clone()).await?;
        }
    }
    let mut clients: Vec<_> = connections.into_iter().cycle().take(load.clients).collect();
    let (duration, requests) = match load.end {
        End::Requests(requests) => (Duration::ZERO, requests),
        End::After(duration) => (duration, 0),
    };
    let measured = RefCell::new(Measured::default());
    let (start, cpu_before) = (Instant::now(), cpu_time(pids)?);
    generate_for(duration, &mut clients, requests, None, async |client, number| {
        // A Weyl sequence with the golden ratio visits all keys evenly and is reproducible.
        let key = key(number.wrapping_mul(0x9e37_79b9_7f4a_7c15) % load.keys);
        let begin = Instant::now();
        let is_answered = if load.work == Work::Put {
            client.put(key, value.clone()).await.is_ok()
        } else {
            let serializable = load.work == Work::SerializableRange;
            let request = RangeRequest { key, serializable, ..RangeRequest::default() };
            client.range(&request).await.is_ok_and(|found| found.count == 1)
        };
        match is_answered {
            true => measured.borrow_mut().latencies.add(begin.elapsed()),
            false => measured.borrow_mut().failures += 1,
        }
        Ok(())
    })
    .await?;
    let (elapsed, cpu) = (start.elapsed(), cpu_time(pids)?.saturating_sub(cpu_before));
    Ok(Measured { elapsed, cpu, ..measured.into_inner() })
}
