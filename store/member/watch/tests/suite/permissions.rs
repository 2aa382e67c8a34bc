//! Tests watchers whose user loses the permission (G44).

use detcd_api::Error;
use detcd_api::etcdserverpb::WatchCreateRequest;
use detcd_watch::Limits;
use tonic::Code;

use super::world::{World, from, key, revision, settle, watching, words};

#[tokio::test]
async fn a_watcher_gets_nothing_without_its_permission_and_then_misses_nothing() {
    // With the small queue, the watcher already lags when it is suspended.
    for (queue_bytes_max, before) in [(1 << 20, 2), (1, 1)] {
        let world = World::with(Limits { queue_bytes_max, ..Limits::default() });
        let mut client = world.watch(key("a")).await;
        world.put_each("a", &["x", "y"]);
        world.hub.revoke(|_, _| Err(Error::PermissionDenied));
        world.put("a", "z");
        client.request_progress();
        let mut responses = client.rest().await;
        assert_eq!(responses.len(), before);
        world.hub.revoke(|_, _| Ok(()));
        responses.extend(client.rest().await);
        assert_eq!(responses.pop().map(|it| (it.watch_id, revision(&it))), Some((-1, 4)));
        let events = Vec::from_iter(responses.into_iter().flat_map(|it| it.events));
        assert_eq!(words(&events), ["2 a=x", "3 a=y", "4 a=z"]);
    }
}

#[tokio::test]
async fn a_compaction_during_the_pause_ends_only_a_watcher_whose_events_exceed_its_queue() {
    for (queue_bytes_max, compact_revision) in [(1 << 20, 0), (300, 5)] {
        let world = World::with(Limits { queue_bytes_max, ..Limits::default() });
        let mut client = world.watch(key("a")).await;
        world.hub.revoke(|_, _| Err(Error::PermissionDenied));
        world.put_each("a", &["x", "y"]);
        world.put_each("other", &["x", "y"]);
        world.history.compact(5);
        assert_eq!(client.rest().await, []);
        world.hub.revoke(|_, _| Ok(()));
        world.put("a", "z");
        let responses = client.rest().await;
        assert_eq!(responses[0].compact_revision, compact_revision);
        let events = Vec::from_iter(responses.into_iter().flat_map(|it| it.events));
        let expected = if compact_revision == 0 { &["2 a=x", "3 a=y", "6 a=z"][..] } else { &[] };
        assert_eq!(words(&events), expected);
    }
}

#[tokio::test]
async fn a_lasting_loss_ends_the_watcher_and_with_the_last_one_the_stream() {
    let world = World::new();
    world.member.give_no_grace_period();
    let mut client = world.watch(key("a")).await;
    let create = WatchCreateRequest { watch_id: 7, ..key("b") };
    client.create(create.clone());
    assert!(client.next().await.created);
    world.hub.revoke(|_, range| range.contains(b"a").then_some(()).ok_or(Error::PermissionDenied));
    world.put("b", "secret");
    let end = client.next().await;
    assert_eq!((end.watch_id, end.cancel_reason), (7, Error::PermissionDenied.with_code_in_text()));
    client.create(create);
    assert!(!client.next().await.canceled);

    world.hub.revoke(|_, _| Err(Error::PermissionDenied));
    let end = client.end().await;
    assert!(
        end.code() == Code::Unavailable && end.message().contains("permission denied"),
        "{end}"
    );
}

#[tokio::test]
async fn a_quiet_watcher_can_resume_after_its_login_despite_a_compaction() {
    let (world, mut client) = watching(key("a")).await;
    world.put_each("other", &["x", "y"]);
    world.history.compact(3);
    world.hub.revoke(|_, _| Err(Error::UserEmpty));
    world.put("a", "secret");
    let progress = client.next().await;
    assert_eq!((revision(&progress), progress.events.len()), (3, 0));
    assert_eq!(client.end().await.code(), Code::Unavailable);
}

#[tokio::test]
async fn a_lagging_watcher_gets_no_progress_below_the_revision_of_its_creation() {
    let world =
        World::with(Limits { queue_bytes_max: 1, batch_revisions_max: 1, ..Limits::default() });
    world.put_each("a", &["x"; 20]);
    world.history.compact(3);
    let mut client = world.watch(from(3, key("a"))).await;
    settle().await;
    world.history.compact(4);
    world.hub.revoke(|_, _| Err(Error::UserEmpty));
    let mut events = 0;
    while let Ok(response) = client.try_next().await {
        assert_eq!(revision(&response), 21);
        events += response.events.len();
    }
    assert!((1..19).contains(&events), "the watcher did not lag: {events} events");
}
