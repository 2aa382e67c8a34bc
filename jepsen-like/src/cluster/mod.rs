//! A cluster of real processes on this machine. The server can be any program with etcd's flags and API.
//!
//! Members listen only on loopback and store their data in a temporary folder. The traffic between members passes
//! through a proxy in this process (`network`), which can block, delay and lose data in each direction. Dropping the
//! [`Cluster`] ends all processes and removes the folder. If this process is killed, the kernel kills the members.
//!
//! This module only controls processes and links. `workload` sends the requests, `faults` schedules
//! the faults, and `checker` verifies the results.

mod member;
mod network;
mod resources;
mod server;
mod wall_clock;

use std::io;
use std::path::Path;

use launcher::{Folder, MemberFlags, initial_cluster};

pub(crate) use self::member::{Disk, Incident, Member, MemberState, spawn, which};
pub(crate) use self::network::{Link, Network};
pub(crate) use self::resources::Usage;
pub(crate) use self::server::Server;

use self::wall_clock::WallClock;

/// The member processes and the network between them. Members are numbered from 1.
#[derive(Debug)]
pub(crate) struct Cluster {
    // The fields are dropped in this order, so that processes end before their folder is removed.
    members: Vec<Member>,
    network: Network,
    folder: Folder,
}

impl Cluster {
    /// Starts the members, which then need some time to elect a leader. Their wall clocks can be stepped only with a
    /// `clock_library` from [`Server::clock_library`].
    ///
    /// Call this function on a thread that lives as long as the cluster: the kernel kills the members when the thread
    /// that started them ends.
    pub(crate) async fn start(
        server: &Server,
        count: usize,
        clock_library: Option<&Path>,
    ) -> io::Result<Self> {
        let folder = Folder::create(&std::env::temp_dir(), "jepsen-like")?;
        let on_free_ports = |number| {
            MemberFlags::on_free_ports(
                &format!("m{number}"),
                folder.path().join(format!("data-{number}")),
            )
        };
        let mut founders = (1..=count).map(on_free_ports).collect::<io::Result<Vec<_>>>()?;
        let network = Network::open(founders.iter().map(|flags| flags.peer_port).collect()).await?;
        for (number, flags) in (1..).zip(&mut founders) {
            flags.advertised_peer_url = Some(network.peer_url(number));
        }
        let initial_cluster = initial_cluster(&founders);
        let mut cluster = Self { members: Vec::new(), network, folder };
        for (number, flags) in (1..).zip(founders) {
            let command = server.command(&flags, &initial_cluster);
            let folder = cluster.folder.path();
            let clock = |library| WallClock::new(library, folder.join(format!("clock-{number}")));
            let clock = clock_library.map(clock).transpose()?;
            let member = Member::new(number, command, flags, clock, folder);
            cluster.members.push(member);
            cluster.start_member(number)?;
        }
        Ok(cluster)
    }

    /// Starts a member if it is down.
    pub(crate) fn start_member(&mut self, number: usize) -> io::Result<()> {
        self.start_on(number, Disk::default())
    }

    /// Like `start_member`, with a disk fault that lasts until the process exits.
    pub(crate) fn start_on(&mut self, number: usize, disk: Disk) -> io::Result<()> {
        let member = self.member(number);
        member.start(disk)?;
        let processes = member.processes();
        self.network.set_processes(number, processes);
        Ok(())
    }

    /// Starts `detcd takeover live` beside a member's etcd. It becomes the member when it has killed etcd.
    pub(crate) fn start_takeover(&mut self, number: usize, detcd: &Path) -> io::Result<()> {
        let member = self.member(number);
        member.start_takeover(detcd)?;
        let processes = member.processes();
        self.network.set_processes(number, processes);
        Ok(())
    }

    /// # Panics
    ///
    /// If there is no member with this number.
    pub(crate) fn member(&mut self, number: usize) -> &mut Member {
        &mut self.members[number - 1]
    }

    pub(crate) fn numbers(&self) -> impl Iterator<Item = usize> + use<> {
        1..=self.members.len()
    }

    /// The client addresses in the order of the members.
    pub(crate) fn client_addresses(&self) -> Vec<String> {
        self.members.iter().map(Member::address).collect()
    }

    pub(crate) fn network(&self) -> &Network {
        &self.network
    }

    /// Returns the unexpected exits and shutdown timeouts since the last call, each with the number
    /// of its member.
    pub(crate) fn take_incidents(&mut self) -> Vec<(usize, Incident)> {
        let of_each = |(number, member): (usize, &mut Member)| {
            member.take_incidents().into_iter().map(move |incident| (number, incident))
        };
        (1..).zip(&mut self.members).flat_map(of_each).collect()
    }
}
