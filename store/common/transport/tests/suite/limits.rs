//! The server limits the concurrent streams of a connection (G94).

use std::sync::atomic::{AtomicU32, Ordering};

use detcd_api::etcdserverpb::PutRequest;
use detcd_transport::{KeepAlive, ServerOptions};
use openraft_rt::AsyncRuntime;

use crate::world::{R, SECOND, api, channel, with_router};

const STREAMS: u32 = 5;

#[test]
fn g94_no_more_streams_than_allowed_run_at_once() {
    static RUNNING: AtomicU32 = AtomicU32::new(0);
    static RUNNING_MAX: AtomicU32 = AtomicU32::new(0);
    // Answers each request after a second, but not with valid gRPC.
    let router = axum::Router::new().fallback(|| async {
        RUNNING_MAX.fetch_max(RUNNING.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
        R::sleep(SECOND).await;
        RUNNING.fetch_sub(1, Ordering::SeqCst);
    });
    let options = ServerOptions { concurrent_streams_max: STREAMS, ..ServerOptions::default() };
    with_router(1, router, options, |host| async move {
        let pings = KeepAlive { interval: 10 * SECOND, timeout: 10 * SECOND, while_idle: false };
        let client = api(&channel(&host, pings).await);
        // Sends one request first, because the client learns the stream limit only with the first response.
        let _ = client.kv().put(PutRequest::default()).await;
        let requests = (0..4 * STREAMS).map(|_| {
            let mut kv = client.kv();
            R::spawn(async move { kv.put(PutRequest::default()).await.is_err() })
        });
        for request in requests.collect::<Vec<_>>() {
            assert!(request.await.expect("the task completes"));
        }
    });
    assert_eq!(RUNNING_MAX.load(Ordering::SeqCst), STREAMS);
}
