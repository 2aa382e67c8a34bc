//! Tests which connections a member accepts or refuses.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::{
    AuthEnableRequest, AuthUserAddRequest, AuthUserGrantRoleRequest, DefragmentRequest, PutRequest,
    RangeRequest,
};
use detcd_node::grpc::{self, Channel, KeepAlive};
use detcd_node::runtime::tokio::{TcpNetwork, TokioRuntime};

use super::BINARY;
use super::daemon::{Member, PATIENCE, eventually, free_port};

pub(super) const KEEP_ALIVE: KeepAlive =
    KeepAlive { interval: Duration::from_secs(60), timeout: PATIENCE, while_idle: false };

/// A cluster of one member with further flags.
pub(super) fn member(flags: &[&str]) -> Member {
    let member = Member::alone(BINARY.as_ref());
    let cluster = format!("--initial-cluster=alone={}", member.peer_url());
    member.with(&[cluster]).with(flags)
}

pub(super) fn started(flags: &[&str]) -> Member {
    let member = member(flags);
    member.start();
    member
}

/// Like [`started`], and waits until the member serves.
pub(super) async fn serving(flags: &[&str]) -> (Member, Client<Channel>) {
    let member = started(flags);
    let client = connected(&member).await;
    (member, client)
}

/// Starts a member that must exit with `code`, and returns its message.
pub(super) async fn refused(member: &Member, code: i32) -> String {
    let before = member.log().len();
    member.start();
    let status = member.ended().await;
    let said = member.log()[before..].to_owned();
    assert_eq!(status.code(), Some(code), "{said}");
    assert!(!said.contains("panicked"), "{said}");
    said
}

/// Starts a member that must exit with 1, and with `reason` in its message.
pub(super) async fn refused_with(member: &Member, reason: &str) {
    let said = refused(member, 1).await;
    assert!(said.contains(reason), "{reason:?} is not in: {said}");
}

/// Waits until `address` accepts a connection.
pub(super) async fn channel(address: &str) -> Channel {
    let connect =
        async || grpc::connect::<TokioRuntime>(&TcpNetwork, address, KEEP_ALIVE).await.ok();
    eventually(address, connect).await
}

/// Waits until the member's log contains `text` at least `times` times.
pub(super) async fn logged(member: &Member, text: &str, times: usize) {
    eventually(text, async || (member.log().matches(text).count() >= times).then_some(())).await;
}

/// Writes a key. On failure, returns the server's error message.
pub(super) async fn put(client: &Client<Channel>, key: &str, value: &str) -> Result<(), String> {
    let request = PutRequest::new(key.to_owned(), value.to_owned());
    client.kv().put(request).await.map(drop).map_err(|status| status.message().to_owned())
}

/// Enables authentication for the user `root` with the password `secret`.
pub(super) async fn enable_auth(client: &Client<Channel>) {
    let root = || "root".to_owned();
    let mut auth = client.auth();
    auth.user_add(AuthUserAddRequest::new("root", "secret")).await.unwrap();
    auth.user_grant_role(AuthUserGrantRoleRequest { user: root(), role: root() }).await.unwrap();
    auth.auth_enable(AuthEnableRequest {}).await.unwrap();
}

/// Waits until the member serves, and returns the connection.
pub(super) async fn connected(member: &Member) -> Client<Channel> {
    eventually(&format!("{} serves", member.name), async || {
        let client = detcd_embed::connect(&member.address()).await.ok()?;
        client.kv().range(RangeRequest::key("k")).await.ok().map(|_| client)
    })
    .await
}

/// Starts the member, and waits until it serves.
pub(super) async fn launch(member: &Member) -> Client<Channel> {
    member.start();
    connected(member).await
}

/// Connects and sends a request. `None` if the member refuses the connection.
fn requester(address: &str) -> Option<(TcpStream, [u8; 12])> {
    let mut connection = TcpStream::connect(address).unwrap();
    connection.set_read_timeout(Some(PATIENCE)).unwrap();
    connection.write_all(b"GET /version HTTP/1.1\r\nhost: member\r\n\r\n").ok()?;
    let mut answer = [0; 12];
    connection.read_exact(&mut answer).ok()?;
    Some((connection, answer))
}

/// Like [`requester`], for a port that answers the request with success.
fn user(address: &str) -> Option<TcpStream> {
    let (connection, answer) = requester(address)?;
    assert_eq!(answer, *b"HTTP/1.1 200");
    Some(connection)
}

#[tokio::test]
async fn clients_cannot_use_up_the_file_descriptors() {
    let mut member = member(&[]);
    member.ulimit = Some("-n 300");
    let client = launch(&member).await;
    let users: Vec<TcpStream> = (0..400).filter_map(|_| user(&member.address())).collect();
    assert!((100..200).contains(&users.len()), "{} of 400 were let in", users.len());
    client.kv().put(PutRequest::new("k", "")).await.unwrap();
    // Defragmentation opens files, so it needs free file descriptors.
    client.maintenance().defragment(DefragmentRequest {}).await.unwrap();
    drop(users);
    eventually("a connection is accepted again", async || user(&member.address())).await;
}

#[tokio::test]
async fn all_ports_together_cannot_use_up_the_file_descriptors() {
    let mut member = member(&[]);
    let metrics = format!("127.0.0.1:{}", free_port());
    member.flags.push(format!("--listen-metrics-urls=http://{metrics}"));
    member.ulimit = Some("-n 300");
    let client = launch(&member).await;
    let peers = member.peer_url().replace("http://", "");
    let fill = |address: &String| (0..150).filter_map(|_| requester(address)).collect::<Vec<_>>();
    let open = [member.address(), peers, metrics].each_ref().map(fill);
    let [clients, peers, monitors] = open.each_ref().map(Vec::len);
    assert!(clients > 100 && peers > 10 && monitors > 10, "{clients}, {peers}, {monitors}");
    assert!(clients + peers + monitors <= 150, "{clients}, {peers}, {monitors}");
    client.maintenance().defragment(DefragmentRequest {}).await.unwrap();
}

#[tokio::test]
async fn a_low_soft_descriptor_limit_does_not_limit_connections() {
    let mut member = member(&[]);
    member.ulimit = Some("-Sn 64");
    launch(&member).await;
    let users: Vec<TcpStream> = (0..200).filter_map(|_| user(&member.address())).collect();
    assert_eq!(users.len(), 200);
}
