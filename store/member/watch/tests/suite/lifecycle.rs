//! Tests how watchers and streams are created and ended (G38 to G44, G51, G52).

use detcd_api::Error;
use detcd_api::etcdserverpb::{WatchCreateRequest, WatchResponse};
use detcd_watch::Counts;
use tonic::{Code, Status};

use super::world::{
    World, everything, from, key, range, require_leader, revision, settle, watching, words,
};

const DUPLICATE_ID: &str = "mvcc: duplicate watch ID provided on the WatchStream";

fn with_id(watch_id: i64, request: WatchCreateRequest) -> WatchCreateRequest {
    WatchCreateRequest { watch_id, ..request }
}

fn refusal(response: &WatchResponse) -> &str {
    assert!(response.created && response.canceled, "{response:?}");
    assert_eq!(response.watch_id, -1);
    assert_eq!(response.compact_revision, 0);
    &response.cancel_reason
}

#[tokio::test]
async fn g38_server_counts_ids_from_zero_and_skips_those_in_use() {
    let world = World::new();
    let mut client = world.request([0, 1, 0, 0].map(|id| with_id(id, key("a"))));
    client.cancel(0);
    client.create(key("a"));
    assert_eq!(
        client.watch_ids().await,
        [0, 1, 2, 3, 0, 4],
        "created 0, 1, 2, 3, cancelled 0, created 4"
    );
}

#[tokio::test]
async fn g38_id_in_use_is_refused_and_its_watcher_goes_on() {
    let world = World::new();
    let mut client = world.request([with_id(5, key("a")), with_id(5, key("b"))]);
    client.next().await;
    assert_eq!(refusal(&client.next().await), DUPLICATE_ID);
    world.apply(&[("a", Some("1")), ("b", Some("2"))]);
    let response = client.next().await;
    assert_eq!((response.watch_id, words(&response.events)), (5, vec!["2 a=1".to_owned()]));
}

#[tokio::test]
async fn g39_empty_key_is_the_smallest_one() {
    let (world, mut client) = watching(key("")).await;
    world.apply(&[("\0", Some("smallest")), ("a", Some("1"))]);
    assert_eq!(words(&client.events().await), ["2 \0=smallest"]);
}

#[tokio::test]
async fn g39_range_without_keys_is_refused() {
    let world = World::new();
    let mut client = world.request([range("c", "a"), range("c", "c"), range("", "\0")]);
    assert_eq!(refusal(&client.next().await), "mvcc: watcher range is empty");
    assert_eq!(refusal(&client.next().await), "mvcc: watcher range is empty");
    assert!(!client.next().await.canceled, "an empty key and a zero byte name all keys");
}

#[tokio::test]
async fn g40_created_is_first_and_says_the_current_revision() {
    let world = World::new();
    world.put("a", "1");
    world.put("a", "2");
    let mut client = world.request([from(2, key("a"))]);
    settle().await;
    world.put("a", "3");
    let responses = client.rest().await;
    let created = &responses[0];
    assert!(created.created && created.events.is_empty());
    assert_eq!(revision(created), 3);
    let header = created.header.unwrap();
    assert_eq!((header.cluster_id, header.member_id, header.raft_term), (77, 7, 3));
    let events: Vec<_> =
        responses[1..].iter().flat_map(|response| words(&response.events)).collect();
    assert_eq!(events, ["2 a=1", "3 a=2", "4 a=3"]);
}

#[tokio::test]
async fn g41_start_at_i64_max_is_an_ordinary_future_revision() {
    let (world, mut client) = watching(from(i64::MAX, key("a"))).await;
    world.put("a", "1");
    assert!(client.rest().await.is_empty());
}

#[tokio::test]
async fn g42_start_before_the_compacted_revision_is_created_then_cancelled() {
    let world = World::new();
    world.put_each("a", &["1"; 4]);
    world.history.compact(4);
    let mut client = world.watch(from(3, key("a"))).await;
    let canceled = client.next().await;
    assert!(canceled.canceled && !canceled.created);
    assert_eq!((canceled.watch_id, canceled.compact_revision), (0, 4));
    assert_eq!(canceled.cancel_reason, "");
    assert_eq!(revision(&canceled), 0);
    world.put("a", "2");
    assert!(client.rest().await.is_empty(), "a cancelled watcher gets no events");
    assert_eq!(world.hub.counts(), Counts { streams: 1, synced: 0, unsynced: 0 });
}

#[tokio::test]
async fn g42_id_of_a_watcher_that_a_compaction_ended_is_free_once_it_is_cancelled() {
    let world = World::new();
    world.put_each("a", &["1"; 4]);
    world.history.compact(4);
    let mut client = world.watch(with_id(5, from(3, key("a")))).await;
    assert_eq!(client.next().await.compact_revision, 4);
    client.create(with_id(5, key("a")));
    assert_eq!(refusal(&client.next().await), DUPLICATE_ID);
    client.cancel(5);
    let canceled = client.next().await;
    assert!(canceled.canceled && canceled.watch_id == 5, "{canceled:?}");
    client.create(with_id(5, key("a")));
    let created = client.next().await;
    assert!(created.created && !created.canceled, "{created:?}");
    client.cancel(5);
    client.cancel(5);
    assert_eq!(client.rest().await.len(), 1, "once cancelled, the id is unknown");
}

