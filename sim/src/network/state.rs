//! The state of the whole network: hosts, links, listeners and connections.
//!
//! Each method changes the state at the time [`State::now`] and returns at once.

use std::collections::{BTreeMap, VecDeque};
use std::task::Waker;
use std::time::Duration;

use crate::network::NetworkOptions;
use crate::network::connection::{Connection, Side};
use crate::network::host::HostId;
use crate::network::link::{Link, LinkOptions};
use crate::random::{Key, Streams};
use crate::trace::Trace;

/// The latency of connections within one host.
const LOOPBACK: Duration = Duration::from_micros(20);
const EPHEMERAL_PORT_MIN: u16 = 32_768;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    pub connections: u64,
    pub segments: u64,
    pub bytes: u64,
    pub resets: u64,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) now: u64,
    pub(super) options: NetworkOptions,
    pub(super) listeners: BTreeMap<(HostId, u16), Backlog>,
    pub(super) streams: Streams,
    pub(super) trace: Trace,
    pub(super) traces_content: bool,
    pub(super) hosts: Vec<Host>,
    pub(super) links: BTreeMap<(HostId, HostId), Link>,
    pub(super) connections: BTreeMap<u64, Connection>,
    /// Number of connection attempts by pair of client and server.
    dialed: BTreeMap<(HostId, HostId), u64>,
    /// Number of opened connections by pair of client and server.
    opened: BTreeMap<(HostId, HostId), u64>,
    bound_count: u64,
    pub(super) counters: Counters,
}

#[derive(Debug)]
pub(super) struct Host {
    pub(super) name: String,
    ip: String,
    /// The options of the host's own link. The link between two hosts gets the worse value of each option.
    link: LinkOptions,
    pub(super) is_up: bool,
    next_port: u16,
}

/// The connections that a listener has not accepted yet.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// Distinguishes this listener from earlier listeners on the same port.
    pub(super) id: u64,
    pub(super) waiting: VecDeque<(u64, String)>,
    pub(super) waker: Option<Waker>,
}

impl State {
    pub(super) fn new(streams: Streams, trace: Trace, options: NetworkOptions) -> Self {
        Self {
            now: 0,
            options,
            listeners: BTreeMap::new(),
            streams,
            trace,
            traces_content: true,
            hosts: Vec::new(),
            links: BTreeMap::new(),
            connections: BTreeMap::new(),
            dialed: BTreeMap::new(),
            opened: BTreeMap::new(),
            bound_count: 0,
            counters: Counters::default(),
        }
    }

    pub(super) fn add_host(&mut self, name: &str, ip: &str, link: Option<LinkOptions>) -> HostId {
        let taken = self.find_host(name).or(self.find_host(ip));
        assert!(taken.is_none(), "there is a host {name} or {ip} already");
        let host = HostId::new(self.hosts.len());
        let (name, ip) = (name.to_owned(), ip.to_owned());
        let link = link.unwrap_or_else(|| self.options.link.clone());
        self.hosts.push(Host { name, ip, link, is_up: true, next_port: EPHEMERAL_PORT_MIN });
        host
    }

    pub(super) fn find_host(&self, name: &str) -> Option<HostId> {
        self.hosts.iter().position(|host| host.name == name || host.ip == name).map(HostId::new)
    }

    pub(super) fn ip(&self, host: HostId) -> &str {
        &self.hosts[host.index()].ip
    }

    pub(super) fn is_up(&self, host: HostId) -> bool {
        self.hosts[host.index()].is_up
    }

    pub(super) fn counters(&self) -> Counters {
        self.counters
    }

    pub(super) fn ephemeral_port(&mut self, host: HostId) -> u16 {
        loop {
            let port = &mut self.hosts[host.index()].next_port;
            let found = *port;
            *port = port.checked_add(1).unwrap_or(EPHEMERAL_PORT_MIN);
            if !self.listeners.contains_key(&(host, found)) {
                return found;
            }
        }
    }

    /// Binds a port, which must be free, and returns the id of the new listener.
    pub(super) fn bind(&mut self, host: HostId, port: u16) -> u64 {
        self.bound_count += 1;
        let backlog = Backlog { id: self.bound_count, ..Backlog::default() };
        let before = self.listeners.insert((host, port), backlog);
        assert!(before.is_none(), "port {port} of {host} was bound");
        self.bound_count
    }

    /// The options of the link while no fault is injected.
    pub(super) fn healthy_link(&self, from: HostId, to: HostId) -> LinkOptions {
        if from == to {
            return LinkOptions { latency: LOOPBACK..LOOPBACK, ..LinkOptions::default() };
        }
        LinkOptions::worst_of(&self.hosts[from.index()].link, &self.hosts[to.index()].link)
    }

    pub(super) fn link(&mut self, from: HostId, to: HostId) -> &mut Link {
        if !self.links.contains_key(&(from, to)) {
            let link = Link::new(self.healthy_link(from, to));
            self.links.insert((from, to), link);
        }
        self.links.get_mut(&(from, to)).expect("it was just inserted")
    }

    /// Whether data sent now will arrive: the receiving host is up, and the link is not cut.
    pub(super) fn is_passable(&mut self, from: HostId, to: HostId) -> bool {
        self.is_up(to) && !self.link(from, to).is_cut
    }

    /// Whether data that `side` sends now will arrive: the receiver is up, the link is not cut, and the connection does
    /// not silently drop data.
    pub(super) fn is_heard(&mut self, id: u64, side: Side) -> bool {
        let Some(connection) = self.connections.get_mut(&id) else { return false };
        let (from, to) = connection.route(side);
        !connection.pipe_from(side).is_silent && self.is_passable(from, to)
    }

    /// The arrival time of data sent now.
    pub(super) fn arrival(&mut self, from: HostId, to: HostId, key: Key, bytes: usize) -> u64 {
        let (streams, now) = (self.streams, self.now);
        self.link(from, to).arrival(&streams, key, bytes, now)
    }

    /// Counts a connection attempt and returns a key that identifies it within the run.
    pub(super) fn dial(&mut self, client: HostId, server: HostId) -> Key {
        let dialed = self.dialed.entry((client, server)).or_insert(0);
        *dialed += 1;
        Key::of("dial").number(client.number()).number(server.number()).number(*dialed)
    }

    pub(super) fn dials(&self) -> u64 {
        self.dialed.values().sum()
    }

    /// Opens a connection after its first packet has reached the server.
    pub(super) fn open(&mut self, client: HostId, server: HostId) -> u64 {
        let opened = self.opened.entry((client, server)).or_insert(0);
        *opened += 1;
        let number = *opened;
        let key = Key::of("connection").number(client.number()).number(server.number());
        self.counters.connections += 1;
        let id = self.counters.connections;
        self.connections.insert(id, Connection::new(key.number(number), client, server));
        self.event("connect", client, server, ("number", number));
        id
    }

    pub(super) fn connection(&mut self, id: u64) -> Option<&mut Connection> {
        self.connections.get_mut(&id)
    }

    /// Drops a connection that neither end can use any more.
    pub(super) fn forget_if_over(&mut self, id: u64) {
        if self.connections.get(&id).is_some_and(Connection::is_over) {
            self.connections.remove(&id);
        }
    }

    pub(super) fn event(
        &self,
        kind: &'static str,
        from: HostId,
        to: HostId,
        more: (&'static str, u64),
    ) {
        let (from, to) = (&self.hosts[from.index()].name, &self.hosts[to.index()].name);
        let more = (more.0, more.1.into());
        self.trace.event(kind, &[("from", from.as_str().into()), ("to", to.as_str().into()), more]);
    }
}
