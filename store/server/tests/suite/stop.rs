//! Tests that a stopping member answers all accepted requests, and ends streams with a status that makes their clients
//! connect to another member (K43).

#![expect(clippy::disallowed_methods, reason = "the member under test uses real files and sockets")]

use std::sync::Arc;
use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::*;
use detcd_api::v3electionpb::LeaderRequest;
use detcd_api::v3lockpb::LockRequest;
use detcd_config::Config;
use detcd_embed::Member;
use detcd_node::node::Environment;
use detcd_raft::observer::NoObserver;
use detcd_runtime::tokio::{TcpNetwork, TokioRuntime};
use detcd_testing::disk::TestDisk;
use detcd_transport::{self as transport, Channel, KeepAlive};
use futures_util::{StreamExt, stream};
use tonic::{Code, Status};

const PATIENCE: Duration = Duration::from_secs(60);

/// Unblocks the disk's syncs when dropped, even if the test fails. A failed test would hang without this, because the
/// runtime's shutdown waits for the blocked sync.
struct Held<'a>(&'a TestDisk);

impl Drop for Held<'_> {
    fn drop(&mut self) {
        self.0.release_syncs();
    }
}

async fn start(disk: &TestDisk) -> Member {
    let config = Config {
        listen_client_urls: vec!["http://127.0.0.1:0".to_owned()],
        listen_peer_urls: vec!["http://127.0.0.1:0".to_owned()],
        ..Config::default()
    };
    let environment = Environment {
        network: Arc::new(TcpNetwork),
        disk: Arc::new(disk.clone()),
        observer: Arc::new(NoObserver),
    };
    detcd_embed::start(config, environment).await.unwrap()
}

async fn try_connect(address: &str) -> Option<Client<Channel>> {
    let long = Duration::from_secs(600);
    let keep_alive = KeepAlive { interval: long, timeout: long, while_idle: false };
    let channel =
        transport::connect::<TokioRuntime>(&TcpNetwork, address, keep_alive).await.ok()?;
    Some(Client::new(channel, format!("http://{address}").parse().unwrap()))
}

async fn eventually(what: &str, mut is_so: impl AsyncFnMut() -> bool) {
    let looking = async {
        while !is_so().await {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    assert!(tokio::time::timeout(PATIENCE, looking).await.is_ok(), "never became true: {what}");
}

async fn keys(client: &Client<Channel>) -> Vec<String> {
    let all = RangeRequest { key: "\0".into(), range_end: "\0".into(), ..Default::default() };
    let kvs = client.kv().range(all).await.unwrap().into_inner().kvs;
    kvs.iter().map(|kv| String::from_utf8(kv.key.to_vec()).unwrap()).collect()
}

fn assert_stopped(end: &Status) {
    let expected = (Code::Unavailable, "etcdserver: server stopped");
    assert_eq!((end.code(), end.message()), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn k43_accepted_requests_are_answered_and_streams_end_with_a_status() {
    let disk = TestDisk::new();
    let member = start(&disk).await;
    let address = member.client_addresses()[0].clone();
    let client = try_connect(&address).await.unwrap();
    let lease = client.lease().lease_grant(LeaseGrantRequest { ttl: 600, id: 0 }).await.unwrap();
    let lease = lease.into_inner().id;

    let create = WatchCreateRequest { key: "k".into(), ..Default::default() };
    let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests = stream::iter([create]).chain(stream::pending());
    let mut watch = client.watch().watch(requests).await.unwrap().into_inner();
    assert!(watch.message().await.unwrap().unwrap().created);
    let renewals = stream::iter([LeaseKeepAliveRequest { id: lease }]).chain(stream::pending());
    let mut renewals = client.lease().lease_keep_alive(renewals).await.unwrap().into_inner();
    assert_eq!(renewals.message().await.unwrap().unwrap().ttl, 600);
    let held = LockRequest { name: "lock".into(), lease };
    client.lock().lock(held).await.unwrap();
    let election = LeaderRequest { name: "election".into() };
    let mut leaders = client.election().observe(election).await.unwrap().into_inner();
    let waits = LockRequest { name: "lock".into(), lease: 0 };
    let waiter = client.clone();
    let waiter = tokio::spawn(async move { waiter.lock().lock(waits).await });
    eventually("a second caller waits", async || keys(&client).await.len() == 2).await;

    disk.hold_syncs();
    let held = Held(&disk);
    let writer = client.clone();
    let put = PutRequest { key: "k".into(), value: "v".into(), ..Default::default() };
    let put = tokio::spawn(async move { writer.kv().put(put).await });
    eventually("the disk writes", async || disk.syncs_held() > 0).await;
    let stopping = tokio::spawn(detcd_embed::stop(member));
    assert_stopped(&watch.message().await.unwrap_err());
    assert_stopped(&renewals.message().await.unwrap_err());
    assert_stopped(&leaders.message().await.unwrap_err());
    eventually("nobody can connect", async || try_connect(&address).await.is_none()).await;
    assert!(!put.is_finished() && !stopping.is_finished());

    drop(held);
    put.await.unwrap().unwrap();
    assert_stopped(&waiter.await.unwrap().unwrap_err());
    tokio::time::timeout(PATIENCE, stopping).await.unwrap().unwrap();

    let member = start(&disk).await;
    let client = try_connect(&member.client_addresses()[0]).await.unwrap();
    assert_eq!(keys(&client).await, ["k".to_owned(), format!("lock/{lease:x}")]);
    let leases = client.lease().lease_leases(LeaseLeasesRequest {}).await.unwrap().into_inner();
    assert_eq!(leases.leases, [LeaseStatus { id: lease }]);
}
