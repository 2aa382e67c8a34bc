//! Tests gRPC calls and invalid requests over real sockets.

use std::time::Duration;

use detcd_api::etcdserverpb::{LeaseGrantRequest, PutRequest, RangeRequest};
use detcd_api::peer::peer_client::PeerClient;
use detcd_api::peer::{ForwardRequest, VoteRequest};
use detcd_api::v3lockpb::{LockRequest, UnlockRequest};
use tonic::{Code, Request};

use super::connections::{channel, logged, serving};
use super::daemon::PATIENCE;
use super::http;

/// The headers that a browser adds to the request of a web page.
const PAGE_HEADERS: &str = "origin: http://page\r\ncontent-type: text/plain\r\n";

#[tokio::test]
async fn browser_requests_cannot_call_grpc_methods() {
    let (member, client) = serving(&[]).await;
    // An encoded `PutRequest` for the key "k", after gRPC's five-byte message prefix.
    let put = [0, 0, 0, 0, 6, 0x0a, 1, b'k', 0x12, 1, b'v'];
    let empty = [0; 5];
    for (port, path, body) in [
        (member.client_port, "/etcdserverpb.KV/Put", &put[..]),
        (member.client_port, "/etcdserverpb.Auth/AuthStatus", &empty),
        (member.peer_port, "/detcd.peer.v1.Peer/Describe", &empty),
        (member.peer_port, "/detcd.peer.v1.Peer/Forward", &empty),
    ] {
        let answer = http::answer(port, &format!("POST {path}"), PAGE_HEADERS, body);
        assert!(answer.starts_with("HTTP/1.1 404 Not Found\r\n"), "{path}: {answer}");
        assert!(!answer.contains("grpc"), "{path}: {answer}");
    }
    assert_eq!(client.kv().range(RangeRequest::key("k")).await.unwrap().into_inner().count, 0);
}

#[tokio::test]
async fn a_call_ends_at_its_deadline_and_leaves_the_queue_of_its_lock() {
    let (_member, client) = serving(&[]).await;
    // The lease outlasts the test. If the timed-out call wrongly stays in the lock's queue, it
    // blocks the next caller, and the test fails.
    let grant = LeaseGrantRequest { ttl: 3600, ..Default::default() };
    let lease = client.lease().lease_grant(grant).await.unwrap().into_inner().id;
    let lock = |lease| LockRequest { name: "lock".into(), lease };
    let owner = client.lock().lock(lock(0)).await.unwrap().into_inner();
    // This timeout only tells the server about the deadline. The client itself would wait forever.
    let mut request = Request::new(lock(lease));
    request.set_timeout(Duration::from_millis(100));
    let refused = client.lock().lock(request).await.unwrap_err();
    assert_eq!(
        (refused.code(), refused.message()),
        (Code::DeadlineExceeded, "context deadline exceeded")
    );
    client.lock().unlock(UnlockRequest { key: owner.key }).await.unwrap();
    let next = tokio::time::timeout(PATIENCE, client.lock().lock(lock(0))).await;
    next.expect("the timed-out call has left the lock's queue").unwrap();

    let mut request = Request::new(tokio_stream::pending());
    request.set_timeout(Duration::from_millis(100));
    let watching = async { client.watch().watch(request).await?.into_inner().message().await };
    assert_eq!(watching.await.unwrap_err().code(), Code::DeadlineExceeded);
}

#[tokio::test]
async fn metadata_may_be_large() {
    let (_member, client) = serving(&[]).await;
    let mut request = Request::new(PutRequest::new("k", ""));
    request.metadata_mut().insert("token", "t".repeat(1_000_000).parse().unwrap());
    client.kv().put(request).await.unwrap();
}

#[tokio::test]
async fn the_peer_port_refuses_members_of_another_cluster_with_one_warning() {
    let (member, client) = serving(&[]).await;
    let header =
        client.kv().range(RangeRequest::key("k")).await.unwrap().into_inner().header.unwrap();
    let (cluster_id, recipient) = (!header.cluster_id, header.member_id);
    let channel = channel(&format!("127.0.0.1:{}", member.peer_port)).await;
    let mut peer = PeerClient::with_origin(channel, "http://peer".parse().unwrap());
    let mismatch = detcd_api::Error::ClusterIDMismatch.message();
    for _ in 0..10 {
        let vote = peer.vote(VoteRequest { cluster_id, recipient, ..Default::default() }).await;
        assert_eq!(vote.unwrap_err().message(), mismatch);
    }
    logged(&member, "cluster ID mismatch", 1).await;
    assert_eq!(member.log().matches("cluster ID mismatch").count(), 1);
    let write = peer.forward(ForwardRequest { cluster_id, recipient, ..Default::default() }).await;
    assert_eq!(write.unwrap_err().message(), mismatch);
}
