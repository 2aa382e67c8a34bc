//! `top`, and the page `/debug/prefixes` that it reads.

use std::time::Duration;

use detcd_api::Grouping;
use detcd_node::runtime::Network as _;
use detcd_node::runtime::tokio::{TcpNetwork, TokioRuntime};
use openraft_rt::AsyncRuntime as _;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc;

use crate::fixture::Fixture;
use crate::member;
use crate::relay::Relay;

const TOP: [&str; 5] =
    ["top", "-wjson", "--interval=100ms", "--command-timeout=60s", "--dial-timeout=60s"];

fn row<'a>(frame: &'a Value, prefix: &str) -> &'a Value {
    let mut rows = frame["prefixes"].as_array().unwrap().iter();
    rows.find(|row| row["prefix"] == prefix).unwrap_or(&Value::Null)
}

async fn page(store: &Fixture, query: &str, headers: &str) -> String {
    let mut stream = TcpNetwork.connect(&store.endpoint).await.unwrap();
    let request = format!("GET /debug/prefixes?{query} HTTP/1.0\r\n{headers}\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

#[test]
fn keys_are_grouped_by_their_first_segments() {
    let long = format!("/a/{}/c", "b".repeat(2000));
    for (prefix, key, group) in [
        ("", "/a/b/c/d", Some("/a/b/")),
        ("", "a/b/c/d", Some("a/b/")),
        ("", "/a/b", Some("/a/")),
        ("", "a", Some("")),
        ("", &long, Some("/a/")),
        ("/a", "/a/b/c/d/e", Some("/a/b/c/")),
        ("/a", "/b", None),
    ] {
        let grouping = Grouping { prefix: prefix.into(), depth: 2 };
        assert_eq!(grouping.of(key.as_bytes()), group.map(str::as_bytes), "{key}");
    }
}

#[tokio::test]
async fn frames_follow_the_load() {
    let store = Fixture::start().await;
    store.run_all(&["put /a/1 x", "put /a/2 x", "put /b/1 x"]).await;
    let (sender, mut frames) = mpsc::unbounded_channel::<Value>();
    let mut say = |text: &[u8]| sender.send(serde_json::from_slice(text).unwrap()).unwrap();
    let checking = async {
        let first = frames.recv().await.unwrap();
        assert_eq!([&row(&first, "/a/")["keys"], &row(&first, "/a/")["bytes"]], [2, 10]);
        store.run_all(&["del /a/1", "put /a/2 xyz"]).await;
        let is_busy = |row: &Value| {
            ["reads_per_second", "writes_per_second"].iter().all(|it| row[it].as_f64() > Some(0.0))
        };
        let idle = json!({
            "prefix": "/a/", "keys": 1, "bytes": 7, "watchers": 1,
            "reads_per_second": 0.0, "writes_per_second": 0.0,
        });
        let mut seen = [false; 3];
        while seen != [true; 3] {
            store.run_all(&["get /b/1", "put /b/1 y"]).await;
            while let Ok(frame) = frames.try_recv() {
                seen[0] |= *row(&frame, "/a/") == idle;
                seen[1] |=
                    is_busy(&frame["prefixes"][0]) && frame["prefixes"][0]["prefix"] == "/b/";
                seen[2] |= is_busy(&frame["members"][0]) && frame["members"][0]["watchers"] == 2;
            }
        }
    };
    tokio::select! {
        ended = member::ctl(&store.endpoint, &TOP, &mut say) => panic!("{ended:?}"),
        ended = store.run("watch /a/ --prefix") => panic!("{ended}"),
        () = TokioRuntime::sleep(Duration::from_secs(60)) => panic!("no frame shows the load"),
        () = checking => {}
    }
}

#[tokio::test]
async fn an_outage_leaves_no_stale_numbers() {
    let store = Fixture::start().await;
    store.run("put /a/1 x").await;
    let relay = Relay::to(&store.endpoint).await;
    let (sender, mut frames) = mpsc::unbounded_channel::<Value>();
    let mut say = |text: &[u8]| sender.send(serde_json::from_slice(text).unwrap()).unwrap();
    let checking = async {
        assert_eq!(row(&frames.recv().await.unwrap(), "/a/")["keys"], 1);
        for (role, keys) in [("down", Value::Null), ("leader", json!(1))] {
            relay.cut(role == "down").await;
            let is_expected = |frame: Value| {
                frame["members"][0]["role"] == role && row(&frame, "/a/")["keys"] == keys
            };
            while !is_expected(frames.recv().await.unwrap()) {}
        }
    };
    tokio::select! {
        ended = member::ctl(&relay.address, &TOP, &mut say) => panic!("{ended:?}"),
        () = TokioRuntime::sleep(Duration::from_secs(60)) => panic!("a frame is missing"),
        () = checking => {}
    }
}

#[tokio::test]
async fn only_root_sees_reads_and_watchers() {
    let store = Fixture::start().await;
    store.run("put /app/k v").await;
    store.enable_auth().await;
    for (user, reads) in [("root", json!(0.0)), ("app", Value::Null)] {
        let text =
            store.run(&format!("top /app/ -n1 --interval=100ms -wjson --user {user}:p")).await;
        let frame = serde_json::from_str(&text).unwrap();
        let row = row(&frame, "/app/");
        assert_eq!([&row["keys"], &row["reads_per_second"]], [&json!(1), &reads], "{text}");
    }
    let text = store.run("top -n1 --interval=100ms --user app:p").await;
    for part in
        [" leader ", "cannot count keys: etcdserver: permission denied", "needs the root role"]
    {
        assert!(text.contains(part), "{text}");
    }
    for (headers, status) in
        [("", 403), ("detcd-certificate-user: root\r\n", 403), ("token: x\r\n", 401)]
    {
        let response = page(&store, "millis=1", headers).await;
        assert!(response.starts_with(&format!("HTTP/1.0 {status}")), "{response}");
    }
}

#[tokio::test]
async fn limits_are_enforced() {
    let store = Fixture::start().await;
    for query in ["depth=0", "depth=33", "millis=2001", "prefix=*", "other=1"] {
        assert!(page(&store, query, "").await.starts_with("HTTP/1.0 400"), "{query}");
    }
    // The base64 prefix may decode to at most 1024 bytes. The cases are 1024 bytes padded, 1024 unpadded, and 1025.
    for (end, status) in [("==", 200), ("", 200), ("A", 400)] {
        let query = format!("millis=1&prefix={}{end}", "A".repeat(1366));
        assert!(page(&store, &query, "").await.starts_with(&format!("HTTP/1.0 {status}")), "{end}");
    }
    store.fails(&format!("top {}", "k".repeat(1025)), 128, "at most 1024 bytes").await;
    // The server limits concurrent sampling requests. Send more than that limit one after another, to check that each
    // request releases its slot.
    for _ in 0..9 {
        assert!(page(&store, "millis=1", "").await.starts_with("HTTP/1.0 200"));
    }
    for flag in ["--depth", "--interval", "--sort-by"] {
        store.fails(&format!("top {flag} 0"), 128, flag).await;
    }
}
