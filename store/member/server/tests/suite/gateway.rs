//! Tests the JSON gateway with HTTP requests and responses as text.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures_util::{StreamExt, stream};
use http::{Method, Request};
use serde_json::{Value as Json, json};
use tonic::body::Body;

use crate::{http_json, member};

const PUT: &str = r#"{"key":"Zm9v","value":"YmFy"}"#;
const RANGE: &str = r#"{"key":"Zm9v"}"#;

#[tokio::test]
async fn requests_in_any_form_are_answered_as_by_etcd() {
    let member = member::start().await;
    for (number, line) in include_str!("golden/gateway.jsonl").lines().enumerate() {
        let line: Json = serde_json::from_str(line).unwrap();
        let at = format!("line {}: {line}", number + 1);
        let text = |field: &str| line[field].as_str().unwrap_or_default().to_owned();
        let method = line["method"].as_str().unwrap_or("POST");
        let mut request = Request::builder().method(method).uri(text("path"));
        for (name, value) in line["headers"].as_object().into_iter().flatten() {
            request = request.header(name, value.as_str().unwrap());
        }
        let request = request.body(Body::new(text("body"))).unwrap();
        let mut answer = http_json::send(&member.answers(), request).await;
        let status = answer.status.as_u16();
        let given = match &line["response"] {
            Json::Array(_) => {
                let mut lines = Vec::new();
                while let Some(line) = answer.line().await {
                    lines.push(without_ids(line));
                }
                lines.into()
            }
            Json::String(_) => answer.text().await.into(),
            _ => without_ids(http_json::without_old_error(answer.json().await)),
        };
        assert_eq!((&json!(status), &given), (&line["status"], &line["response"]), "{at}");
    }
}

/// Removes `cluster_id`, `member_id` and `raft_term` from the header, because the recorded etcd responses omit them.
fn without_ids(mut answer: Json) -> Json {
    let headers = ["/header", "/result/header"];
    let path = headers.into_iter().find(|path| answer.pointer(path).is_some());
    if let Some(Json::Object(header)) = path.and_then(|path| answer.pointer_mut(path)) {
        for id in ["cluster_id", "member_id", "raft_term"] {
            assert!(header.remove(id).is_some_and(|id| id.is_string()), "{id}");
        }
    }
    answer
}

#[tokio::test]
async fn an_empty_message_and_base64_with_line_ends_are_read_like_in_go() {
    let member = member::start().await;
    let put = json!({ "requestPut": { "key": "Zm9v\n", "value": "YmFy\r\n" } });
    let txn = json!({ "success": [{ "requestTxn": {} }, put] });
    let answer = member.post("/v3/kv/txn", txn).await;
    assert_eq!(answer.status, 200);
    let found = member.post("/v3/kv/range", RANGE).await.json().await;
    assert_eq!(found.pointer("/kvs/0/value"), Some(&json!("YmFy")), "{found}");
}

#[tokio::test]
async fn a_watch_shows_later_changes_and_takes_later_requests() {
    let member = member::start().await;
    let first = json!({ "create_request": { "key": "Zm9v" } }).to_string();
    let second = json!({ "create_request": { "key": "YQ==" } }).to_string();
    // The second request arrives in two parts.
    let (begin, end) = second.split_at(20);
    let parts = [first, begin.to_owned(), end.to_owned()];
    let body = http_json::parts(stream::iter(parts).chain(stream::pending()));
    let mut watch = http_json::post(&member.answers(), "/v3/watch", None, body).await;
    assert_eq!(watch.headers["content-type"], "application/json");
    for id in [Json::Null, "1".into()] {
        let created = &watch.line().await.unwrap()["result"];
        assert_eq!((&created["created"], &created["watch_id"]), (&true.into(), &id));
    }
    assert_eq!(member.post("/v3/kv/put", PUT).await.status, 200);
    let event = &watch.line().await.unwrap()["result"]["events"][0];
    // The event has no `type`, because `PUT` is the enum's zero value and JSON omits zero values.
    assert_eq!(event.get("type"), None);
    assert_eq!((&event["kv"]["key"], &event["kv"]["value"]), (&"Zm9v".into(), &"YmFy".into()));
}

#[tokio::test]
async fn a_stream_ends_with_its_error() {
    let member = member::start().await;
    let create = json!({ "create_request": { "key": "Zm9v" } }).to_string();
    let request = Request::post("/v3/watch").header("grpc-timeout", "100m");
    let mut watch =
        http_json::send(&member.answers(), request.body(Body::new(create)).unwrap()).await;
    let mut last = Json::Null;
    while let Some(line) = watch.line().await {
        last = line;
    }
    let error = json!({ "error": { "code": 4, "message": "context deadline exceeded" } });
    assert_eq!(last, error);
}

