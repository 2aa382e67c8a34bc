//! Tests the memory budget of the gRPC proxy.

use std::future::poll_fn;

use detcd_api::etcdserverpb::watch_request::RequestUnion::{CancelRequest, CreateRequest};
use detcd_api::etcdserverpb::{
    DeleteRangeRequest, RangeRequest, WatchCancelRequest, WatchCreateRequest, WatchRequest,
};
use detcd_node::config::Config;
use detcd_proxy::Proxy;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use http_body_util::BodyExt as _;
use tonic::Code;
use tonic::body::Body;
use tower_service::Service as _;

use crate::daemon::{PATIENCE, eventually};
use crate::user::User;
use crate::world::{Member, grpc_proxy, page, proxied};

const MIB: usize = 1 << 20;
/// The cache leaves 6 MiB to the clients.
const BUDGET: &str = "--memory-budget-bytes=8388608";

/// Writes four keys per MiB, and returns the last revision.
async fn fill(user: &User, mebibytes: usize) -> i64 {
    let mut revision = 0;
    for key in 0..4 * mebibytes {
        revision = user.put(&format!("k{key:03}"), &"v".repeat(MIB / 4)).await.unwrap();
    }
    revision
}

async fn used(proxy: &Proxy, pool: &str) -> usize {
    let text = page(&proxy.address, "/proxy/metrics").await;
    let name = format!("detcd_memory_used_bytes{{pool=\"{pool}\"}} ");
    text.lines().find_map(|line| line.strip_prefix(&name)).unwrap().parse().unwrap()
}

/// The number of clients that the metrics name as slowed for this reason.
async fn slowed(proxy: &Proxy, reason: &str) -> usize {
    let text = page(&proxy.address, "/proxy/metrics").await;
    let name = "detcd_slowed_clients{client=\"127.0.0.1:";
    text.lines().filter(|line| line.starts_with(name) && line.contains(reason)).count()
}

async fn until_free(proxy: &Proxy) {
    for pool in ["calls", "responses", "results"] {
        eventually(pool, async || (used(proxy, pool).await == 0).then_some(())).await;
    }
}

#[tokio::test]
async fn a_result_beyond_the_budget_is_refused_but_can_be_streamed() {
    let (_member, proxy, user) = proxied(BUDGET).await;
    fill(&user, 8).await;
    let refusal = user.all().await.map(drop).unwrap_err();
    assert_eq!(refusal.code(), Code::ResourceExhausted);
    assert!(refusal.message().contains("memory budget of the proxy"), "{refusal}");
    let mut parts = user.client.kv().range_stream(RangeRequest::all()).await.unwrap().into_inner();
    let mut keys = 0;
    while let Some(part) = parts.message().await.unwrap() {
        keys += part.range_response.unwrap().kvs.len();
    }
    assert_eq!(keys, 32);
    until_free(&proxy).await;
}

#[tokio::test]
async fn the_results_of_a_write_and_its_events_may_exceed_the_budget() {
    let (_member, proxy, user) = proxied(BUDGET).await;
    let start_revision = fill(&user, 8).await + 1;
    let (mut watch, keys) = (user.stream().await, WatchCreateRequest::between("k", "l"));
    let create = WatchCreateRequest { start_revision, prev_kv: true, ..keys };
    assert!(watch.create(create).await.created);
    let request = DeleteRangeRequest { prev_kv: true, ..DeleteRangeRequest::between("k", "l") };
    let deleted = user.client.kv().delete_range(request).await.unwrap().into_inner().prev_kvs;
    let events = watch.next().await.unwrap().events;
    assert_eq!(deleted.len(), 32);
    assert!(Vec::from_iter(events.into_iter().filter_map(|it| it.prev_kv)) == deleted);
    drop(watch);
    until_free(&proxy).await;
}

#[tokio::test]
async fn reads_wait_behind_unread_results_and_leave_room_for_another_client() {
    use detcd_runtime::tokio::{TcpNetwork, TokioRuntime};
    use detcd_transport::{KeepAlive, connect_with_window};

    let member = Member::start().await;
    for serializable in ['\0', '\x01'] {
        let (proxy, polite) =
            grpc_proxy(&member.address, &format!("{BUDGET} --cache-ttl=1h")).await;
        fill(&polite, 1).await;
        polite
            .range(RangeRequest { serializable: true, ..RangeRequest::between("k", "l") })
            .await
            .unwrap();
        let pings = KeepAlive { interval: PATIENCE, timeout: PATIENCE, while_idle: false };
        let careless =
            connect_with_window::<TokioRuntime>(&TcpNetwork, &proxy.address, pings, 1_024);
        let (mut careless, mut unread) = (careless.await.unwrap(), FuturesUnordered::new());
        for _ in 0..8 {
            let request =
                http::Request::post(format!("http://{}/etcdserverpb.KV/Range", proxy.address))
                    .header("content-type", "application/grpc")
                    .body(Body::new(format!("\0\0\0\0\x08\x0a\x01k\x12\x01l\x38{serializable}")));
            poll_fn(|task| careless.poll_ready(task)).await.unwrap();
            unread.push(careless.call(request.unwrap()));
        }
        let answered: Vec<_> = unread.by_ref().take(4).collect().await;
        eventually("a wait", async || (slowed(&proxy, "memory").await == 1).then_some(())).await;
        assert!(polite.all().await.unwrap().len() > MIB);
        let mut responses = tokio_stream::iter(answered).chain(unread);
        while let Some(response) = responses.next().await {
            assert!(used(&proxy, "results").await / MIB <= 4);
            assert!(response.unwrap().collect().await.unwrap().to_bytes().len() > MIB);
        }
        until_free(&proxy).await;
    }
}

