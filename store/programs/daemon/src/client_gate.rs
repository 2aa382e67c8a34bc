//! Keeps clients waiting in the listen backlog while a restarted member catches up.
//!
//! gRPC clients use only endpoints that have completed the HTTP/2 handshake. So they send their calls to the other
//! members meanwhile, instead of waiting here.

use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use detcd_node::config::{Config, Url};
use detcd_node::runtime::tokio::TcpNetwork;
use detcd_node::runtime::{Connection, Listener, Network, UNIX_PREFIX};
use detcd_node::stop::Stop;
use futures_util::future::BoxFuture;

/// The real network, except that the client URLs accept no connection until the gate is open. Clones share the gate.
#[derive(Clone)]
pub(crate) struct ClientGate {
    addresses: Vec<String>,
    shares_ports: bool,
    opened: Stop,
    inherited: Arc<Mutex<Vec<TcpListener>>>,
}

impl ClientGate {
    pub(crate) fn closed(config: &Config, shares_ports: bool) -> Self {
        let urls = config.listen_client_urls.iter().filter_map(|url| Url::parse(url).ok());
        // With port 0, a peer URL can look like a client URL, and peers must never wait.
        let peers = config.listen_peer_urls.iter().filter_map(|url| Url::parse(url).ok());
        let peers: Vec<String> = peers.map(|url| url.address()).collect();
        let addresses = urls.map(|url| url.address()).filter(|it| !peers.contains(it)).collect();
        Self { addresses, shares_ports, opened: Stop::default(), inherited: Arc::default() }
    }

    /// Makes the member use these sockets of its predecessor, with the clients that wait in their backlogs.
    pub(crate) fn inherit(&self, listeners: Vec<TcpListener>) {
        *self.inherited() = listeners;
    }

    fn inherited(&self) -> MutexGuard<'_, Vec<TcpListener>> {
        self.inherited.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn take_inherited(&self, address: &str) -> Option<TcpListener> {
        if self.inherited().is_empty() || address.starts_with(UNIX_PREFIX) {
            return None;
        }
        // Go binds `0.0.0.0` as `[::]`.
        let place = |it: SocketAddr| (Some(it.ip()).filter(|ip| !ip.is_unspecified()), it.port());
        let wanted: Vec<_> = tokio::net::lookup_host(address).await.ok()?.map(place).collect();
        let fits =
            |it: &mut TcpListener| it.local_addr().is_ok_and(|it| wanted.contains(&place(it)));
        self.inherited().extract_if(.., fits).next()
    }

    pub(crate) fn open(&self) {
        self.inherited().clear();
        self.opened.stop();
    }
}

impl Network for ClientGate {
    fn listen<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let listener = match self.take_inherited(address).await {
                Some(listener) => TcpNetwork::adopt(listener)?,
                None if self.shares_ports && !address.starts_with(UNIX_PREFIX) => {
                    TcpNetwork::listen_shared(address).await?
                }
                None => TcpNetwork.listen(address).await?,
            };
            if !self.addresses.iter().any(|gated| gated == address) {
                return Ok(listener);
            }
            Ok(Box::new(GatedListener { listener, opened: self.opened.clone() }))
        })
    }

    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Connection>> {
        TcpNetwork.connect(address)
    }

    fn names_of(&self, address: IpAddr) -> BoxFuture<'_, io::Result<Vec<String>>> {
        TcpNetwork.names_of(address)
    }

    fn addresses_of<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Vec<IpAddr>>> {
        TcpNetwork.addresses_of(name)
    }

    fn connections_max(&self) -> usize {
        TcpNetwork.connections_max()
    }
}

struct GatedListener {
    listener: Box<dyn Listener>,
    opened: Stop,
}

impl Listener for GatedListener {
    fn accept(&self) -> BoxFuture<'_, io::Result<(Connection, String)>> {
        Box::pin(async {
            self.opened.stopped().await;
            self.listener.accept().await
        })
    }

    fn local_address(&self) -> String {
        self.listener.local_address()
    }
}
