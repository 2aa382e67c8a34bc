//! Tests members that find each other through another cluster (K4).

use detcd_api::etcdserverpb::MemberListRequest;

use super::connections::{connected, enable_auth, launch, logged, put, serving};
use super::daemon::{Member, Scratch};
use super::{BINARY, http};

/// Starts a member that uses `service` for discovery, with the token `t`. `flags` can override
/// these settings.
pub(super) fn discovering(
    scratch: &Scratch,
    name: &str,
    service: &Member,
    flags: &[&str],
) -> Member {
    let endpoints = format!("--discovery-endpoints={}", service.address());
    let member = Member::new(BINARY.as_ref(), scratch.path(), name);
    let member = member.with(&["--discovery-token=t", &endpoints]).with(flags);
    member.start();
    member
}

async fn assert_refused(member: Member, reason: &str) {
    assert_eq!(member.ended().await.code(), Some(1));
    assert!(member.log().contains(reason), "{reason}");
}

#[tokio::test]
async fn the_first_members_found_the_cluster_and_restart_without_the_service() {
    let scratch = Scratch::new();
    let (service, client) = serving(&["--bcrypt-cost=4"]).await;
    put(&client, "/_etcd/registry/t/_config/size", "2").await.unwrap();
    enable_auth(&client).await;
    let start = |name, flags| discovering(&scratch, name, &service, flags);
    let first = start("first", &["--discovery-user=root:secret"]);
    logged(&first, "waiting for peers", 1).await;
    service.kill();
    logged(&first, "the discovery service failed", 1).await;
    service.start();
    let second = start("second", &["--discovery-user=root", "--discovery-password", "secret"]);
    for member in [&first, &second] {
        let list =
            connected(member).await.cluster().member_list(MemberListRequest::default()).await;
        assert_eq!(list.unwrap().into_inner().members.len(), 2);
        assert!(!member.log().contains("secret"));
        assert!(!http::get(member.client_port, "/debug/vars").contains("secret"));
    }
    assert_refused(start("late", &["--discovery-user=root:secret"]), "cluster is full").await;
    assert_refused(start("wrong", &["--discovery-user=root:x"]), "authentication failed").await;
    service.kill();
    first.kill();
    launch(&first).await;
}

#[tokio::test]
async fn invalid_discovery_keys_give_specific_errors() {
    let scratch = Scratch::new();
    let (service, client) = serving(&[]).await;
    let start = || discovering(&scratch, "a", &service, &[]);
    assert_refused(start(), "size key not found").await;
    put(&client, "/_etcd/registry/t/_config/size", "0").await.unwrap();
    assert_refused(start(), "size key is bad").await;
    put(&client, "/_etcd/registry/t/_config/size", "2").await.unwrap();
    put(&client, "/_etcd/registry/t/members/1", &format!("a={}", service.peer_url()))
        .await
        .unwrap();
    assert_refused(start(), "give each member its own --name").await;
}
