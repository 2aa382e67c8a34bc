//! What clients store or delete never exceeds the member's memory limit.

use detcd_api::Error;
use detcd_api::etcdserverpb::*;
use futures_util::{FutureExt, stream};
use tonic::{Code, Status};

use crate::memory_budget::with_memory;
use crate::operator::*;

const LIMIT_BYTES: u64 = 40 << 20;
const BATCH_KEYS: usize = 128;

/// The keys of a batch begin with its number.
async fn write(client: &Api, batch: usize, (key_bytes, lease): (usize, i64)) -> Result<(), Status> {
    let key = |at| format!("{batch:05}/{at:0key_bytes$}");
    let put = |at| PutRequest { lease, ..PutRequest::new(key(at), "") }.into();
    let success = (0..BATCH_KEYS).map(put).collect();
    client.kv().txn(TxnRequest { success, ..Default::default() }).await.map(drop)
}

async fn delete_before(client: &Api, batch: usize) -> Result<i64, Status> {
    let request = DeleteRangeRequest::between("0", format!("{batch:05}"));
    Ok(client.kv().delete_range(request).await?.into_inner().header.unwrap().revision)
}

/// Writes until NOSPACE, and returns the number of batches.
async fn fill(op: &Operator, client: &Api, kind: (usize, i64)) -> usize {
    let mut batches = 0;
    while let Ok(()) = write(client, batches, kind).await.inspect_err(|refusal| {
        assert_eq!(Error::from_status(refusal), Some(Error::NoSpace));
    }) {
        batches += 1;
        assert!(op.usage().peak_bytes < LIMIT_BYTES, "{kind:?}");
    }
    batches
}

async fn count(client: &Api) -> usize {
    let request = RangeRequest { count_only: true, ..RangeRequest::all() };
    client.kv().range(request).await.unwrap().into_inner().count as usize
}

fn watch_all(start_revision: i64) -> WatchRequest {
    WatchCreateRequest { start_revision, ..WatchCreateRequest::all() }.into()
}

async fn fill_and_free(op: &Operator) {
    let (client, kind) = (op.api(1).await, (pick(&[3, 100, 2_000]), 0));
    let batches = fill(op, &client, kind).await;
    let used = op.usage().live_bytes;
    assert!(used > LIMIT_BYTES / 5 * 3, "{kind:?} is refused at {used} bytes");
    for end in (0..batches / 2).step_by(1 + batches / 50) {
        let revision = delete_before(&client, end).await.unwrap();
        compact(&client, revision).await;
    }
    assert!(op.usage().peak_bytes < LIMIT_BYTES, "{kind:?}");
    wait(6_000).await;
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
    with_memory(1, Some(LIMIT_BYTES), async |op| {
        let (client, batches) = (op.api(1).await, 500);
        for batch in 0..batches {
            write(&client, batch, (3, 0)).await.unwrap();
        }
        let all = DeleteRangeRequest { key: "0".into(), range_end: "1".into(), prev_kv: false };
        let compare = vec![Compare::created_at("switch", 0)];
        let nested = TxnRequest { compare, success: Vec::new(), failure: vec![all.into()] };
        let txn = TxnRequest { success: vec![nested.into()], ..Default::default() };
        client.kv().txn(txn.clone()).await.unwrap();
        // The put changes the branch after the member has admitted the transaction.
        let (mut first, mut second) = (client.kv(), client.kv());
        let (_, flipped) = tokio::join!(first.put(PutRequest::new("switch", "")), second.txn(txn));
        assert_eq!(flipped.unwrap_err().code(), Code::ResourceExhausted);
        client.kv().delete_range(DeleteRangeRequest::key("switch")).await.unwrap();
        let refusal = delete_before(&client, batches).await.unwrap_err();
        assert_eq!(
            (refusal.code(), count(&client).await),
            (Code::ResourceExhausted, batches * BATCH_KEYS)
        );
        for part in 1..=5 {
            delete_before(&client, batches / 5 * part).await.unwrap();
        }
        assert_eq!(count(&client).await, 0);
        assert!(op.usage().peak_bytes < LIMIT_BYTES);
    });
}

