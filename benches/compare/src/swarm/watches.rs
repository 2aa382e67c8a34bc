//! Watchers of the stored keys, which check each event.

use std::cell::Cell;
use std::convert::Infallible;
use std::future::pending;
use std::ops::Range;

use detcd_api::etcdserverpb::{WatchCreateRequest, WatchRequest};
use futures_util::TryStreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::Notify;

use super::call::Resume;
use super::data::Data;
use super::plan::Plan;
use crate::connection::{Call, Connection, method};
use crate::failure::{Result, ensure};
use crate::fields::{self, tag};

/// Writers wait while the watchers lack more events. The delivery could otherwise outlast the writes by minutes.
const LAG_MAX: u64 = 20_000;

pub(super) struct Stream {
    call: Call,
    /// By watch id: the watched keys, and the revision and key of the last event.
    watchers: Vec<(Range<u64>, (i64, u64))>,
    wants_previous: bool,
    unconfirmed: usize,
}

impl Stream {
    /// Asks for one watcher of `width` keys at each of the `numbers`.
    async fn open(
        connection: &Connection,
        data: &Data,
        (numbers, width): (impl Iterator<Item = u64>, u64),
        options: WatchCreateRequest,
    ) -> Result<Self> {
        let (mut call, mut watchers) =
            (connection.stream(method!("Watch/Watch")).await?, Vec::new());
        for number in numbers {
            let (first, key, range_end) = data.span(number, width);
            call.send(&WatchRequest::from(WatchCreateRequest {
                key,
                range_end,
                ..options.clone()
            }))?;
            watchers.push((
                first..data.keys.keys.min(first + width),
                (options.start_revision, u64::MAX),
            ));
        }
        Ok(Self { call, unconfirmed: watchers.len(), watchers, wants_previous: options.prev_kv })
    }

    /// Receives one response, and returns the number of its events up to the revision `through`.
    async fn receive(&mut self, data: &Data, through: i64) -> Result<u64> {
        let response = self.call.receive_encoded().await?;
        let [id, created, canceled] =
            fields::find(&response, [tag::WATCH_ID, tag::WATCH_CREATED, tag::WATCH_CANCELED])?;
        ensure!(canceled.integer == 0, "the server canceled a watcher");
        self.unconfirmed -= usize::from(created.integer != 0);
        let watcher = self.watchers.get_mut(id.integer as usize);
        let (keys, last) = watcher.ok_or("a response has an unknown watch id")?;
        let (mut unread, mut events) = (&response[..], 0);
        while let Some((field_tag, event)) = fields::take(&mut unread)? {
            if field_tag != tag::WATCH_EVENTS {
                continue;
            }
            let [kv, previous] = fields::find(event.bytes, [tag::EVENT_KV, tag::EVENT_PREV_KV])?;
            let row = data.row(kv.bytes, false)?;
            ensure!(keys.contains(&row.number), "a watcher got an event of another key");
            let is_new = row.revision >= last.0 && (row.revision, row.number) != *last;
            ensure!(is_new, "a watcher got revision {} after {}", row.revision, last.0);
            // A compaction may have removed the previous value of the first revision.
            if self.wants_previous && row.version > 1 && row.revision > data.history_start() {
                ensure!(!previous.bytes.is_empty(), "an event lacks its previous value");
                let previous = data.row(previous.bytes, false)?;
                let is_right = (previous.number, previous.version + 1) == (row.number, row.version);
                ensure!(is_right, "an event has a wrong previous value");
            }
            *last = (row.revision, row.number);
            events += u64::from(row.revision <= through);
        }
        Ok(events)
    }

    fn watched(&self) -> impl Iterator<Item = Range<u64>> {
        self.watchers.iter().map(|(keys, _)| keys.clone())
    }
}

/// Receives the loaded history of the keys at and after `number`.
pub(super) async fn resume(
    connection: &Connection,
    data: &Data,
    number: u64,
    Resume { watchers, width, prev_kv }: Resume,
) -> Result<()> {
    let numbers = (0..watchers).map(|at| (number + at * width) % data.keys.keys);
    let options =
        WatchCreateRequest { start_revision: data.history_start(), prev_kv, ..Default::default() };
    let mut stream = Stream::open(connection, data, (numbers, width), options).await?;
    let keys: u64 = stream.watched().map(|keys| keys.end - keys.start).sum();
    let (expected, mut received) = (keys * data.history_versions(), 0);
    while received < expected {
        received += stream.receive(data, data.loaded_revision()).await?;
    }
    ensure!(received == expected, "watchers got {received} of {expected} past events");
    Ok(())
}

/// Counts the events that the watchers of a plan must get.
pub(super) struct Deliveries {
    /// The number of watchers of each key.
    watchers: Vec<u64>,
    due: Cell<u64>,
    received: Cell<u64>,
    progress: Notify,
}

impl Deliveries {
    pub(super) async fn start(
        plan: &Plan,
        connections: &[Connection],
        data: &Data,
    ) -> Result<(Self, Vec<Stream>)> {
        let (mut streams, mut watchers) = (Vec::new(), vec![0; data.keys.keys as usize]);
        if let Some(wanted) = plan.watchers {
            let numbers = Vec::from_iter((0..wanted.count).map(|at| data.keys.shuffled(at)));
            let options = WatchCreateRequest { prev_kv: wanted.prev_kv, ..Default::default() };
            let groups = numbers.chunks(wanted.per_stream as usize);
            for (group, connection) in groups.zip(connections.iter().cycle()) {
                let keys = (group.iter().copied(), wanted.width);
                let mut stream = Stream::open(connection, data, keys, options.clone()).await?;
                while stream.unconfirmed > 0 {
                    stream.receive(data, 0).await?;
                }
                stream.watched().flatten().for_each(|number| watchers[number as usize] += 1);
                streams.push(stream);
            }
        }
        let (due, received, progress) = Default::default();
        Ok((Self { watchers, due, received, progress }, streams))
    }

    pub(super) async fn receive(&self, streams: Vec<Stream>, data: &Data) -> Result<Infallible> {
        let receive = async |mut stream: Stream| -> Result<()> {
            loop {
                let events = stream.receive(data, i64::MAX).await?;
                self.received.update(|received| received + events);
                ensure!(self.received.get() <= self.due.get(), "a watcher got an event twice");
                self.progress.notify_waiters();
            }
        };
        FuturesUnordered::from_iter(streams.into_iter().map(receive)).try_collect::<()>().await?;
        pending().await
    }

    /// Call this before a put.
    pub(super) async fn expect(&self, numbers: impl Iterator<Item = u64>) {
        self.wait_for_lag(LAG_MAX).await;
        let events: u64 = numbers.map(|number| self.watchers[number as usize]).sum();
        self.due.update(|due| due + events);
    }

    pub(super) async fn wait_for_lag(&self, events: u64) {
        while self.due.get() > self.received.get() + events {
            self.progress.notified().await;
        }
    }
}
