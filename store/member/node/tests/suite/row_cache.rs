//! Compares the budget of the row cache with the memory that the allocator counts.

use std::sync::Arc;
use std::time::Duration;

use detcd_machine::{Change, KeyValue, Revision, Row};
use detcd_node::config::Sizes;
use detcd_node::runtime::{Disk, Runtime};
use detcd_node::storage::{Identity, LastApplied, Options, Storage};
use futures_util::future::BoxFuture;
use openraft_rt::Watch;
use sim::{SimRuntime, World, run};

const BUDGET: usize = 1 << 20;
/// Small enough that the storage caches the rows of a read.
const BATCH_ROWS: usize = 200;

fn put(revision: Revision, value: &[u8]) -> Change {
    let kv = KeyValue {
        create_revision: revision.main,
        mod_revision: revision.main,
        version: 1,
        ..KeyValue::copy_of(&revision.main.to_be_bytes(), value)
    };
    Change::Put { revision, row: Row::Value(Arc::new(kv)) }
}

/// Opens a storage whose commits never wait for a log.
fn open<R: Runtime>(disk: Arc<dyn Disk>, options: Options) -> BoxFuture<'static, Storage<R>> {
    let (_, durable) = R::Watch::channel(Some(u64::MAX));
    let identity = Identity { cluster_id: 1, member_id: 1 };
    Box::pin(async move {
        Storage::open(disk, identity, options, durable).await.expect("the disk works").0
    })
}

/// The allocated bytes of a storage after it has written `rows` rows, and after it has read them back.
fn live_bytes(row_cache_bytes: usize, rows: usize, value_bytes: usize) -> [u64; 2] {
    run(1, move || async move {
        let world = World::default();
        world.measure_memory();
        let host = world.host("member", "10.0.0.1");
        let disk: Arc<dyn Disk> = Arc::new(host.disk().mount());
        let sizes = Sizes { row_cache_bytes, page_cache_bytes: 0, ..Sizes::default() };
        let options = Options { flush_interval: Duration::from_secs(1), sizes };
        let revisions: Vec<_> = (2..).take(rows).map(|main| Revision { main, sub: 0 }).collect();

        let opening = open::<SimRuntime>(disk, options);
        let writing = host.spawn(async move {
            let storage = opening.await;
            let (mut last_applied, value) = (LastApplied::default(), vec![b'v'; value_bytes]);
            for batch in revisions.chunks(BATCH_ROWS) {
                last_applied.position.index += 1;
                storage
                    .stage(last_applied.clone(), batch.iter().map(|at| put(*at, &value)).collect());
                storage.flush().await.expect("the disk works");
            }
            (storage, revisions)
        });
        let (storage, revisions) = writing.await.expect("the task completes");
        let after_writes = host.live_bytes().expect("memory is measured");

        let reader = storage.clone();
        let reading = host.spawn(async move {
            for batch in revisions.chunks(BATCH_ROWS) {
                reader.fetch_all(batch.to_vec()).await.expect("the rows exist");
            }
        });
        reading.await.expect("the task completes");
        let after_reads = host.live_bytes().expect("memory is measured");

        host.spawn(async move { storage.stop().await }).await.expect("the task completes");
        [after_writes, after_reads]
    })
}

/// Each case writes about twice the budget. The tolerance covers unused capacity in the cache's map and ring.
#[test]
fn a_full_row_cache_holds_as_much_memory_as_its_budget() {
    for (rows, value_bytes) in [(8_000, 8), (4_000, 256), (500, 4_096)] {
        let with_cache = live_bytes(BUDGET, rows, value_bytes);
        let without_cache = live_bytes(0, rows, value_bytes);
        for (phase, name, due) in [(0, "writes", 0..=1), (1, "reads", 85..=115)] {
            let held = with_cache[phase].saturating_sub(without_cache[phase]);
            let percent = held * 100 / BUDGET as u64;
            assert!(
                due.contains(&percent),
                "after {name} of {value_bytes} B values, the cache holds {percent}% of its budget"
            );
        }
    }
}
