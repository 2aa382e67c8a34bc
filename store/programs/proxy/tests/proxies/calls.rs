//! Forwarding, failover, the cache, leases, registration and pages of the gRPC proxy.

use detcd_api::Error;
use detcd_api::etcdserverpb::*;
use detcd_api::v3lockpb::{LockRequest, UnlockRequest};
use detcd_node::config::Config;
use tonic::Code;

use crate::daemon::{PATIENCE, eventually};
use crate::relay::Relay;
use crate::user::User;
use crate::world::{Member, grpc_proxy, page, proxied, until_own_metric};

async fn members(user: &User) -> Vec<String> {
    let list = user.client.cluster().member_list(MemberListRequest::default()).await.unwrap();
    list.into_inner().members.into_iter().flat_map(|member| member.client_ur_ls).collect()
}

#[tokio::test]
async fn calls_streams_and_errors_are_forwarded_within_the_limits() {
    let flags = "--advertise-client-url= --max-send-bytes=100 --max-recv-bytes=100000";
    let (member, _proxy, user) = proxied(flags).await;
    assert_eq!(members(&user).await, [format!("http://{}", member.address)]);
    let mut snapshot = user.client.maintenance().snapshot(SnapshotRequest {}).await.unwrap();
    let mut bytes = 0;
    while let Some(part) = snapshot.get_mut().message().await.unwrap() {
        bytes += part.blob.len();
    }
    assert_eq!(bytes % 4096, 32, "whole pages and a SHA-256");
    let future = user.range(RangeRequest { revision: 9, ..RangeRequest::all() }).await.unwrap_err();
    assert_eq!(Error::from_status(&future).unwrap().code(), future.code());
    let large = "v".repeat(100_000);
    assert_eq!(user.put("a", &large).await.unwrap_err().code(), Code::ResourceExhausted);
    member.user().await.put("a", &large).await.unwrap();
    assert_eq!(user.all().await.unwrap_err().code(), Code::ResourceExhausted);
}

#[tokio::test]
async fn unread_streams_do_not_block_other_clients() {
    let (_member, proxy, user) = proxied("").await;
    for key in 0..4 {
        user.put(&key.to_string(), &"v".repeat(1 << 20)).await.unwrap();
    }
    let (slow, mut unread) = (User::at(&proxy.address).await, Vec::new());
    for _ in 0..8 {
        unread.push(slow.client.maintenance().snapshot(SnapshotRequest {}).await.unwrap());
    }
    assert!(eventually("a large read", async || user.all().await.ok()).await.len() > 4 << 20);
}

#[tokio::test]
async fn after_a_lost_answer_a_read_is_repeated_but_not_a_write() {
    let member = Member::start().await;
    let (first, second) = (Relay::to(&member.address).await, Relay::to(&member.address).await);
    let (_proxy, user) = grpc_proxy(&format!("{},{}", first.address, second.address), "").await;
    user.put("a", "marked").await.unwrap();
    first.lose_answer_with("marked");
    assert_eq!(user.all().await.unwrap(), "a=marked");
    assert!(first.has_lost_answer());
    second.lose_answer_with("marked");
    let lost = user.client.kv().put(PutRequest { prev_kv: true, ..PutRequest::new("a", "") }).await;
    assert_eq!(lost.unwrap_err().code(), Code::Unavailable);
    assert_eq!(user.put("a", "").await.unwrap(), 4);
}

#[tokio::test]
async fn auto_sync_finds_further_endpoints() {
    let member = Member::start().await;
    let relay = Relay::to(&member.address).await;
    let (_proxy, user) = grpc_proxy(&relay.address, "--endpoints-auto-sync-interval=1ms").await;
    eventually("a read without the relay", async || {
        relay.cut(false).await;
        user.put("a", "").await.ok()?;
        relay.cut(true).await;
        user.all().await.ok()
    })
    .await;
}

#[tokio::test]
async fn serializable_reads_are_cached_until_a_write_through_the_proxy() {
    let (member, proxy, user) = proxied("--cache-ttl=1h").await;
    let (_other, uncached) = grpc_proxy(&member.address, "--cache-ttl=0").await;
    assert_eq!(user.cached().await.unwrap() + &uncached.cached().await.unwrap(), "");
    member.user().await.put("a", "1").await.unwrap();
    assert_eq!(user.all().await.unwrap(), "a=1");
    assert_eq!(uncached.cached().await.unwrap(), "a=1");
    assert_eq!(user.cached().await.unwrap(), "");
    user.grant(1).await;
    let success = vec![PutRequest { lease: 1, ..PutRequest::new("b", "2") }.into()];
    user.client.kv().txn(TxnRequest { success, ..Default::default() }).await.unwrap();
    assert_eq!(user.cached().await.unwrap(), "a=1 b=2");
    user.client.lease().lease_revoke(LeaseRevokeRequest { id: 1 }).await.unwrap();
    assert_eq!(user.cached().await.unwrap(), "a=1");
    user.client.kv().delete_range(DeleteRangeRequest::key("a")).await.unwrap();
    assert_eq!(user.cached().await.unwrap(), "");
    for (name, value) in [("cache_hits", 1), ("cache_misses", 4), ("cache_keys", 1)] {
        until_own_metric(&proxy, name, value).await;
    }
}

