//! Fixed workloads for the code that a member runs for every request.

use std::collections::BTreeMap;
use std::future::{pending, ready};
use std::hint::black_box;
use std::sync::Arc;

use bytes::Bytes;
use detcd_api::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchRequest};
use detcd_machine::{
    Applied, Change, Chunk, Command, KeyValue, Machine, Put, Range, RangeReader, Requester,
    Revision, Row, Rows,
};
use detcd_node::runtime::tokio::{DirectoryDisk, TokioRuntime};
use detcd_node::stop::Stop;
use detcd_node::wal::{self, Entry, Identity, Log, Position};
use detcd_node::watch::{
    self, Batch, History, HistoryError, Hub, Limits, Member, ResponseStream, WatchService,
};
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, stream};
use prost::Message;
use tokio::sync::oneshot;
use tonic::metadata::MetadataMap;

use crate::failure::{Result, ensure};

pub(super) const OPERATIONS: u64 = 2_000;
/// With half as many keys as puts, every key is created once and overwritten once.
const KEYS: u64 = OPERATIONS / 2;
const OTHER_WATCHERS: usize = 20_000;
const VALUE: &[u8] = &[b'v'; 256];

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub enum HotPath {
    /// Applies a put to the state machine.
    Apply,
    /// Reads one key or ten keys, alternately, from the state machine.
    Range,
    /// Publishes an event to a watcher and encodes the response.
    EventEncoding,
    /// Creates a watcher on a stream that has 20,000 others. A pass over all watchers would multiply the count.
    WatchCreation,
    /// Appends an entry to the write-ahead log as part of a batch.
    WalFraming,
}

impl HotPath {
    pub fn run(self, prepare_only: bool) -> Result<()> {
        let operations = if prepare_only { 0 } else { OPERATIONS as usize };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        match self {
            Self::Apply => apply(operations),
            Self::Range => range(operations),
            Self::EventEncoding => runtime.block_on(encode_events(operations)),
            Self::WatchCreation => runtime.block_on(create_watchers(operations)),
            Self::WalFraming => runtime.block_on(append(operations)),
        }
    }
}

/// Multiplying by a prime scatters consecutive numbers over all keys.
fn key(number: u64) -> Bytes {
    format!("key/{:08}", number * 7_919 % KEYS).into()
}

fn puts() -> Vec<Command> {
    let put = |number| Put { key: key(number), value: VALUE.into(), ..Put::default() };
    (0..OPERATIONS).map(put).map(Command::Put).collect()
}

fn apply_put(machine: &mut Machine, put: &Command) -> Applied {
    black_box(machine.rows_needed(put));
    machine.apply(&Requester::Anonymous, put, &EmptyStore)
}

fn apply(operations: usize) -> Result<()> {
    let mut machine = Machine::new();
    for put in &puts()[..operations] {
        black_box(apply_put(&mut machine, put)).outcome?;
    }
    Ok(())
}

fn range(operations: usize) -> Result<()> {
    let (mut machine, mut rows) = (Machine::new(), BTreeMap::new());
    for change in puts().iter().flat_map(|put| apply_put(&mut machine, put).changes) {
        if let Change::Put { revision, row: Row::Value(kv) } = change {
            rows.insert(revision, kv);
        }
    }
    // Each put has its own revision, starting at 2. Indexing a vector keeps a map lookup out of the count.
    let rows: Vec<_> = rows.into_values().collect();
    let row = |revision: &Revision| Arc::clone(&rows[revision.main as usize - 2]);
    let requests = (0..KEYS).flat_map(|number| {
        let one = Range { key: key(number), ..Range::default() };
        [one.clone(), Range { range_end: "key0".into(), limit: 10, ..one }]
    });
    for request in &requests.collect::<Vec<_>>()[..operations] {
        let mut reader = RangeReader::new(&machine, request)?;
        loop {
            match reader.next(&machine, 1_000)? {
                Chunk::Rows(revisions) => reader.accept(revisions.iter().map(row).collect()),
                Chunk::Again => {}
                Chunk::Done => break,
            }
        }
        ensure!(!reader.finish().kvs.is_empty(), "a range found no key");
    }
    Ok(())
}