#[test]
fn the_largest_lease_that_a_member_accepts_can_end() {
    for seed in 0..4 {
        with_memory(seed, Some(LIMIT_BYTES), async |op| {
            let (client, key_bytes) = (op.api(1).await, pick(&[3, 30, 300]));
            client.lease().lease_grant(LeaseGrantRequest { id: 7, ttl: 9_000 }).await.unwrap();
            let keys = fill(op, &client, (key_bytes, 7)).await * BATCH_KEYS;
            // etcd 3.7 needs about this much for each key of a lease that ends.
            assert!(keys * (1_150 + 7 * key_bytes) > LIMIT_BYTES as usize, "only {keys} keys fit");
            client.lease().lease_revoke(LeaseRevokeRequest { id: 7 }).await.unwrap();
            wait(6_000).await;
            assert_eq!(count(&client).await, 0);
            assert!(op.usage().peak_bytes < LIMIT_BYTES);
        });
    }
}

#[test]
fn a_watcher_waits_for_the_memory_of_a_large_revision_and_lets_others_pass() {
    with_memory(1, Some(LIMIT_BYTES), async |op| {
        let (client, member, batches) = (op.api(1).await, op.host(1), 300);
        for batch in 0..batches {
            write(&client, batch, (3, 0)).await.unwrap();
        }
        let revision = delete_before(&client, batches).await.unwrap();
        wait(6_000).await;
        let taken = LIMIT_BYTES - member.take_usage().unwrap().live_bytes - (7 << 20);
        let neighbour = member.spawn(async move { vec![1_u8; taken as usize] }).await.unwrap();
        write(&client, batches, (3, 0)).await.unwrap();
        let requests = stream::iter([revision, revision + 1].map(watch_all));
        let mut watch = client.watch().watch(requests).await.unwrap().into_inner();
        for events in [0, 0, BATCH_KEYS] {
            assert_eq!(watch.message().await.unwrap().unwrap().events.len(), events);
        }
        wait(10_000).await;
        assert!(member.take_usage().unwrap().peak_bytes < LIMIT_BYTES);
        drop(neighbour);
        assert_eq!(watch.message().await.unwrap().unwrap().events.len(), batches * BATCH_KEYS);
    });
}

#[test]
fn requests_on_unread_streams_stay_within_the_limit() {
    with_memory(1, Some(LIMIT_BYTES), async |op| {
        let (careless, (start, started)) = (op.api(1).await, tokio::sync::watch::channel(()));
        let mut unread = Vec::new();
        for _ in 0..800 {
            let mut started = started.clone();
            let flood =
                stream::repeat(WatchRequest::from(WatchCreateRequest::key(vec![b'k'; 2_000])));
            let flood = async move { started.changed().await.map(|()| flood).unwrap() };
            unread.push(careless.watch().watch(flood.flatten_stream()).await.unwrap());
        }
        start.send(()).unwrap();
        wait(10_000).await;
        write(&op.api(1).await, 0, (3, 0)).await.unwrap();
        let peak = op.usage().peak_bytes;
        assert!(peak < LIMIT_BYTES, "the member takes {peak} bytes");
    });
}

#[test]
fn a_shortage_that_the_keys_have_not_caused_raises_no_alarm() {
    with_memory(1, Some(LIMIT_BYTES), async |op| {
        let neighbour = op.host(1).spawn(async { vec![1_u8; LIMIT_BYTES as usize] });
        let (_taken, client) = (neighbour.await.unwrap(), op.api(1).await);
        for batch in 0..300 {
            write(&client, batch, (100, 0)).await.unwrap();
        }
        wait(1_000).await;
        write(&client, 0, (100, 0)).await.unwrap();
    });
}
