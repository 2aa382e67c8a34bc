//! Workloads with thousands of watchers.

use std::iter::repeat_n;

use detcd_api::etcdserverpb::WatchCreateRequest;
use futures_util::future::try_join_all;

use crate::connection::Connection;
use crate::dataset::Dataset;
use crate::failure::Result;
use crate::flags::CompareFlags;
use crate::generator::generate;
use crate::meter::{Meter, wait_for_commit};
use crate::metric::Sample;
use crate::process::Servers;
use crate::watch_stream::WatchStream;

const KEY: &str = "watched";
const PUTS: u64 = 200;
/// etcd serves lagging watchers every 100 ms, with up to 1,000 revisions each. A shorter history would mostly measure
/// that timer.
const HISTORY_PUTS: u64 = 1_000;
/// The number of streams that share the watchers of `KEY`. Each stream has its own connection.
const STREAMS: u64 = 10;
const IDLE_STREAMS_PER_CONNECTION: u64 = 100;

/// One client writes a key that all watchers watch. Throughput and CPU time count delivered events, and the latencies
/// are those of the puts.
pub(super) async fn fan_out(servers: &Servers, flags: &CompareFlags) -> Result<Sample> {
    let (endpoint, watchers) = (&servers.endpoints()[0], flags.scaled(1_000 / STREAMS));
    let writer = Connection::open(endpoint).await?;
    let revision = writer.revision().await?;
    let opening = (0..STREAMS).map(|_| watch_key(endpoint, watchers, revision + 1));
    let mut streams = try_join_all(opening).await?;
    let meter = Meter::start(servers.pids())?;
    let receiving = streams.iter_mut().map(|stream| stream.receive_through(revision + PUTS as i64));
    let (mut sample, _) = tokio::try_join!(
        write_key(writer, PUTS, flags.value_bytes, flags.rate),
        try_join_all(receiving)
    )?;
    sample.extend(meter.finish_after_commit(STREAMS * watchers * PUTS).await?);
    Ok(sample)
}

pub(super) async fn write_history(servers: &Servers, flags: &CompareFlags) -> Result<()> {
    let writer = Connection::open(&servers.endpoints()[0]).await?;
    write_key(writer, HISTORY_PUTS, flags.value_bytes, None).await?;
    wait_for_commit(&servers.pids()).await
}

/// New watchers read all revisions that `write_history` has written. Throughput and CPU time count delivered events.
pub(super) async fn catch_up(servers: &Servers, flags: &CompareFlags) -> Result<Sample> {
    let (endpoint, watchers) = (&servers.endpoints()[0], flags.scaled(2_000 / STREAMS));
    let last = Connection::open(endpoint).await?.revision().await?;
    let meter = Meter::start(servers.pids())?;
    try_join_all((0..STREAMS).map(|_| async {
        watch_key(endpoint, watchers, last + 1 - HISTORY_PUTS as i64)
            .await?
            .receive_through(last)
            .await
    }))
    .await?;
    meter.finish(STREAMS * watchers * HISTORY_PUTS)
}

/// Creates `watchers` watchers on each stream. Throughput and CPU time count created watchers.
pub(super) async fn idle(servers: &Servers, streams: u64, watchers: u64) -> Result<Sample> {
    let endpoint = &servers.endpoints()[0];
    let writer = Connection::open(endpoint).await?;
    let next_revision = writer.revision().await? + 1;
    let request = WatchCreateRequest::key(KEY);
    let meter = Meter::start(servers.pids())?;
    let mut open = Vec::new();
    for first in (0..streams).step_by(IDLE_STREAMS_PER_CONNECTION as usize) {
        let connection = Connection::open(endpoint).await?;
        let opening = (first..streams.min(first + IDLE_STREAMS_PER_CONNECTION)).map(|_| {
            let requests = repeat_n(request.clone(), watchers as usize);
            WatchStream::open(&connection, requests, next_revision)
        });
        open.extend(try_join_all(opening).await?);
    }
    let sample = meter.finish(streams * watchers)?;
    // After the measurement, one event proves that the server has kept every watcher.
    let receiving = open.iter_mut().map(|stream| stream.receive_through(next_revision));
    tokio::try_join!(writer.put(KEY.into(), "value".into()), try_join_all(receiving))?;
    Ok(sample)
}

async fn watch_key(endpoint: &str, watchers: u64, start_revision: i64) -> Result<WatchStream> {
    let request = WatchCreateRequest { key: KEY.into(), start_revision, ..Default::default() };
    let requests = repeat_n(request, watchers as usize);
    WatchStream::open(&Connection::open(endpoint).await?, requests, start_revision).await
}

async fn write_key(
    writer: Connection,
    puts: u64,
    value_bytes: u32,
    rate: Option<u32>,
) -> Result<Sample> {
    let values = Dataset::new("", puts, value_bytes, 0);
    generate(&mut [writer], puts, rate, async |writer, number| {
        writer.put(KEY.into(), values.value(number)).await.map(drop)
    })
    .await
}
