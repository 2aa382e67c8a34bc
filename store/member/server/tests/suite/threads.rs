//! Runs writes, reads, a watch and all kinds of maintenance at once on real threads.
//!
//! The simulator runs each piece of blocking work without interruption. Here, the pieces interleave at every disk call.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use detcd_api::etcdserverpb::*;
use detcd_api::mvccpb::KeyValue;
use detcd_api::{Client, Error};
use detcd_embed::{Member, connect};
use detcd_testing::disk::TestDisk;
use detcd_testing::jitter::Jittery;
use detcd_testing::rng::Rng;
use detcd_transport::Channel;
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};

const WRITERS: i64 = 4;
const WRITES: i64 = 150;
/// The empty store has the revision 1.
const LAST_REVISION: i64 = 1 + WRITERS * WRITES;

struct Test {
    client: Client<Channel>,
    acknowledged: AtomicI64,
    watched: AtomicI64,
    is_over: AtomicBool,
}

async fn start(disk: &TestDisk) -> (Member, Client<Channel>) {
    let mut config = detcd_embed::on_free_ports();
    (config.snapshot_count, config.snapshot_catchup_entries) = (20, 5);
    (config.wal_segment_bytes, config.flush_interval) = (4 << 10, Duration::from_millis(1));
    let sizes = &mut config.sizes;
    (sizes.chunk_rows, sizes.row_cache_bytes, sizes.page_cache_bytes) = (3, 0, 0);
    let member = detcd_embed::start_on(config, Arc::new(Jittery::new(disk.clone()))).await.unwrap();
    let client = connect(&member.client_addresses()[0]).await.unwrap();
    (member, client)
}

/// Each transaction writes its count to both keys of its writer, so the counts add up to the revision.
fn assert_whole(kvs: &[KeyValue], revision: i64) {
    let count = |kv: &KeyValue| str::from_utf8(&kv.value).unwrap().parse::<i64>().unwrap();
    let is_pair = |pair: &[KeyValue]| pair.iter().map(count).eq([pair[0].version; 2]);
    assert!(kvs.chunks(2).all(is_pair), "{kvs:?}");
    assert_eq!(kvs.iter().map(count).sum::<i64>(), 2 * (revision - 1), "{kvs:?}");
}

impl Test {
    async fn write(&self, writer: i64) {
        for count in 1..=WRITES {
            let put = |half| PutRequest::new(format!("{writer}/{half}"), count.to_string()).into();
            let txn = TxnRequest { success: vec![put("a"), put("b")], ..Default::default() };
            let done = self.client.kv().txn(txn).await.unwrap();
            self.acknowledged.fetch_max(done.get_ref().header.unwrap().revision, Ordering::SeqCst);
        }
    }

    async fn read(&self) {
        while !self.is_over.load(Ordering::SeqCst) {
            let acknowledged = self.acknowledged.load(Ordering::SeqCst);
            let read = self.client.kv().range(RangeRequest::all()).await.unwrap().into_inner();
            let revision = read.header.unwrap().revision;
            assert!(revision >= acknowledged, "{revision} is read after {acknowledged}");
            assert_whole(&read.kvs, revision);
            let old = RangeRequest { revision: acknowledged, ..RangeRequest::all() };
            match self.client.kv().range(old).await {
                Ok(old) => assert_whole(&old.get_ref().kvs, acknowledged),
                Err(status) => assert_eq!(Error::from_status(&status), Some(Error::Compacted)),
            }
        }
    }

    /// Starts new watches all the time, so that they read the history.
    async fn watch(&self) {
        let mut next = 2;
        while next <= LAST_REVISION {
            let create = WatchCreateRequest { start_revision: next, ..WatchCreateRequest::all() };
            let requests = stream::iter([WatchRequest::from(create)]).chain(stream::pending());
            let mut responses = self.client.watch().watch(requests).await.unwrap().into_inner();
            assert!(responses.message().await.unwrap().unwrap().created);
            let response = responses.message().await.unwrap().unwrap();
            assert!(!response.canceled, "{response:?}");
            for pair in response.events.chunks(2) {
                let revisions = pair.iter().map(|event| event.kv.as_ref().unwrap().mod_revision);
                assert_eq!(revisions.collect::<Vec<_>>(), [next; 2]);
                next += 1;
            }
            self.watched.store(next - 1, Ordering::SeqCst);
        }
        self.is_over.store(true, Ordering::SeqCst);
    }

    async fn maintain(&self, mut rng: Rng) {
        let mut maintenance = self.client.maintenance();
        while !self.is_over.load(Ordering::SeqCst) {
            let done = match rng.below(4) {
                0 => {
                    let revision = self.watched.load(Ordering::SeqCst);
                    let request = CompactionRequest { revision, physical: true };
                    self.client.kv().compact(request).await.map(drop)
                }
                1 => maintenance.defragment(DefragmentRequest {}).await.map(drop),
                2 => maintenance.hash_kv(HashKvRequest::default()).await.map(drop),
                _ => {
                    let parts =
                        maintenance.snapshot(SnapshotRequest {}).await.unwrap().into_inner();
                    parts.collect::<Vec<_>>().await.into_iter().try_for_each(|part| part.map(drop))
                }
            };
            if let Err(status) = done {
                assert_eq!(Error::from_status(&status), Some(Error::Compacted), "{status}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn reads_and_watches_see_whole_revisions_during_maintenance_and_after_a_power_loss() {
    let disk = TestDisk::new();
    let (member, client) = start(&disk).await;
    let test = Test { client, acknowledged: 1.into(), watched: 1.into(), is_over: false.into() };
    tokio::join!(
        join_all((0..WRITERS).map(|writer| test.write(writer))),
        join_all([test.read(), test.read()]),
        join_all([1, 2].map(|seed| test.maintain(Rng(seed)))),
        test.watch(),
    );
    let survivor = disk.lose_power(&mut Rng(3));
    detcd_embed::stop(member).await;

    let (member, client) = start(&survivor).await;
    let read = client.kv().range(RangeRequest::all()).await.unwrap().into_inner();
    assert_whole(&read.kvs, LAST_REVISION);
    detcd_embed::stop(member).await;
}
