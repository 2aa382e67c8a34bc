//! Simulated byte streams between hosts.
//!
//! [`SimNetwork`] is the network of a run; members use the [`HostNetwork`] of their host. Each direction of a stream
//! is a queue of segments with arrival times. The reader sleeps until the next arrival, so no task has to move data.
//!
//! Fault model, in addition to the contract of [`detcd_node::runtime::Network`]. A *link* is one direction between two
//! hosts.
//! - A link has a latency, a bandwidth, and a loss rate. A lost segment arrives after a retransmission.
//! - A link may be cut. Data sent meanwhile arrives in order after the link is healed; data in transit still arrives.
//!   Connection attempts time out.
//! - A link may be clogged for a while, which delays all its data.
//! - A connection may be reset. A host may vanish, which its peers notice only when they send data after the host is
//!   back.
//! - A device between two hosts may drop the state of a connection in one or both directions. Further data is lost
//!   without notice until an end gives up. Other connections are not affected.
//! - A sender must wait when its data is not read or when acknowledgements cannot return.
//!
//! Data on different connections may arrive in any order. The latency of a segment depends only on the seed, the two
//! hosts, the number of their connection, and the number of the segment.
//!
//! The network treats all data as opaque bytes.

mod connection;
mod endpoint;
mod fault;
mod host;
mod link;
mod state;
mod transfer;

use std::sync::{Arc, Mutex, PoisonError};
use std::task::Waker;
use std::time::Duration;

use crate::context;
use crate::random::Streams;
use crate::runtime::wake_at;
use crate::trace::Trace;

use self::connection::Connection;
use self::state::State;

pub use self::host::{HostId, HostNetwork};
pub use self::link::LinkOptions;
pub use self::state::Counters;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkOptions {
    /// The default link of a host.
    pub link: LinkOptions,
    /// Maximum number of unacknowledged bytes in each direction of a connection.
    pub window_bytes: usize,
    /// Length of a listener's queue; further connection attempts get no response.
    pub backlog: usize,
    /// Time limit of a connection attempt.
    pub connect_timeout: Duration,
}

impl Default for NetworkOptions {
    fn default() -> Self {
        Self {
            link: LinkOptions::default(),
            window_bytes: 256 << 10,
            backlog: 128,
            connect_timeout: Duration::from_secs(20),
        }
    }
}

/// What happens to a host's connections when its process ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Farewell {
    /// The operating system closes the connections.
    Closed,
    /// The peers are not notified.
    Silent,
}

/// The network of a run; clones share it.
#[derive(Debug, Clone)]
pub struct SimNetwork {
    state: Arc<Mutex<State>>,
}

impl SimNetwork {
    pub fn new(streams: Streams, trace: Trace, options: NetworkOptions) -> Self {
        Self { state: Arc::new(Mutex::new(State::new(streams, trace, options))) }
    }

    /// Adds a host, reachable by name and address. Without `link`, it uses the network's default link.
    pub fn add_host(&self, name: &str, ip: &str, link: Option<LinkOptions>) -> HostNetwork {
        let host = self.update(|state, _| state.add_host(name, ip, link));
        HostNetwork::new(self.clone(), host)
    }

    /// Puts the length of sent data into the trace instead of its content.
    pub(crate) fn trace_only_lengths(&self) {
        self.update(|state, _| state.traces_content = false);
    }

    /// Cuts the link. Data sent from now on arrives after the link is healed.
    pub fn cut(&self, from: HostId, to: HostId) {
        self.update(|state, _| state.cut(from, to));
    }

    /// Heals a link; held data is retransmitted.
    pub fn heal(&self, from: HostId, to: HostId) {
        self.update(|state, wakers| state.heal(from, to, wakers));
    }

    pub fn heal_all(&self) {
        self.update(State::heal_all);
    }

    /// Whether data sent now will arrive: the link is not cut, and the receiving host is up. A clogged link counts as
    /// working, because it only delays data.
    pub fn passes(&self, from: HostId, to: HostId) -> bool {
        self.update(|state, _| state.is_passable(from, to))
    }

    /// Cuts every link between hosts of different groups in both directions and heals links within groups. Other hosts
    /// are not affected.
    pub fn partition(&self, groups: &[&[HostId]]) {
        self.update(|state, wakers| {
            for (from_group, from) in members(groups) {
                for (to_group, to) in members(groups).filter(|(_, to)| *to != from) {
                    if from_group == to_group {
                        state.heal(from, to, wakers);
                    } else {
                        state.cut(from, to);
                    }
                }
            }
        });
    }

