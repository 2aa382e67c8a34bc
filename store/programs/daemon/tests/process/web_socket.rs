//! Tests the JSON gateway over web sockets (J15).

use std::io::Read as _;
use std::net::TcpStream;

use detcd_api::etcdserverpb::{AuthenticateRequest, PutRequest, RangeRequest};
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{Message, Role, WebSocket};

use super::connections::{enable_auth, serving};
use super::daemon::Member;
use super::http;

/// Sends a WebSocket handshake, and returns the response headers and the socket.
/// `sec-websocket-key` is the example from RFC 6455.
fn open(member: &Member, path: &str, headers: &str) -> (String, WebSocket<TcpStream>) {
    let headers = format!(
        "connection: Upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n\
         sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n{headers}"
    );
    let mut stream = http::send(member.client_port, &format!("GET {path}"), &headers, &[]);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        let mut byte = [0];
        stream.read_exact(&mut byte).unwrap();
        head.push(byte[0].into());
    }
    (head, WebSocket::from_raw_socket(stream, Role::Client, None))
}

fn ask(socket: &mut WebSocket<TcpStream>, request: &str) -> String {
    socket.send(Message::text(request)).unwrap();
    socket.read().unwrap().to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_allowed_page_writes_and_watches_with_its_token() {
    let (member, client) = serving(&["--bcrypt-cost=4", "--cors=http://a.example"]).await;
    enable_auth(&client).await;
    let login = AuthenticateRequest { name: "root".to_owned(), password: "secret".to_owned() };
    let token = client.auth().authenticate(login).await.unwrap().into_inner().token;
    let headers =
        format!("origin: http://a.example\r\nsec-websocket-protocol: Bearer, {token}\r\n");

    let (head, mut watch) = open(&member, "/v3/watch", &headers);
    for line in ["HTTP/1.1 101", "accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n", "protocol: Bearer\r\n"]
    {
        assert!(head.contains(line), "{head}");
    }
    assert!(ask(&mut watch, r#"{"create_request":{"key":"aw=="}}"#).contains(r#""created":true"#));
    let put = r#"{"key":"aw==","value":"dg=="}"#;
    assert!(ask(&mut open(&member, "/v3/kv/put", "").1, put).contains("user name is empty"));
    let (_, mut unary) = open(&member, "/v3/kv/put", &headers);
    assert!(ask(&mut unary, put).contains(r#""revision":"2""#));
    assert!(unary.read().unwrap().is_close());
    assert!(watch.read().unwrap().to_string().contains(r#""value":"dg==""#));
    assert!(ask(&mut watch, r#"{"cancel_request":{}}"#).contains(r#""canceled":true"#));

    watch.close(None).unwrap();
    assert!(watch.read().unwrap().is_close());

    let (head, _) = open(&member, "/v3/watch", "origin: http://b.example\r\n");
    assert!(head.starts_with("HTTP/1.1 403"), "{head}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_put_arrives_in_frames_of_any_size_with_pings_between_them() {
    let (member, client) = serving(&[]).await;
    for frame_bytes in (0..8).map(|power| 7usize.pow(power)) {
        let repeats = (20 * frame_bytes).min(400_000);
        let put = format!(r#"{{"key":"aw==","value":"{}"}}"#, "YWJj".repeat(repeats));
        let ((_, mut socket), mut kind) = (open(&member, "/v3/kv/put", ""), Data::Text);
        socket.get_ref().set_nodelay(true).unwrap();
        for chunk in put.as_bytes().chunks(frame_bytes) {
            socket
                .send(Message::Frame(Frame::message(chunk.to_vec(), OpCode::Data(kind), false)))
                .unwrap();
            socket.send(Message::Ping("hello".into())).unwrap();
            assert_eq!(socket.read().unwrap(), Message::Pong("hello".into()));
            kind = Data::Continue;
        }
        socket.send(Message::Frame(Frame::message("", OpCode::Data(kind), true))).unwrap();
        assert!(socket.read().unwrap().to_string().contains("revision"));
        let stored = client.kv().range(RangeRequest::key("k")).await.unwrap().into_inner();
        assert!(stored.kvs[0].value == "abc".repeat(repeats));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_range_is_one_message() {
    let (member, client) = serving(&[]).await;
    for key in ["a", "b", "c"] {
        client.kv().put(PutRequest::new(key, vec![0; 100_000])).await.unwrap();
    }
    let (_, mut socket) = open(&member, "/v3/kv/range", "");
    let answer = ask(&mut socket, r#"{"key":"AA==","range_end":"AA=="}"#);
    let answer: serde_json::Value = serde_json::from_str(&answer).unwrap();
    assert_eq!(answer["kvs"].as_array().unwrap().len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cookie_logs_in_unless_a_foreign_page_sends_it() {
    let (member, client) = serving(&["--bcrypt-cost=4", "--cors=*,http://a.example"]).await;
    enable_auth(&client).await;
    let login = AuthenticateRequest { name: "root".to_owned(), password: "secret".to_owned() };
    let token = client.auth().authenticate(login).await.unwrap().into_inner().token;
    for (origin, due) in [
        ("", "revision"),
        ("origin: http://a.example\r\n", "revision"),
        ("origin: http://b.example\r\n", "user name is empty"),
        ("origin: http://127.0.0.1:1\r\n", "user name is empty"),
    ] {
        let headers = format!("{origin}cookie: a=b; token={token}\r\n");
        let answer = ask(&mut open(&member, "/v3/kv/put", &headers).1, r#"{"key":"aw=="}"#);
        assert!(answer.contains(due), "{origin}{answer}");
    }
}
