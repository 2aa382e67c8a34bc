//! Uses only what another project can use. `.ci/install-from-git` also runs this file outside the workspace.

#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "tests on tokio")]

use std::time::Duration;

use detcd_client::api::Error;
use detcd_client::api::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthUserAddRequest, AuthUserChangePasswordRequest,
    AuthUserGrantRoleRequest, PutRequest, RangeRequest, WatchCreateRequest, WatchRequest,
};
use detcd_client::recipes::lock::Lock;
use detcd_client::{Channel, Client};
use detcd_embed::{Config, Member, OpenError, on_free_ports, start_in};

const PASSWORD: &str = "s3cret";

fn channel(member: &Member) -> Channel {
    Channel::tcp(member.client_addresses()).unwrap()
}

async fn put(client: &Client) -> Result<(), Option<Error>> {
    let response = client.kv().put(PutRequest::new("key", "value")).await;
    response.map(drop).map_err(|status| Error::from_status(&status))
}

async fn version(client: &Client) -> i64 {
    client.kv().range(RangeRequest::key("key")).await.unwrap().into_inner().kvs[0].version
}

async fn enable_authentication(client: &Client) {
    let (mut auth, root) = (client.auth(), || "root".to_owned());
    auth.user_add(AuthUserAddRequest::new("root", PASSWORD)).await.unwrap();
    auth.role_add(AuthRoleAddRequest { name: root() }).await.unwrap();
    auth.user_grant_role(AuthUserGrantRoleRequest { user: root(), role: root() }).await.unwrap();
    auth.auth_enable(AuthEnableRequest {}).await.unwrap();
}

/// Setting a password ends all tokens of the user.
async fn end_tokens(client: &Client) {
    let (name, password) = ("root".to_owned(), PASSWORD.to_owned());
    let request = AuthUserChangePasswordRequest { name, password, ..Default::default() };
    client.auth().user_change_password(request).await.unwrap();
}

#[tokio::test]
async fn a_member_keeps_its_data_and_locks_its_directory() {
    let folder = tempfile::tempdir().unwrap();
    for expected in [1, 2] {
        let member = start_in(on_free_ports(), folder.path()).await.unwrap();
        let client = channel(&member).client();
        put(&client).await.unwrap();
        assert_eq!(version(&client).await, expected);
        let second = start_in(on_free_ports(), folder.path()).await;
        assert!(matches!(second, Err(OpenError::Directory { .. })));
        detcd_embed::stop(member).await;
    }
}

#[tokio::test]
async fn a_directory_with_other_data_is_not_mistaken_for_an_empty_one() {
    for (file, reason) in [
        ("snap/db", "data of etcd"),
        ("takeover", "data of etcd"),
        ("undo", "was interrupted"),
        ("state.redb", "log is missing"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("member").join(file);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, "data").unwrap();
        let error = start_in(on_free_ports(), folder.path()).await.err().unwrap();
        assert!(error.to_string().contains(reason), "{file}: {error}");
    }
}

#[tokio::test]
async fn a_client_logs_in_whenever_it_lacks_a_valid_token() {
    let folder = tempfile::tempdir().unwrap();
    let config = Config { bcrypt_cost: 4, ..on_free_ports() };
    let member = start_in(config, folder.path()).await.unwrap();
    let root = channel(&member).with_login("root", PASSWORD).client();

    put(&root).await.unwrap();
    enable_authentication(&root).await;
    put(&root).await.unwrap();
    end_tokens(&root).await;
    put(&root).await.unwrap();
    assert_eq!(version(&root).await, 3);

    end_tokens(&root).await;
    let create = WatchCreateRequest { key: "key".into(), start_revision: 1, ..Default::default() };
    let requests = tokio_stream::once(WatchRequest::from(create));
    let mut responses = root.watch().watch(requests).await.unwrap().into_inner();
    assert!(!responses.message().await.unwrap().unwrap().canceled);
    assert!(!responses.message().await.unwrap().unwrap().events.is_empty());

    end_tokens(&root).await;
    let lock = Lock::exclusive(&root, "job", "me", Duration::from_secs(600)).await.unwrap();
    lock.release().await;

    assert_eq!(put(&channel(&member).client()).await, Err(Some(Error::UserEmpty)));
    let stranger = channel(&member).with_login("root", "wrong").client();
    assert_eq!(put(&stranger).await, Err(Some(Error::AuthFailed)));
    detcd_embed::stop(member).await;
}
