//! Tests the JSON gateway over real sockets.

use std::io::{BufRead as _, BufReader};

use super::connections::serving;
use super::daemon::eventually;
use super::http::{answer, get, send};

const PUT: &[u8] = br#"{"key":"Zm9v","value":"YmFy"}"#;

#[tokio::test]
async fn only_the_client_port_serves_the_gateway() {
    let (member, _) = serving(&[]).await;
    let peer = answer(member.peer_port, "POST /v3/kv/put", "", PUT);
    assert!(peer.starts_with("HTTP/1.1 404 Not Found\r\n"), "{peer}");
    let client = answer(member.client_port, "POST /v3/kv/put", "", PUT);
    assert!(client.starts_with("HTTP/1.1 200 OK\r\n"), "{client}");
    assert!(client.contains(r#""revision":"2""#), "the peer port changed nothing: {client}");
}

#[tokio::test]
async fn flags_limit_the_gateway() {
    let flags =
        ["--host-whitelist=member", "--cors=http://a.example:80", "--enable-grpc-gateway=false"];
    let (member, _) = serving(&flags).await;
    let port = member.client_port;
    let disabled = answer(port, "POST /v3/kv/put", "origin: http://a.example:80\r\n", PUT);
    assert!(disabled.starts_with("HTTP/1.1 404 Not Found\r\n"), "{disabled}");
    assert!(
        disabled.contains("access-control-allow-origin: http://a.example:80\r\n"),
        "{disabled}"
    );
    let foreign = answer(port, "GET /version", "host: page.example\r\n", b"");
    assert!(foreign.starts_with("HTTP/1.1 421 Misdirected Request\r\n"), "{foreign}");
}

#[tokio::test]
async fn a_client_that_goes_away_ends_its_watch() {
    let (member, _) = serving(&[]).await;
    let port = member.client_port;
    let ended = || {
        let metrics = get(port, "/metrics");
        let watches = metrics.lines().filter(|line| {
            line.starts_with("grpc_server_handled_total")
                && line.contains("\"Watch\"")
                && line.contains("etcdserverpb")
        });
        watches.filter_map(|line| line.rsplit(' ').next()?.parse::<u32>().ok()).sum::<u32>()
    };
    let create = br#"{"create_request":{"key":"Zm9v"}}"#;
    let mut lines = BufReader::new(send(port, "POST /v3/watch", "", create)).lines();
    let created = |line: &String| line.contains("\"created\":true");
    assert!(lines.by_ref().map(Result::unwrap).any(|line| created(&line)));
    assert_eq!(ended(), 0);
    drop(lines);
    eventually("the end of the watch", async || (ended() == 1).then_some(())).await;
}