#[tokio::test]
async fn renewals_of_a_lease_are_combined() {
    let (member, _proxy, user) = proxied("").await;
    user.grant(1).await;
    assert_eq!(user.renew([1, 2].repeat(50)).await.unwrap(), [600, 0].repeat(50));
    let metrics = page(&member.address, "/metrics").await;
    let renewed =
        metrics.lines().find_map(|line| line.strip_prefix("etcd_debugging_lease_renewed_total "));
    assert!((1..10).contains(&renewed.unwrap().parse().unwrap()), "{renewed:?}");
    member.user().await.client.lease().lease_revoke(LeaseRevokeRequest { id: 1 }).await.unwrap();
    assert_eq!(user.renew(vec![1]).await.unwrap(), [0]);
}

#[tokio::test]
async fn registered_proxies_are_the_member_list() {
    let member = Member::start().await;
    let flags = |name, ttl| {
        format!("--resolver-prefix=p --resolver-ttl={ttl} --advertise-client-url={name}")
    };
    let (_first, user) = grpc_proxy(&member.address, &flags("one", 2)).await;
    let (second, _) = grpc_proxy(&member.address, &flags("two", 600)).await;
    user.put("p/other", "not JSON").await.unwrap();
    let both = async || (members(&user).await == ["one", "two"]).then_some(());
    eventually("both register", both).await;
    eventually("the lease of the first is revoked", async || {
        let id =
            user.client.kv().range(RangeRequest::all()).await.unwrap().into_inner().kvs[0].lease;
        user.client.lease().lease_revoke(LeaseRevokeRequest { id }).await.ok()
    })
    .await;
    eventually("the first registers again", both).await;
    second.stop().await;
    assert_eq!(members(&user).await, ["one"]);
}

#[tokio::test]
async fn health_and_metrics_pages_report_on_the_member_and_the_proxy() {
    let member = Member::start().await;
    let relay = Relay::to(&member.address).await;
    relay.cut(true).await;
    let (proxy, user) = grpc_proxy(&relay.address, "--metrics-addr=http://127.0.0.1:0").await;
    let pages = proxy.metrics_address.as_ref().unwrap();
    assert_eq!(user.put("a", "").await.unwrap_err().message(), "there is no connection available");
    let cases = [
        ("/health", " 503 ", r#"{"health":"true","reason":""}"#),
        ("/proxy/health", " 503 ", r#"{"health":"true","reason":""}"#),
        ("/metrics", " 502 ", "etcd_server_has_leader 1"),
        (
            "/proxy/metrics",
            " 200 ",
            r#"grpc_server_handled_total{grpc_code="Unavailable",grpc_method="Put""#,
        ),
        ("/other", " 404 ", "page not found"),
    ];
    for (path, status, _) in cases {
        assert!(page(pages, path).await.contains(status), "{path}");
    }
    relay.cut(false).await;
    eventually("the member is found", async || user.all().await.ok()).await;
    for (path, _, text) in cases {
        assert!(page(&proxy.address, path).await.contains(text), "{path}");
    }
    User::at(pages).await.all().await.unwrap_err();
}

#[tokio::test]
async fn ordered_reads_do_not_go_back_after_a_failover() {
    let (ahead, behind) = (Member::start().await, Member::start().await);
    ahead.user().await.put("a", "1").await.unwrap();
    let relay = Relay::to(&ahead.address).await;
    let endpoints = format!("{},{}", relay.address, behind.address);
    let (_proxy, user) = grpc_proxy(&endpoints, "--experimental-serializable-ordering").await;
    assert_eq!(user.cached().await.unwrap(), "a=1");
    relay.cut(true).await;
    let is_behind =
        |refusal: &tonic::Status| refusal.message().contains("has not reached revision 2");
    eventually("a refusal", async || user.cached().await.err().filter(is_behind)).await;
    behind.user().await.put("a", "2").await.unwrap();
    assert_eq!(user.cached().await.unwrap(), "a=2");
}

#[tokio::test]
async fn more_waiters_than_the_member_has_streams_do_not_block_an_unlock() {
    let config = Config { max_concurrent_streams: 2, ..Config::default() };
    let member = Member::with("http", config).await;
    let (_proxy, user) = grpc_proxy(&member.address, "").await;
    let turns = (0..7).map(async |_| {
        let held = user.client.lock().lock(LockRequest { name: "l".into(), lease: 0 }).await;
        let key = held.unwrap().into_inner().key;
        user.client.lock().unlock(UnlockRequest { key }).await.unwrap();
    });
    tokio::time::timeout(PATIENCE, futures_util::future::join_all(turns)).await.unwrap();
    assert_eq!(user.all().await.unwrap(), "");
}
