//! Which members accept a token, and for how long (G80, G81; E41, E43).

use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::*;
use detcd_node::auth::{ACCEPTS_LOCAL_TOKEN, LOCAL_TOKEN_PREFIX};
use detcd_node::config::{AuthToken, JwtOptions};
use tonic::Request;

use crate::operator::*;

async fn enable_auth(api: &Api) {
    let (mut auth, root) = (api.auth(), || "root".to_owned());
    auth.user_add(AuthUserAddRequest::new("root", "first")).await.unwrap();
    auth.user_grant_role(AuthUserGrantRoleRequest { user: root(), role: root() }).await.unwrap();
    auth.auth_enable(AuthEnableRequest {}).await.unwrap();
}

async fn log_in(api: &Api, password: &str) -> Result<String, Error> {
    let mut request =
        Request::new(AuthenticateRequest { name: "root".into(), password: password.into() });
    request.metadata_mut().insert(ACCEPTS_LOCAL_TOKEN, 1.into());
    Ok(api.auth().authenticate(request).await.map_err(known)?.into_inner().token)
}

pub(crate) fn signed<T>(token: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("token", token.parse().unwrap());
    request
}

async fn status(api: &Api, token: &str) -> Result<(), Error> {
    api.maintenance().status(signed(token, StatusRequest {})).await.map(drop).map_err(known)
}

async fn read(api: &Api, token: &str) -> Result<(), Error> {
    let request = RangeRequest { serializable: true, ..RangeRequest::key("key") };
    api.kv().range(signed(token, request)).await.map(drop).map_err(known)
}

async fn write(api: &Api, token: &str) -> Result<(), Error> {
    api.kv().put(signed(token, PutRequest::new("key", ""))).await.map(drop).map_err(known)
}

#[test]
fn g80_every_member_accepts_a_jwt_until_it_expires_or_the_auth_revision_changes() {
    const TTL_MS: u64 = 60_000;
    let jwt = JwtOptions {
        method: "HS256".to_owned(),
        public_key: Vec::new(),
        private_key: b"every member has this secret".to_vec(),
        ttl: Duration::from_millis(TTL_MS),
    };
    operate(1, settings(3, |it| it.auth_token = AuthToken::Jwt(jwt)), async |op| {
        let (leader, follower) = (op.ready().await, op.api(3).await);
        enable_auth(&leader).await;
        wait(COMMIT_MS).await;
        let old = log_in(&leader, "first").await.unwrap();
        for member in 1..=3 {
            assert_eq!(write(&op.api(member).await, &old).await, Ok(()));
        }
        op.kill(2);
        wait(1_000).await;
        op.restart(2);
        op.await_service(2).await;
        assert_eq!(write(&op.api(2).await, &old).await, Ok(()), "after a restart");

        let role = AuthRoleAddRequest { name: "new".to_owned() };
        follower.auth().role_add(signed(&old, role)).await.unwrap();
        assert_eq!(write(&leader, &old).await, Err(Error::AuthOldRevision));

        let new = log_in(&follower, "first").await.unwrap();
        assert_eq!(write(&leader, &new).await, Ok(()));
        wait(TTL_MS + 1_000).await;
        for member in 1..=3 {
            assert_eq!(write(&op.api(member).await, &new).await, Err(Error::InvalidAuthToken));
        }
    });
}

#[test]
fn a_local_token_opens_only_the_calls_for_a_rescue_on_its_own_member() {
    operate(1, settings(3, |_| {}), async |op| {
        let (leader, lonely) = (op.ready().await, op.api(3).await);
        enable_auth(&leader).await;
        wait(COMMIT_MS).await;
        op.isolate(3);
        wait(3_000).await;
        assert_eq!(log_in(&lonely, "wrong").await, Err(Error::AuthFailed));
        assert!(!log_in(&leader, "first").await.unwrap().starts_with(LOCAL_TOKEN_PREFIX));
        let token = log_in(&lonely, "first").await.unwrap();
        assert_eq!(status(&lonely, &token).await, Ok(()));
        let defragmented =
            lonely.maintenance().defragment(signed(&token, DefragmentRequest {})).await;
        let refused = [
            defragmented.map(drop).map_err(known),
            read(&lonely, &token).await,
            status(&leader, &token).await,
        ];
        assert_eq!(refused, [Err(Error::InvalidAuthToken); 3]);
    });
}

#[test]
fn a_snapshot_with_a_new_password_ends_the_old_tokens() {
    let config = settings(3, |it| (it.snapshot_count, it.snapshot_catchup_entries) = (5, 1));
    operate(1, config, async |op| {
        let (leader, lonely) = (op.ready().await, op.api(3).await);
        enable_auth(&leader).await;
        let old = log_in(&lonely, "first").await.unwrap();
        op.isolate(3);
        let (name, password) = ("root".into(), "second".into());
        let change = AuthUserChangePasswordRequest { name, password, ..Default::default() };
        leader.auth().user_change_password(signed(&old, change)).await.unwrap();
        let new = log_in(&leader, "second").await.unwrap();
        for _ in 0..100 {
            leader.kv().put(signed(&new, PutRequest::new("key", ""))).await.unwrap();
            wait(50).await;
        }
        assert_eq!(read(&lonely, &old).await, Ok(()));
        op.heal_all();
        op.await_service(3).await;
        assert!(op.observed().snapshots_installed() > 0);
        assert_eq!(read(&lonely, &old).await, Err(Error::InvalidAuthToken));
    });
}
