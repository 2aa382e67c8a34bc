//! Thousands of watchers on one stream, and thousands of streams: all receive every event in order (G38, G45).
//! A watcher that receives nothing holds bounded memory.

use std::collections::BTreeMap;
use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::{PutRequest, WatchCreateRequest, WatchRequest, WatchResponse};
use detcd_node::grpc::Channel;
use futures_util::{StreamExt, stream};
use openraft_rt::AsyncRuntime;
use sim::{ClientHost, Cluster, ClusterConfig, SimRuntime, World, run, run_client};
use tonic::Streaming;

type R = SimRuntime;

const SECOND: Duration = Duration::from_secs(1);
const PUTS: i64 = 3;

async fn client(host: &ClientHost) -> Client<Channel> {
    host.api(1, SECOND).await.expect("it listens")
}

/// Opens a stream with `watchers` watchers, whose ids count from 0.
async fn watch(client: &Client<Channel>, watchers: usize) -> Streaming<WatchResponse> {
    let create = WatchRequest::from(WatchCreateRequest::key("k"));
    let requests = stream::iter(vec![create; watchers]).chain(stream::pending());
    let mut responses =
        client.watch().watch(requests).await.expect("the member serves").into_inner();
    for id in 0..watchers {
        let response =
            responses.message().await.expect("the stream works").expect("the stream is open");
        assert_eq!((response.created, response.watch_id), (true, id as i64));
    }
    responses
}

/// Reads until every watcher has received every put in order.
async fn listen(mut stream: Streaming<WatchResponse>, watchers: usize) {
    let mut versions: BTreeMap<i64, i64> = BTreeMap::new();
    let mut left = watchers * PUTS as usize;
    while left > 0 {
        let response =
            stream.message().await.expect("the stream works").expect("the stream is open");
        let version = versions.entry(response.watch_id).or_default();
        for event in response.events {
            *version += 1;
            assert_eq!(event.kv.map(|kv| kv.version), Some(*version));
            left -= 1;
        }
    }
    assert_eq!(versions.len(), watchers);
}

/// Opens `streams` streams with `watchers` watchers each, and checks that every watcher receives every put. At most 500
/// streams share a connection.
fn told(streams: usize, watchers: usize) {
    run_client(1, ClusterConfig::with_members(1), async move |_, host| {
        R::sleep(5 * SECOND).await;
        let mut listening = Vec::new();
        let mut shared = client(&host).await;
        for number in 0..streams {
            if number % 500 == 499 {
                shared = client(&host).await;
            }
            let opened = watch(&shared, watchers).await;
            listening.push(R::spawn(listen(opened, watchers)));
        }
        let client = client(&host).await;
        for _ in 0..PUTS {
            client.kv().put(PutRequest::new("k", "")).await.expect("the member serves");
        }
        for listener in listening {
            let told = R::timeout(60 * SECOND, listener).await;
            told.expect("all events arrive in time").expect("the task completes");
        }
    });
}

#[test]
fn a_hundred_thousand_watchers_on_one_stream_receive_every_event_in_order() {
    told(1, 100_000);
}

#[test]
fn thousands_of_streams_receive_every_event_in_order() {
    told(3_000, 1);
}

/// Opens `watchers` watchers on a connection that loses all data, writes 20 MB, and returns the member's memory.
/// The caches are off, because they would share values with the watch queue and hide its size.
fn live_bytes_with_silenced(watchers: usize) -> u64 {
    run(1, move || async move {
        let world = World::default();
        world.measure_memory();
        let mut config = ClusterConfig::with_members(1);
        let sizes = &mut config.member.sizes;
        (sizes.row_cache_bytes, sizes.page_cache_bytes, sizes.log_cache_bytes) = (0, 0, 0);
        let cluster = Cluster::boot(&world, &config);
        let host = cluster.client("client", 1);
        R::sleep(5 * SECOND).await;
        let (inside, network) = (host.clone(), world.network().clone());
        let task = host.host().spawn(async move {
            let _unread = watch(&client(&inside).await, watchers).await;
            // Both directions are silenced, so that the member does not learn when the client gives up.
            let (server, watcher) = (cluster.host(1).id(), inside.host().id());
            assert_eq!(
                [network.silence(server, watcher), network.silence(watcher, server)],
                [1, 1]
            );
            let mut kv = client(&inside).await.kv();
            let put = PutRequest::new("k", vec![0; 50_000]);
            for _ in 0..400 {
                kv.put(put.clone()).await.expect("the member serves");
            }
            R::sleep(5 * SECOND).await;
            assert_eq!(cluster.look(1, 0).expect("the member runs").watchers.len(), watchers);
            cluster.host(1).live_bytes().expect("memory is measured")
        });
        task.await.expect("the task completes")
    })
}

/// The upper limit allows for the stream's queue and the send buffers. The lower limit proves that they have filled.
#[test]
fn a_watcher_that_receives_nothing_holds_bounded_memory() {
    let held = live_bytes_with_silenced(1).saturating_sub(live_bytes_with_silenced(0));
    assert!((1 << 20..5 << 20).contains(&held), "the watcher holds {held} bytes");
}
