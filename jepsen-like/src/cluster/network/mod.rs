//! The links between members: a proxy in front of each member's peer port.
//!
//! A member must advertise the same proxy port to all its peers, because etcd derives member ids from URLs. So the port
//! does not show which peer is connecting, and the proxy looks this up in `/proc` (module `source`). Each direction
//! between two members can then have its own faults, whatever protocol the server uses.

mod connection;
mod source;

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The faults of the link from one member to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Link {
    /// Whether the link is partitioned. Data in transit arrives when the link works again, because
    /// TCP retransmits it.
    pub(crate) is_cut: bool,
    /// Minimum delay of each message.
    pub(crate) delay: Duration,
    /// Maximum additional delay.
    pub(crate) jitter: Duration,
    /// Percentage of packets that are lost. They arrive late, because TCP retransmits them.
    pub(crate) loss_percent: u8,
}

type Direction = (usize, usize);

#[derive(Debug)]
pub(crate) struct Network {
    ports: Vec<u16>,
    links: Arc<BTreeMap<Direction, watch::Sender<Link>>>,
    processes: Processes,
    /// Dropping these tasks ends the proxies.
    _proxies: JoinSet<()>,
}

/// The process ids of each member, which has two during a live move.
type Processes = Arc<Mutex<BTreeMap<usize, Vec<u32>>>>;

impl Network {
    pub(super) async fn open(peer_ports: Vec<u16>) -> io::Result<Self> {
        let count = peer_ports.len();
        let pairs = (1..=count).flat_map(|from| (1..=count).map(move |to| (from, to)));
        let pairs = pairs.filter(|(from, to)| from != to);
        let links: BTreeMap<Direction, watch::Sender<Link>> =
            pairs.map(|direction| (direction, watch::Sender::new(Link::default()))).collect();
        let (links, processes) = (Arc::new(links), Processes::default());
        let (mut ports, mut proxies) = (Vec::new(), JoinSet::new());
        for (member, target) in (1..).zip(peer_ports) {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
            ports.push(listener.local_addr()?.port());
            let (links, processes) = (Arc::clone(&links), Arc::clone(&processes));
            proxies.spawn(connection::serve(listener, member, target, links, processes));
        }
        Ok(Self { ports, links, processes, _proxies: proxies })
    }

    /// The URL of the member's proxy, which the member advertises to its peers.
    pub(super) fn peer_url(&self, member: usize) -> String {
        format!("http://127.0.0.1:{}", self.ports[member - 1])
    }

    pub(super) fn set_processes(&self, member: usize, ids: Vec<u32>) {
        self.processes.lock().unwrap_or_else(PoisonError::into_inner).insert(member, ids);
    }

    /// Changes the link in one direction.
    pub(crate) fn set(&self, from: usize, to: usize, link: Link) {
        if let Some(sender) = self.links.get(&(from, to)) {
            sender.send_replace(link);
        }
    }
}
