//! Connects the members in memory, and the clients over TCP.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};

use detcd_node::runtime::tokio::TcpNetwork;
use detcd_node::runtime::{Connection, Listener, Network};
use futures_util::future::{BoxFuture, ready};
use tokio::sync::mpsc;

use super::links::{CLIENTS, Links};
use crate::lock;

const BACKLOG: usize = 128;
const BUFFER_BYTES: usize = 256 << 10;

/// The member and the backlog of each address.
type Listeners = BTreeMap<String, (usize, mpsc::Sender<Connection>)>;

/// The network of one member. It opens no socket, so `MemberAdd` cannot make a member call a real address.
#[derive(Clone, Default)]
pub(super) struct PeerNetwork {
    member: usize,
    pub(super) links: Links,
    listeners: Arc<Mutex<Listeners>>,
}

impl PeerNetwork {
    pub(super) fn of(&self, member: usize) -> Self {
        Self { member, ..self.clone() }
    }

    pub(super) fn to_clients(&self) -> ClientNetwork {
        ClientNetwork { member: self.member, links: self.links.clone() }
    }
}

impl Network for PeerNetwork {
    fn listen<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        let (sender, backlog) = mpsc::channel(BACKLOG);
        lock(&self.listeners).insert(address.to_owned(), (self.member, sender));
        let listener = PeerListener { address: address.to_owned(), backlog: backlog.into() };
        Box::pin(ready(Ok(Box::new(listener) as Box<dyn Listener>)))
    }

    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Connection>> {
        Box::pin(async move {
            let refused = io::ErrorKind::ConnectionRefused;
            let (peer, backlog) = lock(&self.listeners).get(address).cloned().ok_or(refused)?;
            let (near, far) = tokio::io::duplex(BUFFER_BYTES);
            backlog.send(Box::new(far)).await.map_err(|_| refused)?;
            Ok(self.links.gate(self.member, peer, Box::new(near)))
        })
    }
}

struct PeerListener {
    address: String,
    backlog: tokio::sync::Mutex<mpsc::Receiver<Connection>>,
}

impl Listener for PeerListener {
    fn accept(&self) -> BoxFuture<'_, io::Result<(Connection, String)>> {
        Box::pin(async {
            let connection = self.backlog.lock().await.recv().await;
            Ok((connection.ok_or(io::ErrorKind::NotConnected)?, "peer".to_owned()))
        })
    }

    fn local_address(&self) -> String {
        self.address.clone()
    }
}

#[derive(Clone)]
pub(super) struct ClientNetwork {
    member: usize,
    links: Links,
}

impl Network for ClientNetwork {
    fn listen<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async {
            let listener = ClientListener(self.clone(), TcpNetwork.listen(address).await?);
            Ok(Box::new(listener) as Box<dyn Listener>)
        })
    }

    fn connect<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Connection>> {
        Box::pin(ready(Err(io::ErrorKind::Unsupported.into())))
    }
}

struct ClientListener(ClientNetwork, Box<dyn Listener>);

impl Listener for ClientListener {
    fn accept(&self) -> BoxFuture<'_, io::Result<(Connection, String)>> {
        Box::pin(async {
            let (connection, client) = self.1.accept().await?;
            Ok((self.0.links.gate(self.0.member, CLIENTS, connection), client))
        })
    }

    fn local_address(&self) -> String {
        self.1.local_address()
    }
}
