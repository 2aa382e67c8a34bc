//! The real gRPC stack over simulated connections.

use std::future::{Ready, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use detcd_api::codec::Codec;
use detcd_api::etcdserverpb as rpc;
use detcd_api::etcdserverpb::kv_client::KvClient;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::watch_server::{Watch, WatchServer};
use detcd_transport::{Channel, KeepAlive, ServerOptions};
use futures_util::stream::{self, BoxStream, Stream, StreamExt};
use openraft_rt::AsyncRuntime;
use sim::network::{LinkOptions, NetworkOptions};
use sim::trace::Digest;
use sim::{Host, Surroundings, Trace, World, run};
use tokio::sync::oneshot;
use tonic::server::{Grpc, UnaryService};
use tonic::{Request, Response, Status, Streaming};

use crate::world::{self, R, SECOND, api, channel};

/// How long the server runs before it shuts down its connections gracefully.
const SERVED: Duration = Duration::from_secs(100);
const KEEP_ALIVE: KeepAlive = KeepAlive { interval: SECOND, timeout: SECOND, while_idle: true };

/// Counts puts and returns the count as the revision.
#[derive(Clone, Default)]
struct Counter(Arc<AtomicI64>);

impl UnaryService<rpc::PutRequest> for Counter {
    type Response = rpc::PutResponse;
    type Future = Ready<Result<Response<rpc::PutResponse>, Status>>;

    fn call(&mut self, _: Request<rpc::PutRequest>) -> Self::Future {
        let revision = self.0.fetch_add(1, Ordering::Relaxed) + 1;
        let header = Some(rpc::ResponseHeader { revision, ..Default::default() });
        ready(Ok(Response::new(rpc::PutResponse { header, ..Default::default() })))
    }
}

/// Answers each create request, and ends the watch stream at the first request of another kind.
struct Echo;

#[tonic::async_trait]
impl Watch for Echo {
    type WatchStream = BoxStream<'static, Result<rpc::WatchResponse, Status>>;

    async fn watch(
        &self,
        requests: Request<Streaming<rpc::WatchRequest>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let is_watch = |request: &Result<rpc::WatchRequest, Status>| {
            let union = request.as_ref().ok().and_then(|request| request.request_union.as_ref());
            ready(matches!(union, Some(RequestUnion::CreateRequest(_))))
        };
        let answers = requests.into_inner().take_while(is_watch);
        let answers = answers.map(|_| Ok(rpc::WatchResponse::default()));
        Ok(Response::new(answers.boxed()))
    }
}

async fn serve(around: Surroundings) {
    let counter = Counter::default();
    let put = |request: axum::extract::Request| async move {
        Grpc::new(Codec::default()).unary(counter, request).await
    };
    let router = axum::Router::new()
        .route("/etcdserverpb.KV/Put", axum::routing::post(put))
        .route_service("/etcdserverpb.Watch/{*method}", WatchServer::new(Echo));
    world::serve(around, router, ServerOptions::default(), R::sleep(SERVED)).await;
}

async fn connect(host: &Host) -> KvClient<Channel> {
    api(&channel(host, KEEP_ALIVE).await).kv()
}

async fn put(client: &mut KvClient<Channel>, value_bytes: usize) -> Result<i64, Status> {
    let value = vec![1; value_bytes].into();
    let response = client.put(rpc::PutRequest { value, ..Default::default() }).await?;
    Ok(response.into_inner().header.expect("it was set").revision)
}

/// Starts the server on a lossy network, and runs `test` on a client's machine. Passes the world, the server's machine
/// and the client's. Returns the run's digest.
fn with_server<F>(seed: u64, test: fn(World, Host, Host) -> F) -> Digest
where
    F: Future<Output = ()> + Send + 'static,
{
    run(seed, move || async move {
        let link = LinkOptions { loss_per_million: 5_000, ..LinkOptions::default() };
        let world =
            World::new(Trace::default(), NetworkOptions { link, ..NetworkOptions::default() });
        let (server, client) = (world.host("server", "10.0.0.1"), world.host("client", "10.0.0.2"));
        server.start(serve);
        R::sleep(SECOND).await;
        let task = client.spawn(test(world.clone(), server, client.clone()));
        task.await.expect("the task completes");
        world.trace().digest()
    })
}

/// Sends concurrent puts, some larger than any flow-control window, and returns the run's digest.
fn puts(seed: u64) -> Digest {
    with_server(seed, |_, _, host| async move {
        let shared = connect(&host).await;
        let tasks = (0..50).map(|number| {
            let mut shared = shared.clone();
            R::spawn(async move {
                for round in 0..5 {
                    put(&mut shared, (number * round) << 12).await.expect("nothing is wrong");
                }
            })
        });
        for task in tasks.collect::<Vec<_>>() {
            task.await.expect("the task completes");
        }
        assert_eq!(put(&mut shared.clone(), 0).await.expect("nothing is wrong"), 251);
    })
}

#[test]
fn concurrent_and_large_requests_are_answered_the_same_in_every_run() {
    let digests: Vec<_> = (0..3).map(puts).collect();
    assert_eq!(digests, (0..3).map(puts).collect::<Vec<_>>());
    assert_ne!(digests[0], digests[1]);
}

#[test]
fn a_connection_to_a_vanished_server_is_given_up_by_its_keep_alive() {
    with_server(1, |_world, server, host| async move {
        let mut connection = connect(&host).await;
        put(&mut connection, 10).await.expect("nothing is wrong");
        server.power_loss();
        let failed = R::timeout(5 * SECOND, put(&mut connection, 10)).await;
        failed.expect("the request ends in time").expect_err("the server is down");
        server.restart();
        R::sleep(SECOND).await;
        assert_eq!(put(&mut connect(&host).await, 10).await.expect("it is back"), 1);
    });
}

#[test]
fn a_request_and_its_answer_are_one_segment_each() {
    with_server(1, |world, _server, host| async move {
        let mut connection = connect(&host).await;
        put(&mut connection, 10).await.expect("nothing is wrong");
        let before = world.network().counters().segments;
        for _ in 0..100 {
            put(&mut connection, 10).await.expect("nothing is wrong");
        }
        assert_eq!(world.network().counters().segments - before, 200);
    });
}

/// A request stream with `creations` create requests and, if `asks_for_progress`, a progress request. It stays open
/// afterwards. The receiver learns when the stream is dropped.
fn requests(
    creations: usize,
    asks_for_progress: bool,
) -> (impl Stream<Item = rpc::WatchRequest>, oneshot::Receiver<()>) {
    let creation = rpc::WatchRequest::from(rpc::WatchCreateRequest::default());
    let progress = RequestUnion::ProgressRequest(rpc::WatchProgressRequest {});
    let progress = asks_for_progress.then_some(rpc::WatchRequest { request_union: Some(progress) });
    let some = stream::iter(vec![creation; creations]).chain(stream::iter(progress));
    let (sender, receiver) = oneshot::channel();
    let requests = some.chain(stream::pending()).map(move |request| {
        let _held = &sender;
        request
    });
    (requests, receiver)
}

/// Opens a watch with three create requests and reads at most `read_max` responses. Returns how many responses came,
/// and whether the connection then drops the request stream within a second.
async fn streamed(host: &Host, asks_for_progress: bool, read_max: usize) -> (usize, bool) {
    let mut client = api(&channel(host, KEEP_ALIVE).await).watch();
    let (requests, dropped) = requests(3, asks_for_progress);
    let mut answers = client.watch(requests).await.expect("it is served").into_inner();
    let read = (&mut answers).take(read_max).map(|answer| answer.expect("nothing is wrong"));
    let count = read.count().await;
    if count < read_max {
        // The server has ended the response stream. Keeps `answers` alive, to test that the end alone drops the request
        // stream.
        return (count, R::timeout(SECOND, dropped).await.is_ok());
    }
    drop(answers);
    (count, R::timeout(SECOND, dropped).await.is_ok())
}

#[test]
fn the_request_stream_is_dropped_when_the_response_ends_or_is_dropped() {
    with_server(1, |_world, _server, host| async move {
        assert_eq!(streamed(&host, true, usize::MAX).await, (3, true));
        assert_eq!(streamed(&host, false, 2).await, (2, true));
    });
}

#[test]
fn keep_alive_pings_are_sent_only_during_requests() {
    with_server(1, |_world, server, host| async move {
        let options = KeepAlive { while_idle: false, ..KEEP_ALIVE };
        let channel = channel(&host, options).await;
        let mut connection = api(&channel).kv();
        put(&mut connection, 10).await.expect("nothing is wrong");
        server.power_loss();
        R::sleep(60 * SECOND).await;
        assert!(!channel.is_closed());
        let failed = R::timeout(5 * SECOND, put(&mut connection, 10)).await;
        let status = failed.expect("the request ends in time").expect_err("the server is down");
        assert!(status.message().contains("no answer to a ping"), "{status}");
        assert!(channel.is_closed());
    });
}

#[test]
fn a_draining_connection_counts_as_closed_but_keeps_its_open_streams() {
    with_server(1, |_world, _server, host| async move {
        let channel = channel(&host, KEEP_ALIVE).await;
        let mut watcher = api(&channel).watch();
        let mut connection = api(&channel).kv();
        let (requests, _dropped) = requests(1, false);
        let mut answers = watcher.watch(requests).await.expect("it is served").into_inner();
        answers.next().await.expect("it is answered").expect("nothing is wrong");
        R::sleep(SERVED - 10 * SECOND).await;
        put(&mut connection, 10).await.expect("nothing is wrong");
        assert!(!channel.is_closed());
        R::sleep(20 * SECOND).await;
        put(&mut connection, 10).await.expect_err("the server has sent GOAWAY");
        assert!(channel.is_closed());
        let more = R::timeout(SECOND, answers.next()).await;
        assert!(more.is_err(), "the watch goes on: {more:?}");
    });
}
