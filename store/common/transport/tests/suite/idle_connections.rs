//! Idle connections do not keep other clients out, and the server closes them after a while.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use detcd_api::etcdserverpb::{PutRequest, RangeRequest};
use detcd_transport::{KeepAlive, ServerOptions};
use openraft_rt::{AsyncRuntime, Instant};
use sim::{ClusterConfig, SimInstant, run_client};

use crate::http2::{PREFACE, after_preface, has_ended, headers, open};
use crate::world::{R, SECOND, api, channel, with_router};

const LIMIT: Duration = Duration::from_secs(5);

/// The bytes that a client sends before it falls silent.
fn opening(number: usize) -> Vec<u8> {
    match number % 4 {
        0 => Vec::new(),
        1 => PREFACE[..number % PREFACE.len()].to_vec(),
        2 => after_preface(&[]),
        // 20 streams whose responses the client never reads.
        _ => after_preface(&Vec::from_iter((0..20).flat_map(|stream| headers(2 * stream + 1)))),
    }
}

#[test]
fn thousands_of_idle_connections_delay_no_client_and_are_closed() {
    run_client(1, ClusterConfig::with_members(1), async |cluster, crowd| {
        let user = cluster.client("user", 2);
        R::sleep(5 * SECOND).await;
        let mut held = Vec::new();
        for number in 0..10_000 {
            held.push(open(crowd.host(), 2379, &opening(number)).await);
        }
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
        for (number, connection) in held.iter_mut().enumerate() {
            let has_streams = number % 4 == 3;
            assert!(has_ended(connection).await || has_streams, "connection {number} stays open");
        }
    });
}

#[test]
fn unused_connections_are_evicted_at_the_connection_limit() {
    static REQUESTS: AtomicUsize = AtomicUsize::new(0);
    let router = axum::Router::new().fallback(|| async {
        REQUESTS.fetch_add(1, Ordering::SeqCst);
    });
    let options = ServerOptions { connections_max: 3, ..ServerOptions::default() };
    with_router(2, router, options, |host| async move {
        let mut silent = Vec::new();
        for number in 0..10 {
            // `number % 3` selects clients that open no stream, because the server does not evict connections with
            // open streams.
            silent.push(open(&host, 2379, &opening(number % 3)).await);
            R::sleep(SECOND / 10).await;
        }
        let keep_alive = KeepAlive { interval: SECOND, timeout: SECOND, while_idle: false };
        let client = api(&channel(&host, keep_alive).await);
        // Returns an error, because the test server does not answer with valid gRPC.
        let _ = client.kv().put(PutRequest::default()).await;
        let mut ended = 0;
        for connection in &mut silent {
            ended += usize::from(has_ended(connection).await);
        }
        assert_eq!(REQUESTS.load(Ordering::SeqCst), 1, "the request was not served");
        assert!((7..=9).contains(&ended), "{ended} of 10 connections were closed");
    });
}
