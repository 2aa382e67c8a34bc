//! Tests that cached reads, watches and lease renewals are not shared between auth tokens.

use detcd_api::Error;
use detcd_api::etcdserverpb::*;
use tonic::Code;

use crate::relay::Relay;
use crate::user::{User, watch_from};
use crate::world::{Member, grpc_proxy, page, proxied, until_own_metric};

#[tokio::test]
async fn responses_are_not_shared_between_auth_tokens() {
    let member = Member::start().await;
    let relay = Relay::to(&member.address).await;
    let (proxy, nobody) = grpc_proxy(&relay.address, "--cache-ttl=1h").await;
    let mut auth = nobody.client.auth();
    nobody.grant(1).await;
    for name in ["root", "guest"] {
        auth.user_add(AuthUserAddRequest::new(name, "p")).await.unwrap();
    }
    let grant = AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() };
    auth.user_grant_role(grant).await.unwrap();
    nobody.cached().await.unwrap();
    auth.auth_enable(AuthEnableRequest {}).await.unwrap();
    let root = nobody.log_in("root").await;
    let (again, guest) = (nobody.log_in("root").await, nobody.log_in("guest").await);
    root.cached().await.unwrap();
    let mut watches = [root.watch(0).await, root.watch(0).await, again.watch(0).await];
    until_own_metric(&proxy, "watchers_coalescing", 1).await;
    for (user, error) in [(&guest, Error::PermissionDenied), (&nobody, Error::UserEmpty)] {
        assert_eq!(user.cached().await.unwrap_err().message(), error.message());
        assert!(user.stream().await.create(watch_from(0)).await.canceled);
    }
    let (allowed, refused) = tokio::join!(root.renew(vec![1]), nobody.renew(vec![1]));
    assert_eq!(allowed.unwrap(), [600]);
    assert_eq!(refused.unwrap_err().message(), Error::UserEmpty.message());
    assert!(page(&proxy.address, "/health").await.contains("200 OK"));

    // Changing the password invalidates the token. Existing watches continue, but new ones and resumption are refused.
    let change = AuthUserChangePasswordRequest {
        name: "root".into(),
        password: "q".into(),
        ..Default::default()
    };
    auth.user_change_password(root.request(change)).await.unwrap();
    assert_eq!(root.cached().await.unwrap_err().code(), Code::Unauthenticated);
    assert!(root.stream().await.create(watch_from(0)).await.canceled);
    relay.cut(false).await;
    assert_eq!(watches[0].next().await.unwrap_err().code(), Code::Unavailable);
}

#[tokio::test]
async fn a_deleted_user_loses_shared_watches_and_cached_reads() {
    let (member, proxy, nobody) = proxied("--cache-ttl=1h").await;
    // Changes go through another proxy, so that the first one cannot see them.
    let (_other, direct) = grpc_proxy(&member.address, "--cache-ttl=0").await;
    let mut auth = direct.client.auth();
    for name in ["root", "guest"] {
        auth.user_add(AuthUserAddRequest::new(name, "p")).await.unwrap();
        let grant = AuthUserGrantRoleRequest { user: name.into(), role: "root".into() };
        auth.user_grant_role(grant).await.unwrap();
    }
    auth.auth_enable(AuthEnableRequest {}).await.unwrap();
    let (root, guest) = (direct.log_in("root").await, direct.log_in("guest").await);
    let guest = User { client: nobody.client, ..guest };
    guest.cached().await.unwrap();
    let watches = [guest.watch(0).await, guest.watch(0).await];
    until_own_metric(&proxy, "watchers_coalescing", 1).await;
    auth.user_delete(root.request(AuthUserDeleteRequest { name: "guest".into() })).await.unwrap();
    assert_eq!(guest.cached().await.unwrap_err().code(), Code::Unauthenticated);
    root.put("a", "secret").await.unwrap();
    auth.user_add(root.request(AuthUserAddRequest::new("guest", "other"))).await.unwrap();
    let grant = AuthUserGrantRoleRequest { user: "guest".into(), role: "root".into() };
    auth.user_grant_role(root.request(grant)).await.unwrap();
    for mut watch in watches {
        assert_eq!(watch.next().await.unwrap_err().code(), Code::Unavailable);
    }
}
