//! Tests maintenance requests: alarms, compaction, hashes, defragmentation and snapshots.

use axum::http::StatusCode;
use detcd_api::Client;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::*;
use detcd_bolt::Database;
use detcd_etcd_format::SnapshotContent;
use prost::Message;
use tonic::Code;

use crate::member::{self, Channel};

const MEMBER: u64 = 0x8e9e_05c5_2164_694d;

fn put(key: &str, value: &[u8]) -> PutRequest {
    PutRequest::new(key.to_owned(), value.to_vec())
}

fn alarm(action: AlarmAction, alarm: AlarmType) -> AlarmRequest {
    AlarmRequest { action: action.into(), member_id: MEMBER, alarm: alarm.into() }
}

async fn status(client: &Client<Channel>) -> StatusResponse {
    let status = client.maintenance().status(StatusRequest {}).await.unwrap().into_inner();
    assert!(status.raft_applied_index <= status.raft_index);
    status
}

/// The first write beyond the quota raises the alarm, which health checks report. Requests that free space still work
/// (G72, C29).
#[tokio::test]
async fn a_write_beyond_the_quota_is_refused_and_raises_the_alarm() {
    let member = member::start_with(|config| {
        config.quota_backend_bytes = 100_000;
        config.auto_disarm_no_space = false;
    })
    .await;
    let client = member.client();
    client.kv().put(put("a", &[0; 60_000])).await.unwrap();
    let refused = client.kv().put(put("b", &[0; 60_000])).await.unwrap_err();
    assert_eq!(refused.code(), Code::ResourceExhausted);
    assert_eq!(refused.message(), "etcdserver: mvcc: database space exceeded");
    let raised = client.maintenance().alarm(alarm(AlarmAction::Get, AlarmType::None)).await;
    let expected = AlarmMember { member_id: MEMBER, alarm: AlarmType::Nospace.into() };
    assert_eq!(raised.unwrap().into_inner().alarms, [expected]);
    let status = status(&client).await;
    assert_eq!(status.errors, ["memberID:10276657743932975437 alarm:NOSPACE "]);
    assert_eq!(status.db_size_quota, 100_000);
    let (code, body) = member.get("/health").await;
    assert_eq!(code, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(body, "{\"health\":\"false\",\"reason\":\"ALARM NOSPACE\"}\n");
    assert_eq!(member.get("/health?exclude=NOSPACE").await.0, StatusCode::OK);

    // Small writes are refused, too, while the alarm is active.
    client.kv().put(put("c", b"")).await.unwrap_err();
    client.kv().delete_range(DeleteRangeRequest::key("a")).await.unwrap();
    client.kv().compact(CompactionRequest { revision: 3, physical: true }).await.unwrap();
    client.maintenance().alarm(alarm(AlarmAction::Deactivate, AlarmType::Nospace)).await.unwrap();
    client.kv().put(put("b", &[0; 60_000])).await.unwrap();
}

/// While the alarm for corrupt data is active, writes are refused and the member is not ready (G71).
#[tokio::test]
async fn a_corrupt_cluster_answers_reads_only() {
    let (member, client) = member::with_client().await;
    client.maintenance().alarm(alarm(AlarmAction::Activate, AlarmType::Corrupt)).await.unwrap();
    let refused = client.kv().put(put("a", b"")).await.unwrap_err();
    assert_eq!(
        (refused.code(), refused.message()),
        (Code::DataLoss, "etcdserver: corrupt cluster")
    );
    let (code, body) = member.get("/readyz").await;
    assert_eq!(code, StatusCode::SERVICE_UNAVAILABLE);
    assert!(body.contains("[-]data_corruption failed: alarm activated: CORRUPT"), "{body}");
    client.maintenance().alarm(alarm(AlarmAction::Deactivate, AlarmType::Corrupt)).await.unwrap();
    client.kv().put(put("a", b"")).await.unwrap();
}

/// Compaction removes rows in batches. With `physical`, the response waits for the last batch (G37).
#[tokio::test]
async fn a_physical_compaction_answers_when_the_rows_are_gone() {
    let (_member, client) = member::with_client().await;
    let value = [7; 100];
    for _ in 0..4 {
        let write = async |n| client.kv().put(put(&format!("{n}"), &value)).await.unwrap();
        futures_util::future::join_all((0..1500).map(write)).await;
    }
    // This compaction removes nothing. It flushes the puts to the database, so that `before` includes their size.
    client.kv().compact(CompactionRequest { revision: 1, physical: true }).await.unwrap();
    let before = status(&client).await.db_size_in_use;
    client.kv().compact(CompactionRequest { revision: 6001, physical: true }).await.unwrap();
    let after = status(&client).await.db_size_in_use;
    assert!(2 * after < before, "{before} bytes became {after}");
}

/// A read-only transaction falls back to the Raft log if concurrent writes invalidate all its attempts to read locally
/// (G35). The test forces this fallback by allowing zero attempts.
#[tokio::test]
async fn a_read_transaction_without_attempts_left_goes_through_the_log() {
    let member = member::start_with(|config| config.sizes.txn_attempts = 0).await;
    let client = member.client();
    client.kv().put(put("a", b"1")).await.unwrap();
    let before = status(&client).await.raft_applied_index;
    let success = vec![RangeRequest::key("a").into()];
    let read = client.kv().txn(TxnRequest { success, ..Default::default() }).await.unwrap();
    let read = read.into_inner();
    assert_eq!(read.header.unwrap().revision, 2);
    let Some(response_op::Response::ResponseRange(range)) = &read.responses[0].response else {
        panic!("{read:?}");
    };
    assert_eq!(range.kvs[0].value, "1");
    assert_eq!(status(&client).await.raft_applied_index, before + 1);
}

/// Every applied change alters the hash, and reads do not (G75).
#[tokio::test]
async fn writes_change_the_hash_and_reads_do_not() {
    let (_member, client) = member::with_client().await;
    let hash = async || client.maintenance().hash(HashRequest {}).await.unwrap().into_inner().hash;
    let empty = hash().await;
    client.kv().range(RangeRequest::key("a")).await.unwrap();
    assert_eq!(hash().await, empty);
    client.kv().put(put("a", b"1")).await.unwrap();
    let one = hash().await;
    client.kv().put(put("a", b"1")).await.unwrap();
    let two = hash().await;
    client.lease().lease_grant(LeaseGrantRequest { ttl: 60, id: 7 }).await.unwrap();
    let leased = hash().await;
    assert_eq!(hash().await, leased);
    let all = [empty, one, two, leased];
    let different: std::collections::BTreeSet<u32> = all.into_iter().collect();
    assert_eq!(different.len(), all.len(), "{all:?}");
}

/// The key space can be hashed only at revisions that can be read (G74).
#[tokio::test]
async fn hash_kv_refuses_future_and_compacted_revisions() {
    let (_member, client) = member::with_client().await;
    for value in [b"1", b"2", b"3"] {
        client.kv().put(put("a", value)).await.unwrap();
    }
    let hash = async |revision| client.maintenance().hash_kv(HashKvRequest { revision }).await;
    assert_eq!(
        hash(5).await.unwrap_err().message(),
        "etcdserver: mvcc: required revision is a future revision"
    );
    let before = hash(3).await.unwrap().into_inner();
    client.kv().compact(CompactionRequest { revision: 3, physical: false }).await.unwrap();
    assert_eq!(
        hash(2).await.unwrap_err().message(),
        "etcdserver: mvcc: required revision has been compacted"
    );
    let nothing = crc32c::crc32c(b"key");
    assert_eq!(hash(-1).await.unwrap().into_inner().hash, nothing, "before the first revision");
    // The hash at revision 3 must be the same before and after compacting to 3, even if rows are already removed.
    let after = hash(3).await.unwrap().into_inner();
    assert_eq!((after.hash, after.compact_revision), (before.hash, -1));
    // At a negative revision, the hash covers no rows. etcd returns the same value.
    for revision in [-1, i64::MIN] {
        let nothing = hash(revision).await.unwrap().into_inner();
        assert_eq!((nothing.hash, nothing.compact_revision), (1_084_519_789, 3));
        assert_eq!(nothing.hash_revision, revision);
    }
    client.maintenance().hash(HashRequest {}).await.unwrap();
}

/// A row at or before the compacted revision is hashed only if it is still visible. If no key is left, etcd instead
/// hashes the rows that were visible at the compacted revision.
#[tokio::test]
async fn the_hash_covers_old_rows_only_while_they_are_visible() {
    let (_member, client) = member::with_client().await;
    let mut rows = Vec::new();
    for (key, main) in ["a", "b", "a", "c", "b"].into_iter().zip(2i64..) {
        client.kv().put(put(key, b"v")).await.unwrap();
        let read = RangeRequest::key(key);
        let kv = client.kv().range(read).await.unwrap().into_inner().kvs.remove(0);
        rows.push([&main.to_be_bytes()[..], b"_", &[0; 8], &kv.encode_to_vec()].concat());
    }
    client.kv().compact(CompactionRequest { revision: 5, physical: false }).await.unwrap();
    let hash = async || {
        client.maintenance().hash_kv(HashKvRequest { revision: 0 }).await.unwrap().into_inner().hash
    };
    let of = |rows: &[Vec<u8>]| crc32c::crc32c(&[b"key", &rows.concat()[..]].concat());
    assert_eq!(hash().await, of(&rows[2..]));

    client.kv().delete_range(DeleteRangeRequest::between("a", "z")).await.unwrap();
    for (key, sub) in [b"a", b"b", b"c"].into_iter().zip(0i64..) {
        rows.push([&7i64.to_be_bytes()[..], b"_", &sub.to_be_bytes(), b"t\x0a\x01", key].concat());
    }
    assert_eq!(hash().await, of(&rows[1..]));
}

async fn without_background_rewrites() -> (member::Member, Client<Channel>) {
    let member = member::start_with(|config| config.flush_interval *= 3_600).await;
    let client = member.client();
    (member, client)
}

/// A defragmentation returns free space to the file system and keeps all data (G73).
#[tokio::test]
async fn defragmentation_frees_space_and_keeps_concurrent_writes() {
    let (_member, client) = without_background_rewrites().await;
    for n in 0..300 {
        client.kv().put(put(&format!("k{}", n % 3), &[7; 30_000])).await.unwrap();
    }
    // Requests a snapshot only to make the member flush all changes to the database file.
    drop(client.maintenance().snapshot(SnapshotRequest {}).await.unwrap());
    client.kv().compact(CompactionRequest { revision: 301, physical: true }).await.unwrap();
    let sizes = async || {
        let status = status(&client).await;
        (status.db_size, status.db_size_in_use)
    };
    let hash = async || {
        let request = HashKvRequest { revision: 301 };
        client.maintenance().hash_kv(request).await.unwrap().into_inner().hash
    };
    let (before, hash_before) = (sizes().await, hash().await);
    assert!(before.0 > 6_000_000 && before.1 < 200_000, "{before:?}");
    let defragment =
        || async { client.maintenance().defragment(DefragmentRequest {}).await.map(drop) };
    let writing = async {
        for n in 0..50 {
            client.kv().put(put(&format!("new-{n}"), b"v")).await.unwrap();
        }
    };
    let (one, other, ()) = tokio::join!(defragment(), defragment(), writing);
    one.unwrap();
    other.unwrap();
    let after = sizes().await;
    assert!(after.0 < before.0 / 2, "{before:?} became {after:?}");
    assert_eq!(hash().await, hash_before);
    let got = client.kv().range(RangeRequest::key("new-49")).await;
    assert_eq!(got.unwrap().into_inner().count, 1);
}

/// A snapshot is a database file in etcd's format, followed by its hash. The member reports the exact number of
/// remaining bytes (G76, K25).
#[tokio::test]
async fn a_snapshot_is_a_database_file_followed_by_its_hash() {
    let (_member, client) = member::with_client().await;
    for n in 0..500 {
        client.kv().put(put(&format!("k{}", n % 300), &[0; 500])).await.unwrap();
    }
    client.kv().delete_range(DeleteRangeRequest::key("k1")).await.unwrap();
    client.kv().compact(CompactionRequest { revision: 400, physical: true }).await.unwrap();
    // Raise alarms for member ids of different encoded lengths. The snapshot must sort alarms by their encoded bytes,
    // which can differ from the numeric order of the ids.
    for member_id in [1, 300, 2, MEMBER] {
        for kind in [AlarmType::Nospace, AlarmType::Corrupt] {
            let raised = AlarmRequest { member_id, ..alarm(AlarmAction::Activate, kind) };
            client.maintenance().alarm(raised).await.unwrap();
        }
    }

    let mut stream = client.maintenance().snapshot(SnapshotRequest {}).await.unwrap().into_inner();
    let (mut file, mut left) = (Vec::new(), None);
    while let Some(piece) = stream.message().await.unwrap() {
        assert!(piece.blob.len() <= 32 << 10);
        assert_eq!(piece.version, "3.7.0");
        if let Some(left) = left.filter(|left| *left > 0) {
            assert_eq!(piece.remaining_bytes + piece.blob.len() as u64, left);
        }
        left = Some(piece.remaining_bytes);
        file.extend_from_slice(&piece.blob);
    }
    assert_eq!(file.len() % 512, 32);
    let source = &file[..file.len() - 32];
    let database = Database::open(&source).unwrap();
    assert_eq!(database.size(), source.len() as u64);
    let buckets = database.buckets().unwrap();
    let names: Vec<_> = buckets.keys().map(|name| String::from_utf8_lossy(name)).collect();
    let expected = ["alarm", "auth", "authRoles", "authUsers", "cluster", "key"];
    assert_eq!(names[..6], expected);
    assert_eq!(names[6..], ["lease", "members", "members_removed", "meta"]);
    assert_eq!(SnapshotContent::open(&source).unwrap().state().unwrap().alarms.len(), 8);
    let mut entries = database.entries(&buckets[&b"key"[..]]).unwrap();
    let (mut rows, mut last) = (0, Vec::new());
    while let Some((key, _)) = entries.next().unwrap() {
        (rows, last) = (rows + 1, key.to_vec());
    }
    // 300 keys at the compacted revision 400, 101 later puts, and the deletion.
    assert_eq!((rows, last.len()), (402, 18));
    assert_eq!(last[..8], 502i64.to_be_bytes());
}

/// A member sends only a few snapshots at the same time, because each uses memory.
#[tokio::test]
async fn the_number_of_concurrent_snapshots_is_limited() {
    let (_member, client) = member::with_client().await;
    client.kv().put(put("k", &[0; 100_000])).await.unwrap();
    let mut streams = Vec::new();
    let refused = loop {
        match client.maintenance().snapshot(SnapshotRequest {}).await {
            Ok(stream) => streams.push(stream.into_inner()),
            Err(status) => break status,
        }
        assert!(streams.len() < 100);
    };
    // etcd also reports "too many requests" with the code `Unknown` (E26).
    assert_eq!(refused.code(), Code::Unknown);
    assert_eq!(refused.message(), "etcdserver: too many requests");
    assert_eq!(streams.len(), 8);
    // When one snapshot ends, the member accepts another request.
    let mut ended = streams.pop().unwrap();
    while ended.message().await.unwrap().is_some() {}
    drop(ended);
    client.maintenance().snapshot(SnapshotRequest {}).await.unwrap();
}

/// etcd's alerts for fragmentation and for the quota divide these figures.
#[tokio::test]
async fn sizes_show_only_space_that_counts_or_can_be_freed() {
    let (member, client) = without_background_rewrites().await;
    let sizes = async |revision| {
        client.kv().compact(CompactionRequest { revision, physical: true }).await.unwrap();
        let status = status(&client).await;
        (status.db_size, status.db_size_in_use)
    };
    let value = [7; 4200];
    let puts = (0..300).map(async |n| client.kv().put(put(&format!("{n}"), &value)).await.unwrap());
    futures_util::future::join_all(puts).await;
    let (total, used) = sizes(1).await;
    assert!((1_260_000..1_300_000).contains(&used) && total == used, "{used} of {total}");
    client.kv().delete_range(DeleteRangeRequest::between("0", ":")).await.unwrap();
    assert!(member.get("/metrics").await.1.contains("\netcd_debugging_mvcc_keys_total 0\n"));
    let (total, used) = sizes(302).await;
    assert!(10 * used < total, "{used} of {total}");
}

/// Members that take over etcd's data have applied different commands since then (G75).
#[tokio::test]
async fn the_hash_depends_only_on_the_present_state() {
    let members = [member::start().await, member::start().await];
    let [one, other] = members.each_ref().map(member::Member::client);
    one.lease().lease_grant(LeaseGrantRequest { ttl: 600, id: 7 }).await.unwrap();
    one.lease().lease_revoke(LeaseRevokeRequest { id: 7 }).await.unwrap();
    let hash = async |client: &Client<Channel>| {
        client.kv().put(put("a", b"1")).await.unwrap();
        client.maintenance().hash(HashRequest {}).await.unwrap().into_inner().hash
    };
    assert_eq!(hash(&one).await, hash(&other).await);
}
