//! Tests that streams end when their user loses the permission. The calls go through the JSON gateway.

use serde_json::{Value, json};

use crate::http_json::{self, Answer};
use crate::member::{self, Member};

/// The range from `e/` to `e0`, and the election `e`, in base64.
const FIRST: &str = "ZS8=";
const END: &str = "ZTA=";
const ELECTION: &str = "ZQ==";

async fn send(member: &Member, token: Option<&str>, path: &str, body: &Value) -> Answer {
    http_json::post(&member.answers(), &format!("/v3/{path}"), token, body.to_string()).await
}

async fn call(member: &Member, token: Option<&str>, path: &str, body: Value) -> Value {
    let answer = send(member, token, path, &body).await.json().await;
    assert_eq!(answer.get("code"), None, "{path}: {answer}");
    answer
}

fn permission(kind: &str) -> Value {
    json!({ "name": "r", "perm": { "permType": kind, "key": FIRST, "range_end": END } })
}

/// A member on which `ann` may read the range, once authentication is enabled.
async fn prepared() -> Member {
    let member = member::start_with(|config| config.bcrypt_cost = 4).await;
    call(&member, None, "auth/role/add", json!({ "name": "r" })).await;
    call(&member, None, "auth/role/grant", permission("READ")).await;
    for (user, role) in [("root", "root"), ("ann", "r")] {
        call(&member, None, "auth/user/add", json!({ "name": user, "password": "p" })).await;
        call(&member, None, "auth/user/grant", json!({ "user": user, "role": role })).await;
    }
    member
}

async fn log_in(member: &Member, name: &str) -> String {
    let login = json!({ "name": name, "password": "p" });
    call(member, None, "auth/authenticate", login).await["token"].as_str().unwrap().to_owned()
}

async fn watch(member: &Member, token: Option<&str>) -> Answer {
    let request = json!({ "create_request": { "key": FIRST, "range_end": END } });
    let mut watch = send(member, token, "watch", &request).await;
    let created = watch.line().await.unwrap();
    assert_eq!(
        (&created["result"]["created"], &created["result"]["canceled"]),
        (&json!(true), &Value::Null)
    );
    watch
}

async fn put(member: &Member, token: &str) {
    call(member, Some(token), "kv/put", json!({ "key": FIRST })).await;
}

async fn has_event(watch: &mut Answer) -> bool {
    watch.line().await.unwrap()["result"]["events"].is_array()
}

async fn reason(watch: &mut Answer) -> String {
    let line = watch.line().await.unwrap();
    line["result"]["cancel_reason"].as_str().unwrap_or_else(|| panic!("{line}")).to_owned()
}

#[tokio::test]
async fn each_way_to_lose_the_permission_ends_watches_and_observers() {
    for (path, change) in [
        ("auth/user/delete", json!({ "name": "ann" })),
        ("auth/user/revoke", json!({ "name": "ann", "role": "r" })),
        ("auth/role/delete", json!({ "role": "r" })),
        ("auth/role/revoke", json!({ "role": "r", "key": FIRST, "range_end": END })),
        ("auth/role/grant", permission("WRITE")),
    ] {
        let member = &prepared().await;
        call(member, None, "auth/enable", json!({})).await;
        let (root, ann) = (log_in(member, "root").await, log_in(member, "ann").await);
        let (mut kept, mut lost) =
            (watch(member, Some(&root)).await, watch(member, Some(&ann)).await);
        call(member, Some(&root), "auth/role/grant", permission("READWRITE")).await;
        put(member, &root).await;
        assert!(has_event(&mut kept).await && has_event(&mut lost).await);
        let election = json!({ "name": ELECTION });
        let mut observer = send(member, Some(&ann), "election/observe", &election).await;
        assert!(observer.line().await.unwrap()["result"]["kv"].is_object());

        call(member, Some(&root), path, change).await;
        put(member, &root).await;
        assert!(reason(&mut lost).await.ends_with("permission denied"), "{path}");
        assert!(observer.line().await.unwrap()["error"].is_object(), "{path}");
        assert!(has_event(&mut kept).await, "{path}");
    }
}

#[tokio::test]
async fn enabling_authentication_ends_watches_without_a_user() {
    let member = &prepared().await;
    let mut anonymous = watch(member, None).await;
    call(member, None, "auth/enable", json!({})).await;
    put(member, &log_in(member, "root").await).await;
    assert!(reason(&mut anonymous).await.ends_with("user name is empty"));
}
