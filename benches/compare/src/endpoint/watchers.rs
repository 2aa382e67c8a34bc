//! Measures many watchers on one or more streams of any etcd v3 endpoint.
//!
//! The latency of an event is the time from sending its put until a stream has received it for all its watchers.

use std::cell::RefCell;
use std::fmt;
use std::time::{Duration, Instant};

use detcd_api::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use futures_util::future::try_join_all;

use super::load;
use crate::connection::{Call, Connection, method};
use crate::failure::Result;
use crate::latency::{Latencies, Millis};
use crate::process::cpu_time;

const KEY: &str = "watched";
const STREAMS_PER_CONNECTION: usize = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::Args)]
pub struct Watchers {
    /// Number of streams.
    #[arg(long, default_value_t = 1)]
    pub streams: usize,
    /// Number of watchers on each stream.
    #[arg(long, default_value_t = 1_000)]
    pub watchers: usize,
    /// Number of puts; each is an event for every watcher.
    #[arg(long, default_value_t = 100)]
    pub puts: usize,
}

impl fmt::Display for Watchers {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { streams, watchers, puts } = self;
        write!(out, "--streams {streams} --watchers {watchers} --puts {puts}")
    }
}

#[derive(Debug, Clone, Default)]
pub struct Measured {
    /// The time from the first create request until the server has confirmed the last watcher.
    pub created_in: Duration,
    /// The time from the first put until the last event has arrived.
    pub delivered_in: Duration,
    pub events: usize,
    /// For each put and stream, the time until all watchers of the stream have received the event.
    pub latencies: Latencies,
    /// The servers' CPU time for the puts and events.
    pub cpu: Duration,
}

impl fmt::Display for Measured {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.delivered_in.as_secs_f64().max(1e-9);
        write!(
            out,
            "created in {:.2} s; {:.0} events/s p50 {} p99 {} cpu {:.3} s per 1,000,000 ({} events in \
             {:.1} s)",
            self.created_in.as_secs_f64(),
            self.events as f64 / seconds,
            Millis(self.latencies.percentile(50)),
            Millis(self.latencies.percentile(99)),
            self.cpu.as_secs_f64() * 1e6 / (self.events as f64).max(1.0),
            self.events,
            self.delivered_in.as_secs_f64()
        )
    }
}

/// Opens the streams, writes, and waits for all events.
pub async fn run(shape: Watchers, endpoint: &str, pids: &[u32]) -> Result<Measured, load::Error> {
    let (endpoint, pids) = (endpoint.to_owned(), pids.to_vec());
    load::on_own_thread(async move || measure(shape, &endpoint, &pids).await).await
}

async fn measure(shape: Watchers, endpoint: &str, pids: &[u32]) -> Result<Measured, load::Error> {
    if shape.streams == 0 || shape.watchers == 0 || shape.puts == 0 {
        return Err(load::Error::Nothing);
    }
    let begin = Instant::now();
    let mut opening = Vec::new();
    for first in (0..shape.streams).step_by(STREAMS_PER_CONNECTION) {
        let connection = load::connect(endpoint).await?;
        let streams = first..shape.streams.min(first + STREAMS_PER_CONNECTION);
        opening.extend(streams.map(|_| open(connection.clone(), shape.watchers)));
    }
    let streams = try_join_all(opening).await?;
    let created_in = begin.elapsed();

    let writer = load::connect(endpoint).await?;
    let (sent, latencies) = (RefCell::new(Vec::new()), RefCell::new(Latencies::default()));
    let writing = async {
        for number in 0..shape.puts {
            sent.borrow_mut().push(Instant::now());
            writer.put(KEY.into(), number.to_string().into()).await?;
        }
        Ok(())
    };
    let arrived = |number: usize| {
        if let Some(sent) = sent.borrow().get(number) {
            latencies.borrow_mut().add(sent.elapsed());
        }
    };
    let listening = try_join_all(streams.into_iter().map(|stream| listen(stream, shape, &arrived)));
    let (begin, cpu_before) = (Instant::now(), cpu_time(pids)?);
    tokio::try_join!(writing, listening)?;
    let (delivered_in, cpu) = (begin.elapsed(), cpu_time(pids)?.saturating_sub(cpu_before));
    let latencies = latencies.take();
    Ok(Measured {
        created_in,
        delivered_in,
        events: latencies.count() * shape.watchers,
        latencies,
        cpu,
    })
}

/// Unlike a `WatchStream`, this stream accepts gaps between revisions, because a running server may have other writers.
async fn open(connection: Connection, watchers: usize) -> Result<Call> {
    let create = WatchRequest::from(WatchCreateRequest::key(KEY));
    let mut stream = connection.stream(method!("Watch/Watch")).await?;
    (0..watchers).try_for_each(|_| stream.send(&create))?;
    let mut created = 0;
    while created < watchers {
        created += usize::from(stream.receive::<WatchResponse>().await?.created);
    }
    Ok(stream)
}

/// Calls `arrived` with the number of a put once every watcher on `stream` has received its event.
async fn listen(mut stream: Call, shape: Watchers, arrived: &impl Fn(usize)) -> Result<()> {
    let (mut counts, mut left) = (vec![0; shape.puts], shape.puts);
    while left > 0 {
        for event in stream.receive::<WatchResponse>().await?.events {
            let number = event.kv.and_then(|kv| std::str::from_utf8(&kv.value).ok()?.parse().ok());
            let Some(number) = number.filter(|number: &usize| *number < shape.puts) else {
                continue;
            };
            counts[number] += 1;
            if counts[number] == shape.watchers {
                left -= 1;
                arrived(number);
            }
        }
    }
    Ok(())
}
