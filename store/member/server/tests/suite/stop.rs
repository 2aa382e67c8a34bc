//! Tests that a stopping member answers all accepted requests, and ends streams with a status that makes their clients
//! connect to another member (K43).

#![expect(clippy::disallowed_methods, reason = "the member under test uses real files and sockets")]

use std::sync::Arc;
use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::*;
use detcd_api::v3electionpb::LeaderRequest;
use detcd_api::v3lockpb::LockRequest;
use detcd_embed::{Member, connect};
use detcd_testing::disk::{HeldSyncs, TestDisk};
use detcd_transport::Channel;
use futures_util::{StreamExt, stream};
use tonic::{Code, Status};

const PATIENCE: Duration = Duration::from_secs(60);

async fn start(disk: &TestDisk) -> Member {
    let mut config = detcd_embed::on_free_ports();
    // The test assumes that a held sync is the log's, so the database must not commit.
    config.flush_interval = 10 * PATIENCE;
    detcd_embed::start_on(config, Arc::new(disk.clone())).await.unwrap()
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
    let kvs = client.kv().range(RangeRequest::all()).await.unwrap().into_inner().kvs;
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
    let client = connect(&address).await.unwrap();
    let lease = client.lease().lease_grant(LeaseGrantRequest { ttl: 600, id: 0 }).await.unwrap();
    let lease = lease.into_inner().id;

    let create = WatchRequest::from(WatchCreateRequest::key("k"));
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

    let held = HeldSyncs::of(&disk);
    let writer = client.clone();
    let put = PutRequest::new("k", "v");
    let put = tokio::spawn(async move { writer.kv().put(put).await });
    eventually("the disk writes", async || disk.syncs_held() > 0).await;
    let stopping = tokio::spawn(detcd_embed::stop(member));
    assert_stopped(&watch.message().await.unwrap_err());
    assert_stopped(&renewals.message().await.unwrap_err());
    assert_stopped(&leaders.message().await.unwrap_err());
    eventually("nobody can connect", async || connect(&address).await.is_err()).await;
    assert!(!put.is_finished() && !stopping.is_finished());

    drop(held);
    put.await.unwrap().unwrap();
    assert_stopped(&waiter.await.unwrap().unwrap_err());
    tokio::time::timeout(PATIENCE, stopping).await.unwrap().unwrap();

    let member = start(&disk).await;
    let client = connect(&member.client_addresses()[0]).await.unwrap();
    assert_eq!(keys(&client).await, ["k".to_owned(), format!("lock/{lease:x}")]);
    let leases = client.lease().lease_leases(LeaseLeasesRequest {}).await.unwrap().into_inner();
    assert_eq!(leases.leases, [LeaseStatus { id: lease }]);
}