/// Opens a stream with `count` watchers of all keys.
async fn open_watchers(count: usize) -> Result<(Hub, ResponseStream)> {
    let hub = Hub::new(Arc::new(EmptyStore), Limits::default());
    let (member, options) = (Arc::new(EmptyStore), watch::Options::default());
    let service = WatchService::<TokioRuntime>::new(hub.clone(), member, options, Stop::default());
    let create = WatchRequest::from(WatchCreateRequest::between("key/", "key0"));
    let mut responses = service.open(MetadataMap::new(), stream::repeat(Ok(create)).take(count))?;
    for _ in 0..count {
        let response = responses.next().await.ok_or("the watch stream ended")??;
        ensure!(response.created && !response.canceled, "a watcher was not created");
    }
    Ok((hub, responses))
}

async fn create_watchers(operations: usize) -> Result<()> {
    open_watchers(OTHER_WATCHERS + operations).await.map(drop)
}

async fn encode_events(operations: usize) -> Result<()> {
    let mut machine = Machine::new();
    let applied: Vec<_> = puts().iter().map(|put| apply_put(&mut machine, put)).collect();
    let (hub, mut responses) = open_watchers(1).await?;
    // Publishing many events at a time keeps tokio's task switches a small part of the count.
    for batch in applied[..operations].chunks(100) {
        batch.iter().for_each(|applied| hub.publish(applied.revision, &applied.events));
        let mut events = 0;
        while events < batch.len() {
            let response = responses.next().await.ok_or("the watch stream ended")??;
            events += response.events.len();
            black_box(response.encode_to_vec());
        }
    }
    Ok(())
}

async fn append(operations: usize) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let disk = Arc::new(DirectoryDisk::open(folder.path())?);
    let identity = Identity { cluster_id: 1, member_id: 1 };
    let (log, _) = Log::<TokioRuntime>::open(disk, identity, wal::Options::default()).await?;
    let entry =
        |index| Entry { position: Position { term: 1, node: 1, index }, payload: VALUE.into() };
    let entries: Vec<_> = (0..OPERATIONS).map(entry).collect();
    // Each batch is synced before the next one is appended, so the number of writes does not depend on timing.
    for batch in entries[..operations].chunks(500) {
        let (sender, synced) = oneshot::channel();
        log.append(batch.to_vec(), move |result| drop(sender.send(result)));
        synced.await??;
    }
    log.stop().await;
    Ok(())
}

/// Stands in for a member without stored data. Plain puts and up-to-date watchers never read stored data.
struct EmptyStore;

impl Rows for EmptyStore {
    fn row(&self, _: Revision) -> Option<Row> {
        None
    }
}

impl History for EmptyStore {
    fn revision(&self) -> i64 {
        1
    }

    fn compact_revision(&self) -> i64 {
        -1
    }

    fn events(
        &self,
        _: i64,
        _: i64,
        _: usize,
        _: usize,
    ) -> BoxFuture<'static, Result<Batch, HistoryError>> {
        Box::pin(ready(Err(HistoryError::Stopped)))
    }

    fn previous(
        &self,
        _: Vec<Revision>,
    ) -> BoxFuture<'static, Result<BTreeMap<Revision, Arc<KeyValue>>, HistoryError>> {
        Box::pin(ready(Err(HistoryError::Stopped)))
    }
}

impl Member for EmptyStore {
    fn header(&self) -> ResponseHeader {
        ResponseHeader { cluster_id: u64::MAX, member_id: u64::MAX, revision: 1, raft_term: 1 }
    }

    fn fragment_bytes_max(&self) -> usize {
        usize::MAX
    }

    fn has_leader(&self) -> bool {
        true
    }

    fn leader_lost(&self) -> BoxFuture<'static, ()> {
        Box::pin(pending())
    }

    fn permits(
        &self,
        _: &MetadataMap,
        _: Bytes,
        _: Bytes,
    ) -> BoxFuture<'static, Result<(), detcd_api::Error>> {
        Box::pin(ready(Ok(())))
    }
}