#[tokio::test]
async fn waiting_reads_that_fill_the_room_of_calls_do_not_block_each_other() {
    let member = Member::start().await;
    for value_bytes in [20_000, 500_000] {
        let (_proxy, user) = grpc_proxy(&member.address, "--memory-budget-bytes=4194304").await;
        member.user().await.put("k", &"v".repeat(value_bytes)).await.unwrap();
        let (mut reads, mut served) =
            (FuturesUnordered::from_iter((0..400).map(|_| user.all())), 0);
        while let Some(read) = tokio::time::timeout(PATIENCE, reads.next()).await.unwrap() {
            match read {
                Ok(pairs) => served += pairs.len() / value_bytes,
                Err(refusal) => assert_eq!(refusal.message(), "there is no connection available"),
            }
        }
        assert!(served >= 100, "only {served} reads were served");
    }
}

#[tokio::test]
async fn unread_watches_stay_within_the_budget_and_lose_nothing() {
    let (_member, proxy, careless) = proxied(BUDGET).await;
    let mut unread = Vec::new();
    for _ in 0..8 {
        unread.push(careless.watch(0).await);
    }
    let polite = User::at(&proxy.address).await;
    let mut watch = polite.watch(0).await;
    let (last, ()) = tokio::join!(fill(&polite, 6), watch.expect(2, 25));
    eventually("a backlog", async || (used(&proxy, "responses").await > MIB).then_some(())).await;
    // A connection can exceed its share by one response.
    assert!(used(&proxy, "responses").await < 8 * MIB);
    futures_util::future::join_all(unread.iter_mut().map(|watch| watch.expect(2, last))).await;
    drop((unread, watch));
    until_free(&proxy).await;
}

#[tokio::test]
async fn a_client_with_too_many_streams_can_still_write_and_renew_its_lease() {
    let (_member, proxy, careless) = proxied(BUDGET).await;
    careless.grant(7).await;
    let mut streams = Vec::new();
    for _ in 0..600 {
        streams.push(careless.client.watch().watch(tokio_stream::pending::<WatchRequest>()).await);
    }
    assert_eq!(streams.pop().unwrap().unwrap_err().code(), Code::Unavailable);
    assert_eq!(careless.put("a", "1").await.unwrap(), 2);
    assert_eq!(careless.renew(vec![7]).await.unwrap(), [600]);
    assert_eq!(User::at(&proxy.address).await.put("a", "2").await.unwrap(), 3);
    assert_eq!(slowed(&proxy, "memory").await, 1);
}

#[tokio::test]
async fn a_new_watcher_waits_for_room_in_the_proxy_and_in_the_member() {
    for (memory_budget_bytes, flags) in [(0, "--memory-budget-bytes=4194304"), (4 * MIB, "")] {
        let member =
            Member::with("http", Config { memory_budget_bytes, ..Config::default() }).await;
        let (proxy, user) = grpc_proxy(&member.address, flags).await;
        let (mut watch, mut created) = (user.watch(0).await, 0);
        let is_slowed = async || {
            slowed(&proxy, "memory").await > 0
                || page(&member.address, "/metrics").await.contains("reason=\"memory\"")
        };
        loop {
            watch.send(CreateRequest(WatchCreateRequest::key(format!("{created}")))).await;
            tokio::select! {
                response = watch.next() => assert!(!response.unwrap().canceled),
                () = eventually("a wait", async || is_slowed().await.then_some(())) => break,
            }
            created += 1;
        }
        let revision = user.put("a", "1").await.unwrap();
        watch.expect(revision, revision).await;
        for watch_id in 1..=3 {
            watch.send(CancelRequest(WatchCancelRequest { watch_id })).await;
        }
        watch.send(CreateRequest(WatchCreateRequest::key("last"))).await;
        while !watch.next().await.unwrap().created {}
    }
}

#[tokio::test]
async fn a_flood_of_writes_queues_in_the_proxy() {
    let (_member, proxy, careless) = proxied("--memory-budget-bytes=1073741824").await;
    let value = "v".repeat(MIB / 4);
    careless.put("a", &value).await.unwrap();
    assert_eq!(slowed(&proxy, "writes").await, 0);
    eventually("a queue", async || {
        futures_util::future::join_all((0..64).map(|_| careless.put("a", &value))).await;
        (slowed(&proxy, "writes").await == 1).then_some(())
    })
    .await;
}
