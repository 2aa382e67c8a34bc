//! Tests what streams get while their user has no permission. The calls go through the JSON gateway.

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
    let created = &watch.line().await.unwrap()["result"];
    assert_eq!((&created["created"], &created["canceled"]), (&json!(true), &Value::Null));
    watch
}

async fn put(member: &Member, token: &str) {
    call(member, Some(token), "kv/put", json!({ "key": FIRST })).await;
}

async fn has_event(watch: &mut Answer) -> bool {
    watch.line().await.unwrap()["result"]["events"].is_array()
}

/// The message of an error after which clients log in again.
async fn reason(watch: &mut Answer) -> String {
    let line = watch.line().await.unwrap();
    assert_eq!(line["error"]["code"], 14, "{line}");
    line["error"]["message"].as_str().unwrap().to_owned()
}

/// Returns the member, root's token, and a watch and an observer of `ann`.
async fn watching() -> (Member, String, Answer, Answer) {
    let member = prepared().await;
    call(&member, None, "auth/enable", json!({})).await;
    let (root, ann) = (log_in(&member, "root").await, log_in(&member, "ann").await);
    let mut watch = watch(&member, Some(&ann)).await;
    put(&member, &root).await;
    assert!(has_event(&mut watch).await);
    let election = json!({ "name": ELECTION });
    let mut observer = send(&member, Some(&ann), "election/observe", &election).await;
    assert!(observer.line().await.unwrap()["result"]["kv"].is_object());
    (member, root, watch, observer)
}

fn losses() -> [(&'static str, Value); 4] {
    [
        ("auth/user/revoke", json!({ "name": "ann", "role": "r" })),
        ("auth/role/delete", json!({ "role": "r" })),
        ("auth/role/revoke", json!({ "role": "r", "key": FIRST, "range_end": END })),
        ("auth/role/grant", permission("WRITE")),
    ]
}

#[tokio::test]
async fn a_watch_continues_without_a_gap_when_its_permission_returns() {
    for (path, change) in losses() {
        let (member, root, mut watch, _) = watching().await;
        call(&member, Some(&root), path, change).await;
        put(&member, &root).await;
        call(&member, Some(&root), "auth/user/grant", json!({ "user": "ann", "role": "root" }))
            .await;
        assert!(has_event(&mut watch).await, "{path}");
    }
}

#[tokio::test]
async fn streams_get_nothing_without_a_permission_nor_from_a_new_user_of_their_name() {
    for loss in losses().map(Some).into_iter().chain([None]) {
        let (member, root, mut watch, mut observer) = watching().await;
        let replacement = [
            ("auth/user/delete", json!({ "name": "ann" })),
            ("auth/user/add", json!({ "name": "ann", "password": "p" })),
            ("auth/user/grant", json!({ "user": "ann", "role": "root" })),
        ];
        for (path, change) in loss.into_iter().chain(replacement) {
            call(&member, Some(&root), path, change).await;
            put(&member, &root).await;
        }
        assert!(reason(&mut watch).await.contains("invalid auth token"));
        assert!(observer.line().await.unwrap()["error"].is_object());
    }
}

#[tokio::test]
async fn enabling_authentication_makes_a_watch_without_a_user_log_in() {
    let member = &prepared().await;
    let mut anonymous = watch(member, None).await;
    call(member, None, "auth/enable", json!({})).await;
    put(member, &log_in(member, "root").await).await;
    assert!(reason(&mut anonymous).await.contains("user name is empty"));
}
