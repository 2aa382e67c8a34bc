//! Idle connections do not keep other clients out, and the server closes them after a while.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::{PutRequest, RangeRequest};
use detcd_runtime::tasks::Tasks;
use detcd_runtime::{Connection, Network};
use detcd_transport::{self as transport, Handler, KeepAlive, Server, ServerOptions};
use openraft_rt::{AsyncRuntime, Instant};
use sim::{Cluster, ClusterConfig, Host, SimInstant, SimRuntime, Surroundings, World, run};
use tokio::io::AsyncWriteExt;

use crate::http2::{PREFACE, SETTINGS, has_ended, headers};

type R = SimRuntime;

const SECOND: Duration = Duration::from_secs(1);
const LIMIT: Duration = Duration::from_secs(5);
/// The bytes that a client sends before it falls silent.
fn opening(number: usize) -> Vec<u8> {
    let begun = || [&PREFACE[..], &SETTINGS].concat();
    match number % 4 {
        0 => Vec::new(),
        1 => PREFACE[..number % PREFACE.len()].to_vec(),
        2 => begun(),
        _ => {
            // 20 streams whose responses the client never reads.
            let streams = (0..20).flat_map(|stream| headers(2 * stream + 1));
            begun().into_iter().chain(streams).collect()
        }
    }
}

async fn join(host: &Host, address: &str, number: usize) -> Connection {
    let mut connection = host.network().connect(address).await.expect("it is accepted");
    connection.write_all(&opening(number)).await.expect("it is open");
    connection
}

#[test]
fn thousands_of_idle_connections_delay_no_client_and_are_closed() {
    run(1, || async {
        let world = World::default();
        let cluster = Cluster::boot(&world, &ClusterConfig::with_members(1));
        let (crowd, user) = (cluster.client("crowd", 1), cluster.client("user", 2));
        R::sleep(5 * SECOND).await;
        let silent = crowd.clone();
        let held = crowd.host().spawn(async move {
            let mut held = Vec::new();
            for number in 0..10_000 {
                held.push(join(silent.host(), "10.0.0.1:2379", number).await);
            }
            held
        });
        let mut held = held.await.expect("the task completes");
        let asking = user.clone();
        let served = user.host().spawn(async move {
            let mut kv = asking.api(1, LIMIT).await.expect("there is room").kv();
            let begin = SimInstant::now();
            for number in 0..20 {
                kv.put(PutRequest::new(format!("k{number}"), "")).await.expect("the member serves");
                kv.range(RangeRequest::key("k0")).await.expect("the member serves");
            }
            begin.elapsed()
        });
        let took = served.await.expect("the task completes");
        assert!(took < 5 * SECOND, "20 puts and reads took {took:?}");

        R::sleep(ServerOptions::default().unused_timeout).await;
        let looked = crowd.host().spawn(async move {
            let mut left = Vec::new();
            for (number, connection) in held.iter_mut().enumerate() {
                if !has_ended(connection).await {
                    left.push(number % 4);
                }
            }
            left
        });
        let left = looked.await.expect("the task completes");
        assert!(left.iter().all(|kind| *kind == 3), "only those with streams may stay: {left:?}");
    });
}

/// Serves at most three connections at a time and counts the requests.
async fn serve_few(around: Surroundings, requests: Arc<AtomicUsize>) {
    let options = ServerOptions { connections_max: 3, ..ServerOptions::default() };
    let network = around.network;
    let count = move || {
        requests.fetch_add(1, Ordering::SeqCst);
        std::future::ready(())
    };
    let (router, tasks) = (axum::Router::new().fallback(count), Tasks::<R>::default());
    let server = Server::new(Handler::new(router), options);
    server.listen::<R>(&network, "0.0.0.0:2379", &tasks).await.expect("the port is free");
    std::future::pending().await
}

#[test]
fn unused_connections_are_evicted_at_the_connection_limit() {
    run(2, || async {
        let world = World::default();
        let (server, client) = (world.host("server", "10.0.0.1"), world.host("client", "10.0.0.2"));
        let requests = Arc::new(AtomicUsize::new(0));
        let counted = requests.clone();
        server.start(move |around| serve_few(around, counted.clone()));
        R::sleep(SECOND).await;
        let host = client.clone();
        let task = client.spawn(async move {
            let mut silent = Vec::new();
            for number in 0..10 {
                // `number % 3` selects clients that open no stream, because the server does not evict connections with
                // open streams.
                silent.push(join(&host, "server:2379", number % 3).await);
                R::sleep(SECOND / 10).await;
            }
            let keep_alive = KeepAlive { interval: SECOND, timeout: SECOND, while_idle: false };
            let channel = transport::connect::<R>(&host.network(), "server:2379", keep_alive).await;
            let channel = channel.expect("there is room");
            let client = Client::new(channel, http::Uri::from_static("http://server"));
            // Returns an error, because the test server does not answer with valid gRPC.
            let _ = client.kv().put(PutRequest::default()).await;
            let mut ended = 0;
            for connection in &mut silent {
                ended += usize::from(has_ended(connection).await);
            }
            ended
        });
        let ended = task.await.expect("the task completes");
        assert_eq!(requests.load(Ordering::SeqCst), 1, "the request was not served");
        assert!((7..=9).contains(&ended), "{ended} of 10 connections were closed");
    });
}