#[tokio::test]
async fn a_response_shows_its_metadata() {
    let member = member::start().await;
    let put = member.post("/v3/kv/put", PUT).await;
    assert_eq!(put.headers["content-type"], "application/json");
    assert_eq!(put.headers["grpc-metadata-content-type"], "application/grpc");
}

#[tokio::test]
async fn a_snapshot_arrives_in_lines_and_is_complete() {
    let member = member::start().await;
    let mut snapshot = member.post("/v3/maintenance/snapshot", "").await;
    let (mut file, mut remaining) = (Vec::new(), None);
    while let Some(line) = snapshot.line().await {
        let part = &line["result"];
        file.extend(STANDARD.decode(part["blob"].as_str().unwrap_or_default()).unwrap());
        remaining = Some(part.get("remaining_bytes").cloned());
    }
    assert_eq!(remaining, Some(None), "nothing remains after the last line");
    // bbolt's magic number follows the header of the first page.
    assert_eq!(file[16..20], 0xED0C_DAED_u32.to_le_bytes());
}

#[tokio::test]
async fn a_malformed_stream_is_refused_with_the_reason() {
    let member = member::start().await;
    let body = r#"{"create_request":{"key":5}}"#;
    let refused = member.post("/v3/watch", body).await;
    assert_eq!(refused.status, 400);
    let expected = "proto: (line 1:26): invalid value for bytes field key: 5";
    assert_eq!(refused.json().await["message"], expected);
}

#[tokio::test]
async fn endless_and_deeply_nested_requests_are_refused() {
    let member = member::start().await;
    let endless = stream::repeat_with(|| " ".repeat(1 << 16));
    let begin = stream::iter([r#"{"key":""#.to_owned()]);
    for path in ["/v3/kv/put", "/v3/watch"] {
        let body = http_json::parts(begin.clone().chain(endless.clone()));
        let refused = http_json::post(&member.answers(), path, None, body).await;
        assert_eq!(refused.status, 429, "{path}");
    }
    let nested = |depth: usize| {
        let (begin, end) = (r#"{"success":[{"request_txn":"#.repeat(depth), "}]}".repeat(depth));
        format!("{begin}{{}}{end}")
    };
    for depth in [60, 100_000] {
        let refused = member.post("/v3/kv/txn", nested(depth)).await;
        assert_eq!(refused.status, 400, "{depth}");
        assert_eq!(refused.json().await["message"], "proto: exceeded max recursion depth");
    }
    let unknown = format!("{{\"foo\":{}{}}}", "[".repeat(100_000), "]".repeat(100_000));
    assert_eq!(member.post("/v3/kv/txn", unknown).await.status, 200);
}

#[tokio::test]
async fn cors_headers_are_sent_only_to_allowed_origins() {
    let page = "http://a.example:80";
    let member = member::start_with(|config| config.cors = vec![page.to_owned()]).await;
    let ask = async |method: Method, origin: &str| {
        let request = Request::builder().method(method).uri("/v3/kv/range");
        let request = request.header("origin", origin).body(Body::new(RANGE.to_owned())).unwrap();
        let answer = http_json::send(&member.answers(), request).await;
        (answer.status.as_u16(), answer.headers.get("access-control-allow-origin").cloned())
    };
    for method in [Method::OPTIONS, Method::POST] {
        assert_eq!(ask(method.clone(), page).await, (200, Some(page.parse().unwrap())));
        assert_eq!(ask(method, "http://b.example:80").await, (200, None));
    }
}

#[tokio::test]
async fn disabling_the_gateway_keeps_the_plain_http_endpoints() {
    let member = member::start_with(|config| config.enable_grpc_gateway = false).await;
    let refused = member.post("/v3/kv/put", PUT).await;
    assert_eq!(refused.status, 404);
    assert_eq!(refused.text().await, "404 page not found\n");
    assert_eq!(member.get("/version").await.0, 200);
}

#[tokio::test]
async fn a_host_outside_the_whitelist_is_refused() {
    let member =
        member::start_with(|config| config.host_whitelist = vec!["member".to_owned()]).await;
    let ask = async |host: &str| {
        let request = Request::post("/v3/kv/put").header("host", host);
        http_json::send(&member.answers(), request.body(Body::new(PUT.to_owned())).unwrap()).await
    };
    let refused = ask("page.example").await;
    assert_eq!(refused.status, 421);
    assert!(refused.text().await.contains("--host-whitelist \"page.example\""));
    let put = ask("member:2379").await.json().await;
    assert_eq!(put["header"]["revision"], "2", "the refused request changed nothing");
}
