//! Tests the events that a watcher gets: their order, fields, unusual filters and fragments (G45 to G48).

use detcd_api::etcdserverpb::WatchCreateRequest;
use detcd_api::etcdserverpb::watch_create_request::FilterType;
use detcd_watch::Limits;
use prost::Message;

use super::world::{World, everything, from, key, range, revision, watching, words};

#[tokio::test]
async fn g45_events_of_a_revision_share_a_response_in_the_order_of_the_request() {
    let (world, mut client) = watching(everything()).await;
    world.put("a", "0");
    world.apply(&[("c", Some("1")), ("a", None), ("b", Some("2"))]);
    let responses = client.rest().await;
    let told: Vec<_> =
        responses.iter().map(|one| (revision(one), words(&one.events).join(", "))).collect();
    assert_eq!(told, [(2, "2 a=0".to_owned()), (3, "3 c=1, 3 -a, 3 b=2".to_owned())]);
}

#[tokio::test]
async fn g45_replayed_revision_is_never_divided() {
    // The limits are smaller than one revision's events. Each response must still contain whole revisions.
    let world = World::with(Limits { batch_bytes_max: 1, queue_bytes_max: 1, ..Limits::default() });
    for _ in 0..5 {
        world.apply(&[("a", Some("1")), ("b", Some("2")), ("c", Some("3"))]);
    }
    let mut client = world.watch(from(2, everything())).await;
    let told = client.rest().await;
    assert!(told.iter().all(|response| response.events.len() % 3 == 0));
    assert!(told.iter().all(|response| revision(response) == 6), "the store is at revision 6");
    assert_eq!(told.iter().map(|response| response.events.len()).sum::<usize>(), 15);
}

#[tokio::test]
async fn g45_overlapping_watchers_each_get_their_own_response() {
    let world = World::new();
    let mut client =
        world.request([key("b"), range("a", "c"), range("b", "\0"), everything(), key("c")]);
    client.rest().await;
    world.put("b", "1");
    assert_eq!(client.watch_ids().await, [0, 1, 2, 3]);
}

#[tokio::test]
async fn g46_delete_has_key_and_revision_only_and_put_has_all() {
    let (world, mut client) = watching(key("a")).await;
    world.put("a", "1");
    world.put("a", "2");
    world.apply(&[("a", None)]);
    let events = client.events().await;
    let put = events[1].kv.as_ref().unwrap();
    assert_eq!((put.create_revision, put.mod_revision, put.version), (2, 3, 2));
    let delete = events[2].kv.as_ref().unwrap();
    assert_eq!((delete.create_revision, delete.mod_revision, delete.version), (0, 4, 0));
    assert!(delete.value.is_empty());
    assert!(events.iter().all(|event| event.prev_kv.is_none()), "prev_kv was not requested");
}

#[tokio::test]
async fn g47_unknown_and_both_filters_are_legal() {
    let world = World::new();
    let both = vec![FilterType::Noput.into(), FilterType::Nodelete.into()];
    let mut none = world.watch(WatchCreateRequest { filters: both, ..everything() }).await;
    let mut all = world.watch(WatchCreateRequest { filters: vec![9], ..everything() }).await;
    world.put("a", "1");
    world.apply(&[("a", None)]);
    assert!(none.rest().await.is_empty());
    assert_eq!(all.events().await.len(), 2);
}

#[tokio::test]
async fn g48_large_revision_is_fragmented_only_where_allowed() {
    let world = World::new();
    let bytes_max = detcd_watch::Member::fragment_bytes_max(&*world.member);
    let fragmented = WatchCreateRequest { fragment: true, ..everything() };
    let mut fragmented = world.watch(fragmented).await;
    let mut whole = world.watch(everything()).await;
    let value = "v".repeat(200 << 10);
    let keys = ["a", "b", "c", "d", "e"];
    let changes: Vec<_> = keys.iter().map(|key| (*key, Some(value.as_str()))).collect();
    world.apply(&changes);
    world.put("f", "small");

    let whole = whole.rest().await;
    assert_eq!(whole.iter().map(|one| one.events.len()).collect::<Vec<_>>(), [5, 1]);
    assert!(whole.iter().all(|one| !one.fragment));

    let told = fragmented.rest().await;
    let shape: Vec<_> = told.iter().map(|one| (one.events.len(), one.fragment)).collect();
    assert_eq!(shape, [(2, true), (2, true), (1, false), (1, false)]);
    assert!(told.iter().all(|one| one.encoded_len() < bytes_max));
    assert!(told.iter().all(|one| one.watch_id == 0 && one.header == Some(header(revision(one)))));
    let events: Vec<_> = told.into_iter().flat_map(|one| one.events).collect();
    assert_eq!(events, whole.into_iter().flat_map(|one| one.events).collect::<Vec<_>>());
}

fn header(revision: i64) -> detcd_api::etcdserverpb::ResponseHeader {
    detcd_api::etcdserverpb::ResponseHeader { cluster_id: 77, member_id: 7, revision, raft_term: 3 }
}

#[tokio::test]
async fn g48_single_large_event_is_sent_whole() {
    let (world, mut client) = watching(WatchCreateRequest { fragment: true, ..everything() }).await;
    world.put("a", &"v".repeat(600 << 10));
    let told = client.rest().await;
    assert_eq!((told.len(), told[0].fragment), (1, false));
}
