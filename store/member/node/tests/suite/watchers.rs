//! Thousands of watchers on one stream, and thousands of streams: all receive every event in order (G38, G45).
//! A watcher that receives nothing holds bounded memory.

use std::collections::BTreeMap;

use detcd_api::etcdserverpb::{PutRequest, WatchCreateRequest, WatchRequest, WatchResponse};
use futures_util::{StreamExt, stream};
use sim::{World, spawn_local};
use tonic::Streaming;

use crate::operator::*;

const PUTS: usize = 3;

/// Opens a stream with `watchers` watchers, whose ids count from 0.
async fn watch(api: &Api, watchers: usize) -> Streaming<WatchResponse> {
    let create = WatchRequest::from(WatchCreateRequest::key("k"));
    let requests = stream::iter(vec![create; watchers]).chain(stream::pending());
    let mut responses = api.watch().watch(requests).await.unwrap().into_inner();
    for id in 0..watchers {
        let response = responses.message().await.unwrap().unwrap();
        assert_eq!((response.created, response.watch_id), (true, id as i64));
    }
    responses
}

/// Reads until every watcher has received every put in order.
async fn listen(mut stream: Streaming<WatchResponse>, watchers: usize) {
    let (mut versions, mut left) = (BTreeMap::<i64, i64>::new(), watchers * PUTS);
    while left > 0 {
        let response = stream.message().await.unwrap().unwrap();
        let version = versions.entry(response.watch_id).or_default();
        for event in response.events {
            *version += 1;
            assert_eq!(event.kv.map(|kv| kv.version), Some(*version));
            left -= 1;
        }
    }
    assert_eq!(versions.len(), watchers);
}

/// At most 500 streams share a connection.
fn all_receive_every_put(streams: usize, watchers: usize) {
    operate(1, defaults(1, |_| {}), async move |op| {
        let (writer, mut shared, mut listeners) = (op.ready().await, op.api(1).await, Vec::new());
        for number in 0..streams {
            if number % 500 == 499 {
                shared = op.api(1).await;
            }
            listeners.push(spawn_local(listen(watch(&shared, watchers).await, watchers)));
        }
        for _ in 0..PUTS {
            put(&writer, "k", 0).await;
        }
        for listener in listeners {
            timeout(60_000, listener).await.expect("all events arrive in time").unwrap();
        }
    });
}

#[test]
fn a_hundred_thousand_watchers_on_one_stream_receive_every_event_in_order() {
    all_receive_every_put(1, 100_000);
}

#[test]
fn thousands_of_streams_receive_every_event_in_order() {
    all_receive_every_put(3_000, 1);
}

/// Opens `watchers` watchers on a connection that loses all data, writes 20 MB, and returns the member's memory.
/// The caches are off, because they would share values with the watch queue and hide its size.
fn live_bytes_with_silenced(watchers: usize) -> u64 {
    let config = defaults(1, |it| {
        (it.sizes.row_cache_bytes, it.sizes.page_cache_bytes, it.sizes.log_cache_bytes) = (0, 0, 0);
    });
    let world = |_: &_| {
        let world = World::default();
        world.measure_memory();
        world
    };
    operate_in(world, 1, config, async move |op| {
        wait(5_000).await;
        let _unread = watch(&op.api(1).await, watchers).await;
        // Both directions are silenced, so that the member does not learn when the client gives up.
        let (network, server, client) =
            (op.world().network(), op.host(1).id(), op.client.host().id());
        assert_eq!([network.silence(server, client), network.silence(client, server)], [1, 1]);
        let mut kv = op.api(1).await.kv();
        for _ in 0..400 {
            kv.put(PutRequest::new("k", vec![0; 50_000])).await.unwrap();
        }
        wait(5_000).await;
        assert_eq!(op.look(1, 0).unwrap().watchers.len(), watchers);
        op.usage().live_bytes
    })
}

/// The upper limit allows for the stream's queue and the send buffers. The lower limit proves that they have filled.
#[test]
fn a_watcher_that_receives_nothing_holds_bounded_memory() {
    let held = live_bytes_with_silenced(1).saturating_sub(live_bytes_with_silenced(0));
    assert!((1 << 20..5 << 20).contains(&held), "the watcher holds {held} bytes");
}