#[tokio::test]
async fn g43_the_cancel_reason_of_an_auth_error_includes_its_code() {
    let world = World::new();
    let texts = [
        (Error::PermissionDenied, "PermissionDenied desc = etcdserver: permission denied"),
        (Error::InvalidAuthToken, "Unauthenticated desc = etcdserver: invalid auth token"),
        (
            Error::AuthOldRevision,
            "InvalidArgument desc = etcdserver: revision of auth store is old",
        ),
        (Error::UserEmpty, "InvalidArgument desc = etcdserver: user name is empty"),
    ];
    let mut client = world.connect();
    for (error, text) in texts {
        world.member.refuse(error);
        client.create(key("a"));
        assert_eq!(refusal(&client.next().await), format!("rpc error: code = {text}"));
    }
}

#[tokio::test]
async fn g44_permission_is_asked_for_the_range_end_as_it_was_sent() {
    let world = World::new();
    let mut client = world.request([range("a", "\0"), key("")]);
    client.next().await;
    client.next().await;
    let asked = [(b"a".to_vec(), vec![0]), (vec![0], vec![])];
    assert_eq!(world.member.asked(), asked);
}

#[tokio::test]
async fn g51_cancel_ends_one_watcher_and_no_other() {
    let world = World::new();
    let mut client = world.connect();
    for id in [0, 7, 8] {
        client.create(with_id(id, key("a")));
        client.next().await;
    }
    world.put("a", "1");
    client.cancel(7);
    settle().await;
    let canceled = client.rest().await.into_iter().filter(|response| response.canceled);
    let canceled: Vec<_> = canceled.map(|one| (one.watch_id, revision(&one))).collect();
    assert_eq!(canceled, [(7, 2)]);
    world.put("a", "2");
    assert_eq!(client.watch_ids().await, [0, 8]);
}

#[tokio::test]
async fn g51_unknown_id_is_left_unanswered() {
    let (world, mut client) = watching(key("a")).await;
    client.cancel(3);
    client.cancel(-1);
    assert!(client.rest().await.is_empty());
    world.put("a", "1");
    assert_eq!(client.events().await.len(), 1);
}

#[tokio::test]
async fn g51_id_can_be_used_again_after_cancel() {
    let world = World::new();
    let mut client = world.request([with_id(5, key("a"))]);
    client.cancel(5);
    client.create(with_id(5, key("b")));
    client.rest().await;
    world.apply(&[("a", Some("1")), ("b", Some("2"))]);
    assert_eq!(words(&client.events().await), ["2 b=2"]);
}

#[tokio::test]
async fn g52_a_reset_request_stream_ends_with_watch_canceled() {
    let (_world, mut client) = watching(key("a")).await;
    client.break_off(Status::cancelled("reset"));
    let status = client.end().await;
    assert_eq!((status.code(), status.message()), (Code::Cancelled, "etcdserver: watch canceled"));
}

#[tokio::test]
async fn g52_stream_that_requires_a_leader_ends_without_one() {
    let world = World::new();
    let mut strict = world.try_connect(require_leader()).expect("there is a leader");
    let mut patient = world.watch(key("a")).await;
    settle().await;
    world.member.lose_leader();
    let status = strict.end().await;
    assert_eq!((status.code(), status.message()), (Code::Unavailable, "etcdserver: no leader"));
    let refused = world.try_connect(require_leader()).err().expect("there is no leader");
    assert_eq!(refused.message(), "etcdserver: no leader");
    world.put("a", "1");
    assert_eq!(patient.events().await.len(), 1);
}

#[tokio::test]
async fn g52_status_reaches_a_client_that_was_slow() {
    let world = World::new();
    let mut client = world.try_connect(require_leader()).expect("there is a leader");
    client.create(everything());
    for _ in 0..100 {
        settle().await;
        world.put("a", "1");
    }
    world.member.lose_leader();
    settle().await;
    let mut read = 0;
    let status = loop {
        match client.try_next().await {
            Ok(_) => read += 1,
            Err(status) => break status,
        }
    };
    assert!(read < 100);
    assert_eq!(status.message(), "etcdserver: no leader");
}

#[tokio::test]
async fn events_still_arrive_after_the_client_closes_its_request_stream() {
    let world = World::new();
    world.put("a", "1");
    let mut client = world.request([from(2, key("a"))]);
    client.close_requests();
    assert_eq!(words(&client.rest().await[1].events), ["2 a=1"]);
    world.put("a", "2");
    assert_eq!(words(&client.events().await), ["3 a=2"]);
}

#[tokio::test]
async fn everything_is_freed_when_the_client_is_gone() {
    let world = World::new();
    world.put("a", "1");
    world.history.hold_reads();
    let mut client = world.request([from(2, key("a")), key("a"), range("a", "b")]);
    client.rest().await;
    assert_eq!(world.hub.counts(), Counts { streams: 1, synced: 2, unsynced: 1 });
    drop(client);
    settle().await;
    assert_eq!(world.hub.counts(), Counts::default());
    world.put("a", "2");
}

#[tokio::test]
async fn stop_ends_every_stream() {
    let (world, mut client) = watching(key("a")).await;
    world.stop.stop();
    assert_eq!(client.end().await.message(), "etcdserver: server stopped");
    settle().await;
    assert_eq!(world.hub.counts(), Counts::default());
}

#[tokio::test]
async fn stopped_history_ends_the_streams_that_need_it() {
    let world = World::new();
    world.put("a", "1");
    world.history.stop();
    let mut client = world.request([from(2, key("a"))]);
    assert!(client.next().await.created);
    assert_eq!(client.end().await.message(), "etcdserver: server stopped");
}
