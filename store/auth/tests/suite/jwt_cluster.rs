//! How long the members of a cluster accept a token (G80, G81; E41, E43).

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthUserAddRequest, AuthUserChangePasswordRequest,
    AuthUserGrantRoleRequest, AuthenticateRequest, PutRequest,
};
use detcd_config::{AuthToken, Config, JwtOptions};
use detcd_transport::Channel;
use openraft_rt::AsyncRuntime;
use sim::{ClientHost, ClusterConfig, SimRuntime, run_client};
use tonic::{Request, Status};

type R = SimRuntime;

const SECOND: Duration = Duration::from_secs(1);
const LIMIT: Duration = Duration::from_secs(2);
const TTL: Duration = Duration::from_secs(60);
/// The name of the user and its role, and its password.
const ROOT: &str = "root";

async fn client(host: &ClientHost, member: usize) -> Client<Channel> {
    loop {
        if let Ok(client) = host.api(member, LIMIT).await {
            return client;
        }
        R::sleep(SECOND / 10).await;
    }
}

fn with<T>(token: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("token", token.parse().expect("it is text"));
    request
}

async fn put(host: &ClientHost, member: usize, token: &str) -> Result<(), Status> {
    let put = PutRequest::new("k", "");
    let client = client(host, member).await;
    client.kv().put(with(token, put)).await.map(|_| ())
}

async fn login(host: &ClientHost, member: usize) -> String {
    let request = AuthenticateRequest { name: ROOT.into(), password: ROOT.into() };
    let answer = client(host, member).await.auth().authenticate(request).await;
    answer.expect("the password is right").into_inner().token
}

/// Creates the user root and enables authentication.
async fn enable(host: &ClientHost) {
    let client = client(host, 1).await;
    let add = || AuthUserAddRequest::new(ROOT, ROOT);
    // Retries, because the request fails until the cluster has elected a leader.
    while client.auth().user_add(add()).await.is_err() {
        R::sleep(SECOND).await;
    }
    let mut auth = client.auth();
    auth.role_add(AuthRoleAddRequest { name: ROOT.into() }).await.expect("it is new");
    let grant = AuthUserGrantRoleRequest { user: ROOT.into(), role: ROOT.into() };
    auth.user_grant_role(grant).await.expect("both are there");
    auth.auth_enable(AuthEnableRequest {}).await.expect("there is a root");
}

#[test]
fn g80_every_member_accepts_a_jwt_until_it_expires_or_the_auth_revision_changes() {
    let jwt = JwtOptions {
        method: "HS256".to_owned(),
        public_key: Vec::new(),
        private_key: b"every member has this secret".to_vec(),
        ttl: TTL,
    };
    let auth_token = AuthToken::Jwt(jwt);
    let member = Config { auth_token, bcrypt_cost: 4, ..Config::default() };
    run_client(1, ClusterConfig { member, ..Default::default() }, async |cluster, host| {
        enable(&host).await;
        let token = login(&host, 1).await;
        for member in 1..=3 {
            put(&host, member, &token).await.expect("every member has the key");
        }
        cluster.kill(2);
        R::sleep(SECOND).await;
        cluster.restart(2);
        R::sleep(3 * SECOND).await;
        put(&host, 2, &token).await.expect("the token is valid after a restart");

        let role = AuthRoleAddRequest { name: "new".to_owned() };
        let changed = client(&host, 3).await.auth().role_add(with(&token, role)).await;
        changed.expect("root may add roles");
        let old = put(&host, 1, &token).await.expect_err("the token predates the new role");
        assert_eq!(old.message(), "etcdserver: revision of auth store is old");

        let token = login(&host, 3).await;
        put(&host, 1, &token).await.expect("it is new");
        R::sleep(TTL + SECOND).await;
        for member in 1..=3 {
            let ended = put(&host, member, &token).await.expect_err("it has ended");
            assert_eq!(ended.message(), "etcdserver: invalid auth token");
        }
    });
}

#[test]
fn a_member_that_misses_a_new_password_refuses_the_old_simple_token_after_a_snapshot() {
    let short_log = Config { snapshot_count: 4, snapshot_catchup_entries: 1, ..Config::default() };
    let member = Config { bcrypt_cost: 4, ..short_log };
    run_client(1, ClusterConfig { member, ..Default::default() }, async |cluster, host| {
        enable(&host).await;
        let leader = cluster.leader().unwrap();
        let (old, follower) = (login(&host, leader).await, leader % 3 + 1);
        put(&host, follower, &old).await.unwrap();
        cluster.isolate(follower);
        // The leader's stream to the follower times out on this put, so it cannot deliver later entries.
        put(&host, leader, &old).await.unwrap();
        R::sleep(5 * SECOND).await;
        let (name, password) = (ROOT.into(), ROOT.into());
        let change = AuthUserChangePasswordRequest { name, password, ..Default::default() };
        client(&host, leader).await.auth().user_change_password(with(&old, change)).await.unwrap();
        let new = login(&host, leader).await;
        for _ in 0..80 {
            put(&host, leader, &new).await.unwrap();
        }
        R::sleep(3 * SECOND).await;
        cluster.heal_all();
        R::sleep(10 * SECOND).await;
        assert_eq!(cluster.observed().status(follower).snapshots_installed, 1);
        let refusal = put(&host, follower, &old).await.unwrap_err();
        assert_eq!(refusal.message(), "etcdserver: invalid auth token");
    });
}
