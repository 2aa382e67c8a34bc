//! What clients store or delete never exceeds the member's memory limit.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use detcd_api::{Client, Error};
use detcd_node::grpc::Channel;
use openraft_rt::AsyncRuntime;
use sim::{ClientHost, Cluster, SimRuntime};
use tonic::{Code, Status};

use crate::memory_budget::{connect, pick, with_memory};

const LIMIT_BYTES: u64 = 40 << 20;
const BATCH_KEYS: usize = 128;

/// The keys of a batch begin with its number.
async fn write(
    client: &Client<Channel>,
    batch: usize,
    (key_bytes, lease): (usize, i64),
) -> Result<(), Status> {
    let key = |at| format!("{batch:05}/{at:0key_bytes$}");
    let put = |at| PutRequest { lease, ..PutRequest::new(key(at), "") }.into();
    let success = (0..BATCH_KEYS).map(put).collect();
    client.kv().txn(TxnRequest { success, ..Default::default() }).await.map(drop)
}

async fn delete_before(client: &Client<Channel>, batch: usize) -> Result<i64, Status> {
    let range_end = format!("{batch:05}").into();
    let request = DeleteRangeRequest { key: "0".into(), range_end, prev_kv: false };
    Ok(client.kv().delete_range(request).await?.into_inner().header.unwrap().revision)
}

async fn fill_and_free(cluster: Cluster, host: ClientHost) {
    let (client, kind) = (connect(&host).await, (pick(&[3, 100, 2_000]), pick(&[0, 7])));
    client.lease().lease_grant(LeaseGrantRequest { id: 7, ttl: 9_000 }).await.unwrap();
    let mut batches = 0;
    while let Ok(()) = write(&client, batches, kind).await.inspect_err(|refusal| {
        assert_eq!(Error::from_status(refusal), Some(Error::NoSpace));
    }) {
        batches += 1;
        assert!(cluster.host(1).take_usage().unwrap().peak_bytes < LIMIT_BYTES, "{kind:?}");
    }
    let used = cluster.host(1).take_usage().unwrap().live_bytes;
    assert!(used > LIMIT_BYTES / 5 * 3, "{kind:?} is refused at {used} bytes");
    for end in (0..batches / 2).step_by(1 + batches / 50) {
        let revision = delete_before(&client, end).await.unwrap();
        let compaction = CompactionRequest { revision, physical: true };
        client.kv().compact(compaction).await.unwrap();
    }
    assert!(cluster.host(1).take_usage().unwrap().peak_bytes < LIMIT_BYTES, "{kind:?}");
    SimRuntime::sleep(Duration::from_secs(6)).await;
    write(&client, 0, kind).await.unwrap();
}

#[test]
fn keys_that_fill_the_memory_raise_nospace_until_they_are_removed() {
    for seed in 0..6 {
        with_memory(seed, Some(LIMIT_BYTES), fill_and_free);
    }
}

#[test]
fn a_deletion_beyond_the_free_memory_changes_nothing_and_works_in_parts() {
    with_memory(1, Some(LIMIT_BYTES), |cluster, host| async move {
        let (client, batches) = (connect(&host).await, 500);
        for batch in 0..batches {
            write(&client, batch, (3, 0)).await.unwrap();
        }
        let count = async || {
            let request = RangeRequest { count_only: true, ..RangeRequest::all() };
            client.kv().range(request).await.unwrap().into_inner().count as usize
        };
        let all = DeleteRangeRequest { key: "0".into(), range_end: "1".into(), prev_kv: false };
        let compare = vec![Compare::created_at("absent", 1)];
        let untaken = TxnRequest { compare, success: vec![all.into()], failure: Vec::new() };
        assert!(!client.kv().txn(untaken).await.unwrap().into_inner().succeeded);
        let refusal = delete_before(&client, batches).await.unwrap_err();
        assert_eq!(
            (refusal.code(), count().await),
            (Code::ResourceExhausted, batches * BATCH_KEYS)
        );
        for part in 1..=5 {
            delete_before(&client, batches / 5 * part).await.unwrap();
        }
        assert_eq!(count().await, 0);
        assert!(cluster.host(1).take_usage().unwrap().peak_bytes < LIMIT_BYTES);
    });
}

#[test]
fn a_shortage_that_the_keys_have_not_caused_raises_no_alarm() {
    with_memory(1, Some(LIMIT_BYTES), |cluster, host| async move {
        let neighbour = cluster.host(1).spawn(async { vec![1_u8; LIMIT_BYTES as usize] });
        let (_taken, client) = (neighbour.await.unwrap(), connect(&host).await);
        for batch in 0..300 {
            write(&client, batch, (100, 0)).await.unwrap();
        }
        SimRuntime::sleep(Duration::from_secs(1)).await;
        write(&client, 0, (100, 0)).await.unwrap();
    });
}
