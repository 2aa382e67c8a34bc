//! Cuts, degrades and repairs the links among members and clients.

use std::time::Duration;

use sim::World;
use sim::cluster::{ClientHost, Cluster};
use sim::network::{HostId, LinkOptions};

use crate::run::faults::fault_log::{FaultId, Slot};
use crate::run::shared::Shared;
use crate::speeds::half_open;
use crate::step::Degradation;

/// The links between two members, or between a member and all clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Link {
    /// One end of the link: a member's number, or 0 for the clients.
    one: usize,
    other: usize,
}

impl Link {
    pub(crate) fn between(one: usize, other: usize) -> Self {
        Self { one, other }
    }

    pub(crate) fn to_clients(member: usize) -> Self {
        Self { one: member, other: 0 }
    }

    pub(crate) fn reversed(self) -> Self {
        Self { one: self.other, other: self.one }
    }

    pub(crate) fn touches(self, member: usize) -> bool {
        self.one == member || self.other == member
    }

    pub(crate) fn slot(self) -> Slot {
        let (low, high) = (self.one.min(self.other), self.one.max(self.other));
        if low == 0 { Slot::Link(high, low) } else { Slot::Link(low, high) }
    }

    pub(crate) fn words(self, between: &str) -> String {
        let word = |end: usize| if end == 0 { "clients".to_owned() } else { end.to_string() };
        format!("{} {between} {}", word(self.one), word(self.other))
    }
}

/// Both directions between each pair of members.
pub(crate) fn both_directions(pairs: impl IntoIterator<Item = (usize, usize)>) -> Vec<Link> {
    let links = pairs.into_iter().map(|(one, other)| Link::between(one, other));
    links.flat_map(|link| [link, link.reversed()]).collect()
}

/// The controls of the links among members and clients. Clones share their state.
#[derive(Debug, Clone)]
pub(crate) struct Links {
    world: World,
    cluster: Cluster,
    clients: Shared<Vec<HostId>>,
    proxy_count: Shared<usize>,
    /// Each cut link with the fault that cut it.
    cuts: Shared<Vec<(FaultId, Link)>>,
}

impl Links {
    pub(crate) fn new(world: World, cluster: Cluster) -> Self {
        let (clients, proxy_count, cuts) = Default::default();
        Self { world, cluster, clients, proxy_count, cuts }
    }

    /// Creates a machine for a client. Later faults of the links to clients also affect this machine.
    pub(crate) fn add_client(&self, name: &str) -> ClientHost {
        let number = self.clients.lock().len() + 1;
        let client = self.cluster.client(name, number);
        self.clients.lock().push(client.host().id());
        client
    }

    /// Like [`Self::add_client`], for a machine that may serve TLS.
    pub(crate) fn add_proxy(&self, name: &str) -> ClientHost {
        let mut count = self.proxy_count.lock();
        let proxy = self.cluster.proxy(name, *count);
        *count += 1;
        self.clients.lock().push(proxy.host().id());
        proxy
    }

    /// Returns all pairs of a machine at one end and a machine at the other end.
    pub(crate) fn machines(&self, link: Link) -> Vec<(HostId, HostId)> {
        let end = |end: usize| match end {
            0 => self.clients.lock().clone(),
            member => vec![self.cluster.host(member).id()],
        };
        let others = end(link.other);
        end(link.one)
            .into_iter()
            .flat_map(|one| others.iter().map(move |other| (one, *other)))
            .collect()
    }

    pub(crate) fn cut(&self, from: usize, to: usize) {
        if from != to {
            self.cluster.cut(from, to);
        }
    }

    /// Cuts links until `fault` releases them, or until all links are healed.
    pub(crate) fn hold(&self, fault: FaultId, links: &[Link]) {
        links.iter().for_each(|link| self.cut_link(*link));
        self.cuts.lock().extend(links.iter().map(|link| (fault, *link)));
    }

    /// Releases the selected links of `fault`, and heals those that no other fault holds.
    pub(crate) fn release(&self, fault: FaultId, is_selected: impl Fn(Link) -> bool) {
        let mut cuts = self.cuts.lock();
        let (released, held): (Vec<_>, Vec<_>) =
            cuts.iter().copied().partition(|(holder, link)| *holder == fault && is_selected(*link));
        *cuts = held;
        for (_, link) in released {
            // Machines are compared, because a replacement member has a new number but the same machine.
            if cuts.iter().all(|(_, held)| self.machines(*held) != self.machines(link)) {
                self.heal_link(link);
            }
        }
    }

    pub(crate) fn is_any_cut_by_fault(&self) -> bool {
        !self.cuts.lock().is_empty()
    }

    pub(crate) fn heal_all(&self) {
        self.cuts.lock().clear();
        self.cluster.heal_all();
    }

    /// Cuts one direction between two members, or both directions between a member and the clients.
    fn cut_link(&self, link: Link) {
        if link.other != 0 {
            return self.cut(link.one, link.other);
        }
        for (member, client) in self.machines(link) {
            self.world.network().cut(client, member);
            self.world.network().cut(member, client);
        }
    }

    /// Undoes [`Self::cut_link`].
    fn heal_link(&self, link: Link) {
        if link.other != 0 {
            if link.one != link.other {
                self.cluster.heal(link.one, link.other);
            }
            return;
        }
        for (member, client) in self.machines(link) {
            self.world.network().heal(client, member);
            self.world.network().heal(member, client);
        }
    }

    /// Degrades both directions of a link, replacing any earlier degradation. No property becomes better than on the
    /// healthy link.
    pub(crate) fn degrade_link(&self, link: Link, how: &Degradation) {
        let well = LinkOptions::default();
        let ill = match how {
            Degradation::Delay(range) => {
                LinkOptions { latency: half_open(*range.start(), *range.end()), ..well }
            }
            Degradation::Loss(percent) => {
                LinkOptions { loss_per_million: percent * 10_000, ..well }
            }
            Degradation::Bandwidth(bytes) => LinkOptions { bandwidth: Some(*bytes), ..well },
            Degradation::Clog => return,
        };
        self.set_link(link, |healthy| LinkOptions::worst_of(&healthy, &ill));
    }

    fn set_link(&self, link: Link, change: impl Fn(LinkOptions) -> LinkOptions) {
        for (one, other) in self.machines(link) {
            for (from, to) in [(one, other), (other, one)] {
                let healthy = self.world.network().healthy_link(from, to);
                self.world.network().set_link(from, to, change(healthy));
            }
        }
    }

    /// Holds back all messages in both directions for a while.
    pub(crate) fn clog(&self, link: Link, lasting: Duration) {
        for (one, other) in self.machines(link) {
            self.world.network().clog(one, other, lasting);
            self.world.network().clog(other, one, lasting);
        }
    }

    /// Restores the default quality of a link.
    pub(crate) fn cure_link(&self, link: Link) {
        self.set_link(link, |healthy| healthy);
    }
}
