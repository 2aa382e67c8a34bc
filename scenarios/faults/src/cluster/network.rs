//! Connects the members in memory.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};

use detcd_node::runtime::{Connection, Listener, Network};
use futures_util::future::{BoxFuture, ready};
use tokio::sync::mpsc;

use super::links::Links;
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
}

impl Network for PeerNetwork {
    fn listen<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        let (sender, backlog) = Backlog::new(address);
        lock(&self.listeners).insert(address.to_owned(), (self.member, sender));
        Box::pin(ready(Ok(Box::new(backlog) as Box<dyn Listener>)))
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

/// Connections that a server has yet to accept. As a network, it is its own listener for every address.
#[derive(Clone)]
pub(super) struct Backlog {
    address: String,
    connections: Arc<tokio::sync::Mutex<mpsc::Receiver<Connection>>>,
}

impl Backlog {
    pub(super) fn new(address: &str) -> (mpsc::Sender<Connection>, Self) {
        let (sender, connections) = mpsc::channel(BACKLOG);
        (sender, Self { address: address.to_owned(), connections: Arc::new(connections.into()) })
    }
}

impl Listener for Backlog {
    fn accept(&self) -> BoxFuture<'_, io::Result<(Connection, String)>> {
        Box::pin(async {
            let connection = self.connections.lock().await.recv().await;
            Ok((connection.ok_or(io::ErrorKind::NotConnected)?, "peer".to_owned()))
        })
    }

    fn local_address(&self) -> String {
        self.address.clone()
    }
}

impl Network for Backlog {
    fn listen<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(ready(Ok(Box::new(self.clone()) as Box<dyn Listener>)))
    }

    fn connect<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Connection>> {
        Box::pin(ready(Err(io::ErrorKind::Unsupported.into())))
    }
}
