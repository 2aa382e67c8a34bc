//! Tests how the gRPC proxy shares upstream watches between clients.

use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::watch_request::RequestUnion::{CancelRequest, ProgressRequest};
use detcd_api::etcdserverpb::*;
use detcd_node::config::Config;
use tonic::Code;

use crate::relay::Relay;
use crate::user::{User, watch_from};
use crate::world::{Member, grpc_proxy, proxied, until_own_metric};

#[tokio::test]
async fn watchers_share_one_watch_and_keep_their_own_start() {
    let (member, proxy, user) = proxied("").await;
    let mut watches = vec![(2, user.watch(0).await), (2, user.watch(0).await)];
    user.put("a", "").await.unwrap();
    until_own_metric(&proxy, "events_coalescing", 1).await;
    watches.extend([(2, user.watch(1).await), (3, user.watch(0).await), (4, user.watch(4).await)]);
    until_own_metric(&proxy, "watchers_coalescing", 4).await;
    member.until_watchers(1).await;
    drop(watches.remove(0));
    user.put("a", "").await.unwrap();
    user.put("a", "").await.unwrap();
    for (first, mut watch) in watches {
        watch.expect(first, 4).await;
    }
    member.until_watchers(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_event_is_lost_or_repeated_while_watchers_join_and_endpoints_fail() {
    let member = Member::start().await;
    let relays = [Relay::to(&member.address).await, Relay::to(&member.address).await];
    let (_proxy, user) =
        grpc_proxy(&format!("{},{}", relays[0].address, relays[1].address), "").await;
    let (writer, mut watches, mut last) = (member.user().await, Vec::new(), 1);
    for round in 0..8 {
        let start = last / 2 + 2;
        let writing = async {
            for _ in 0..20 {
                last = writer.put("a", "").await.unwrap();
            }
        };
        let joining = async {
            let mut current = user.stream().await;
            watches
                .push((current.create(watch_from(0)).await.header.unwrap().revision + 1, current));
            watches.push((start, user.watch(start).await));
            relays[(round + 1) % 2].cut(false).await;
            relays[round % 2].cut(true).await;
        };
        tokio::join!(writing, joining);
        last = writer.put("a", "").await.unwrap();
        for (next, watch) in &mut watches {
            watch.expect(std::mem::replace(next, last + 1), last).await;
        }
    }
    member.until_watchers(1).await;
    relays[0].cut(true).await;
    assert_eq!(watches[0].1.next().await.unwrap_err().code(), Code::Unavailable);
}

#[tokio::test]
async fn a_slow_client_delays_nobody_and_catches_up() {
    let (_member, proxy, user) = proxied("").await;
    let other = User::at(&proxy.address).await;
    let (mut slow, mut fast) = (other.watch(0).await, user.watch(0).await);
    until_own_metric(&proxy, "watchers_coalescing", 1).await;
    for revision in 2..=20 {
        user.put("a", &"v".repeat(1 << 20)).await.unwrap();
        fast.expect(revision, revision).await;
    }
    until_own_metric(&proxy, "watchers_coalescing", 0).await;
    slow.expect(2, 20).await;
    until_own_metric(&proxy, "watchers_coalescing", 1).await;
}

#[tokio::test]
async fn ids_progress_and_compaction_concern_only_their_watcher() {
    let (_member, proxy, user) = proxied("").await;
    user.put("a", "").await.unwrap();
    let (mut other, mut watch) = (user.watch(0).await, user.watch(0).await);
    let progress = || ProgressRequest(WatchProgressRequest {});
    let told = watch.ask(progress()).await;
    assert_eq!((told.watch_id, told.header.unwrap().revision), (-1, 2));
    let named = WatchCreateRequest { watch_id: 1, prev_kv: true, ..watch_from(0) };
    assert_eq!(watch.create(named.clone()).await.watch_id, 1);
    assert_eq!(watch.create(named).await.cancel_reason, Error::DuplicateWatchId.message());
    let ids = [watch.ask(progress()).await.watch_id, watch.next().await.unwrap().watch_id];
    assert!(matches!(ids, [0, 1] | [1, 0]), "{ids:?}");
    assert!(watch.ask(CancelRequest(WatchCancelRequest { watch_id: 0 })).await.canceled);
    user.client.kv().compact(CompactionRequest { revision: 2, physical: true }).await.unwrap();
    assert_eq!(watch.create(watch_from(1)).await.watch_id, 2);
    let ended = watch.next().await.unwrap();
    assert_eq!((ended.watch_id, ended.canceled, ended.compact_revision), (2, true, 2));
    user.put("a", "").await.unwrap();
    assert!(watch.next().await.unwrap().events[0].prev_kv.is_some());
    assert!(other.next().await.unwrap().events[0].prev_kv.is_none());
    proxy.stop().await;
    assert_eq!(watch.next().await.unwrap_err().code(), Code::Unavailable);
}

#[tokio::test]
async fn a_watcher_in_the_future_does_not_block_the_progress_of_others() {
    let (member, _proxy, user) = proxied("").await;
    let (_future, mut current) = (user.watch(2).await, user.watch(0).await);
    let told = current.ask(ProgressRequest(WatchProgressRequest {})).await;
    assert_eq!((told.watch_id, told.header.unwrap().revision), (-1, 1));
    user.put("a", "").await.unwrap();
    member.until_watchers(1).await;
}

#[tokio::test]
async fn only_watchers_that_opt_in_get_fragments_and_progress_notifications() {
    let config =
        Config { watch_progress_notify_interval: Duration::from_millis(100), ..Config::default() };
    let member = Member::with("http", config).await;
    let (_proxy, user) = grpc_proxy(&member.address, "--max-send-bytes=100").await;
    for key in ["a", "b"] {
        user.put(&key.repeat(60), "").await.unwrap();
    }
    let (mut plain, mut asking) = (user.watch(0).await, user.stream().await);
    asking
        .create(WatchCreateRequest { fragment: true, progress_notify: true, ..watch_from(0) })
        .await;
    assert_eq!(asking.next().await.unwrap().events, []);
    user.client.kv().delete_range(DeleteRangeRequest::between("a", "c")).await.unwrap();
    assert_eq!(plain.next().await.unwrap().events.len(), 2);
    asking.expect(4, 4).await;
    asking.expect(4, 4).await;
}

#[tokio::test]
async fn the_stream_limit_of_a_member_does_not_limit_the_watchers_of_its_proxy() {
    let config = Config { max_concurrent_streams: 2, ..Config::default() };
    let member = Member::with("http", config).await;
    let (_proxy, user) = grpc_proxy(&member.address, "").await;
    let mut watch = user.stream().await;
    for number in 0..7 {
        let creating = watch.create(WatchCreateRequest::key(number.to_string()));
        tokio::time::timeout(Duration::from_secs(60), creating).await.unwrap();
    }
    for number in 0..7 {
        user.put(&number.to_string(), "").await.unwrap();
        assert_eq!(watch.next().await.unwrap().watch_id, number);
    }
}