    /// Delays all data on the link for a while.
    pub fn clog(&self, from: HostId, to: HostId, duration: Duration) {
        self.update(|state, _| state.clog(from, to, duration));
    }

    /// Changes a link. Data in transit keeps its arrival time, unless the bandwidth grows: then data that was waiting
    /// for bandwidth arrives earlier.
    pub fn set_link(&self, from: HostId, to: HostId, options: LinkOptions) {
        self.update(|state, wakers| state.set_link(from, to, options, wakers));
    }

    /// The properties of the link without faults.
    pub fn healthy_link(&self, from: HostId, to: HostId) -> LinkOptions {
        self.update(|state, _| state.healthy_link(from, to))
    }

    /// Makes existing connections lose all further data in this direction, without notice. New connections work.
    /// Returns the number of affected connections that both ends still consider open.
    pub fn silence(&self, from: HostId, to: HostId) -> usize {
        self.update(|state, _| state.silence(from, to))
    }

    /// The number of connections that lose all data in one direction while both ends still consider them open.
    pub fn half_open_count(&self, one: HostId, other: HostId) -> usize {
        self.update(|state, _| state.half_open_count(one, other))
    }

    /// Resets the connections that [`Self::half_open_count`] counts, as operating systems do after many failed
    /// retransmissions. Both ends notice at once.
    pub fn reset_half_open(&self, one: HostId, other: HostId) {
        self.update(|state, wakers| {
            state.reset_between(one, other, Connection::is_half_open, wakers);
        });
    }

    /// Like [`Self::reset_half_open`], but also resets silenced connections that one end has closed. The other end
    /// may never learn of the close.
    pub fn reset_silent(&self, one: HostId, other: HostId) {
        self.update(|state, wakers| state.reset_between(one, other, Connection::is_silent, wakers));
    }

    /// Resets every connection between two hosts. Both ends notice at once.
    pub fn reset_connections(&self, one: HostId, other: HostId) {
        self.update(|state, wakers| state.reset_between(one, other, |_| true, wakers));
    }

    /// Ends the listeners and connections of a host whose process ended.
    pub fn process_ended(&self, host: HostId, farewell: Farewell) {
        self.update(|state, wakers| state.process_ended(host, farewell, wakers));
    }

    pub fn host_up(&self, host: HostId) {
        self.update(|state, wakers| state.host_up(host, wakers));
    }

    /// The number of connection attempts, including those that failed.
    pub fn dials(&self) -> u64 {
        self.update(|state, _| state.dials())
    }

    pub fn counters(&self) -> Counters {
        self.update(|state, _| state.counters())
    }

    /// Changes the state, and wakes tasks after the state is consistent and unlocked.
    fn update<T>(&self, change: impl FnOnce(&mut State, &mut Wakers) -> T) -> T {
        let mut wakers = Wakers::default();
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.now = context::true_nanos();
        let value = change(&mut state, &mut wakers);
        drop(state);
        wakers.wake_all();
        value
    }
}

fn members<'a>(groups: &'a [&'a [HostId]]) -> impl Iterator<Item = (usize, HostId)> + 'a {
    groups
        .iter()
        .enumerate()
        .flat_map(|(group, hosts)| hosts.iter().map(move |host| (group, *host)))
}

/// Wakers to call or drop after the network state is unlocked. Calling or dropping a waker may run arbitrary code.
#[derive(Debug, Default)]
struct Wakers {
    wake: Vec<Waker>,
    /// Wakers to call later, each with its simulated time in nanoseconds.
    later: Vec<(u64, Waker)>,
    forget: Vec<Waker>,
}

impl Wakers {
    fn wake(&mut self, slot: &mut Option<Waker>) {
        self.wake.extend(slot.take());
    }

    fn wake_at(&mut self, nanos: u64, waker: &Waker) {
        self.later.push((nanos, waker.clone()));
    }

    fn forget(&mut self, slot: &mut Option<Waker>) {
        self.forget.extend(slot.take());
    }

    fn set(&mut self, slot: &mut Option<Waker>, waker: &Waker) {
        match slot {
            Some(old) if old.will_wake(waker) => {}
            _ => self.forget.extend(slot.replace(waker.clone())),
        }
    }

    fn wake_all(self) {
        self.wake.into_iter().for_each(Waker::wake);
        self.later.into_iter().for_each(|(nanos, waker)| wake_at(nanos, waker));
    }
}
