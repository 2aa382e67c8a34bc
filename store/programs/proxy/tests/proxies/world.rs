//! Starts members and proxies, and reads their pages.

use std::sync::Arc;

use detcd_node::config::Config;
use detcd_node::runtime::tokio::DirectoryDisk;
use detcd_proxy::Proxy;
use detcd_proxy::flags::{Command, Exit};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::daemon::{eventually, free_port};
use crate::user::User;

pub(crate) struct Member {
    pub(crate) address: String,
    _node: detcd_embed::Member,
    _folder: TempDir,
}

impl Member {
    pub(crate) async fn start() -> Self {
        Self::with("http", Config::default()).await
    }

    pub(crate) async fn with(scheme: &str, config: Config) -> Self {
        let (address, folder) = (format!("127.0.0.1:{}", free_port()), TempDir::new().unwrap());
        let urls = vec![format!("{scheme}://{address}")];
        let config = Config {
            listen_client_urls: urls.clone(),
            advertise_client_urls: urls,
            listen_peer_urls: vec!["http://127.0.0.1:0".to_owned()],
            ..config
        };
        let disk = Arc::new(DirectoryDisk::open(folder.path()).unwrap());
        Self { address, _node: detcd_embed::start_on(config, disk).await.unwrap(), _folder: folder }
    }

    pub(crate) async fn user(&self) -> User {
        User::at(&self.address).await
    }

    pub(crate) async fn until_watchers(&self, count: i64) {
        until_metric(&self.address, "/metrics", "etcd_debugging_mvcc_watcher_total", count).await;
    }
}

pub(crate) async fn start(kind: &str, endpoints: &str, flags: &str) -> Result<Proxy, String> {
    let line = format!("{kind} start --listen-addr 127.0.0.1:0 --endpoints={endpoints} {flags}");
    match Command::parse(line.split_whitespace().map(Into::into)).unwrap() {
        Ok(command) => Proxy::start(command).await,
        Err(Exit::Help(text) | Exit::Problem(text)) => Err(text),
    }
}

pub(crate) async fn grpc_proxy(endpoints: &str, flags: &str) -> (Proxy, User) {
    let proxy = start("grpc-proxy", endpoints, flags).await.unwrap();
    let user = User::at(&proxy.address).await;
    (proxy, user)
}

/// Starts a member with default settings, and a gRPC proxy in front of it.
pub(crate) async fn proxied(flags: &str) -> (Member, Proxy, User) {
    let member = Member::start().await;
    let (proxy, user) = grpc_proxy(&member.address, flags).await;
    (member, proxy, user)
}

/// GETs `path` and returns the raw HTTP response, including the status line and headers.
pub(crate) async fn page(address: &str, path: &str) -> String {
    let (mut stream, mut text) = (TcpStream::connect(address).await.unwrap(), String::new());
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).await.unwrap();
    stream.read_to_string(&mut text).await.unwrap();
    text
}

pub(crate) async fn until_own_metric(proxy: &Proxy, name: &str, value: i64) {
    until_metric(&proxy.address, "/proxy/metrics", &format!("etcd_grpc_proxy_{name}_total"), value)
        .await;
}

pub(crate) async fn until_metric(address: &str, path: &str, name: &str, value: i64) {
    let line = format!("\n{name} {value}\n");
    eventually(&line, async || page(address, path).await.contains(&line).then_some(())).await;
}
