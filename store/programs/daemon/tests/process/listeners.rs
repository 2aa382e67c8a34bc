//! Tests Unix sockets and separate URLs for HTTP.

use std::fs;

use detcd_api::Client;

use super::connections::{channel, connected, put, refused, started};
use super::daemon::{Scratch, eventually, free_port};
use super::http;

#[tokio::test]
async fn a_unix_socket_is_replaced_after_a_kill_but_never_while_in_use() {
    let scratch = Scratch::new();
    let path = scratch.path().join("localhost:2379");
    let url = format!("unix://{}", path.display());
    let flag = format!("--listen-client-urls={url}");
    let serves = async || {
        let client = Client::new(channel(&url).await, "http://member".parse().unwrap());
        eventually("a write", async || put(&client, "k", "v").await.ok()).await;
    };
    let member = started(&[&flag]);
    serves().await;
    member.kill();
    assert!(path.exists());
    member.start();
    serves().await;
    assert_eq!(started(&[&flag]).ended().await.code(), Some(1));
    serves().await;
    member.stop().await;
    assert!(!path.exists());

    fs::write(&path, "no socket").unwrap();
    refused(&member, 1).await;
    assert_eq!(fs::read_to_string(&path).unwrap(), "no socket");
}

#[tokio::test]
async fn http_moves_to_its_own_urls() {
    let port = free_port();
    let member = started(&[&format!("--listen-client-http-urls=http://127.0.0.1:{port}")]);
    connected(&member).await;
    for (port, status) in [(port, "HTTP/1.1 200"), (member.client_port, "HTTP/1.1 404")] {
        let range = http::answer(port, "POST /v3/kv/range", "", br#"{"key":"aw=="}"#);
        for response in [range, http::get(port, "/health")] {
            assert!(response.starts_with(status), "{response}");
        }
    }
    let client = detcd_embed::connect(&format!("127.0.0.1:{port}")).await.unwrap();
    assert_eq!(put(&client, "k", "v").await.unwrap_err(), "this URL serves only HTTP, not gRPC");
}
