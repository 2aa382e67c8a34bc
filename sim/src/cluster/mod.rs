//! A detcd cluster on simulated machines.
//!
//! This module starts members, injects faults, and collects the members' observations. Members are numbered from 1.
//! Workloads and checks are left to the callers.

mod audit;
mod client;
mod discovery;
mod disk_content;
mod membership;
mod observed;
mod process;
mod roster;
mod running_members;
mod tls;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use detcd_audit::Filter;
use detcd_node::config::Config;
use detcd_node::inspect;

use crate::network::Farewell;
use crate::process::{Hardware, Host, World};

use audit::AuditDisks;
use running_members::{Access, Live};

use membership::{Settings, Whereabouts, founder};
use roster::Roster;

pub use client::{ClientHost, ConnectError, PROXY, run_client};
pub use discovery::DiscoveryService;
pub use disk_content::{Content, DiskCopy, FileSize, LogEntry, Recovered, View};
pub use membership::Newcomer;
pub use observed::{DiskFinding, Observed, Record, Status};
pub use process::start_node;
pub use tls::{CERTIFICATE_USER, proxy_tls_flags};

#[deprecated(note = "use `DiskFinding`")]
pub type Witness = DiskFinding;

#[derive(Debug, Clone)]
pub struct ClusterConfig {
    pub members: usize,
    /// The settings of all members; names and URLs are filled in later.
    pub member: Config,
    /// The hardware of members and clients.
    pub hardware: Hardware,
    /// Overrides of `hardware`, by member number.
    pub exceptions: BTreeMap<usize, Hardware>,
    /// The extra time that a response may take because the simulated machines are slow.
    pub slack: Duration,
    /// Whether peers and clients connect with TLS.
    pub uses_tls: bool,
    /// Whether clients must present a certificate, which logs them in as [`CERTIFICATE_USER`]. Needs `uses_tls`.
    pub certifies_clients: bool,
    /// Whether the founders find each other through a [`DiscoveryService`].
    pub uses_discovery: bool,
}

impl ClusterConfig {
    pub fn with_members(members: usize) -> Self {
        Self { members, ..Self::default() }
    }

    fn url(&self, ip: &str, port: u16) -> String {
        let scheme = if self.uses_tls { "https" } else { "http" };
        format!("{scheme}://{ip}:{port}")
    }

    fn hardware(&self, member: usize) -> Hardware {
        self.exceptions.get(&member).unwrap_or(&self.hardware).clone()
    }
}

impl Default for ClusterConfig {
    fn default() -> Self {
        // Clients ping often to notice a lost connection soon, so members must accept frequent pings.
        let member = Config {
            grpc_keepalive_min_time: client::PING_DISTANCE,
            self_repair: false,
            ..Config::default()
        };
        Self {
            members: 3,
            member,
            hardware: Hardware::default(),
            exceptions: BTreeMap::new(),
            slack: Duration::ZERO,
            uses_tls: false,
            certifies_clients: false,
            uses_discovery: false,
        }
    }
}

pub const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;

pub fn member_ip(member: usize) -> String {
    format!("10.0.0.{member}")
}

/// A member's config with its name, URLs and TLS options. The caller adds `initial_cluster` or discovery.
fn place(config: &ClusterConfig, member: usize, ip: &str) -> Config {
    let placed = Config {
        name: format!("n{member}"),
        listen_client_urls: vec![config.url(ip, CLIENT_PORT)],
        advertise_client_urls: vec![config.url(ip, CLIENT_PORT)],
        listen_peer_urls: vec![config.url(ip, PEER_PORT)],
        initial_advertise_peer_urls: vec![config.url(ip, PEER_PORT)],
        ..config.member.clone()
    };
    if config.uses_tls { tls::secure(placed, config.certifies_clients) } else { placed }
}

/// A handle to a simulated cluster. Clones refer to the same cluster.
#[derive(Debug, Clone)]
pub struct Cluster {
    world: World,
    config: Arc<ClusterConfig>,
    roster: Roster,
    whereabouts: Whereabouts,
    observed: Observed,
    live: Live,
    discovery: Option<DiscoveryService>,
    audit: Option<Filter>,
    audit_disks: AuditDisks,
}

impl Cluster {
    /// Adds the machines to the world and starts all members.
    pub fn boot(world: &World, config: &ClusterConfig) -> Self {
        Self::boot_with_audit(world, config, None)
    }

    /// Like [`Self::boot`]. With a filter, the members write audit logs.
    pub fn boot_with_audit(world: &World, config: &ClusterConfig, audit: Option<Filter>) -> Self {
        if config.uses_tls {
            // AWS-LC seeds handshake keys from the operating system, so the ciphertext differs between runs.
            world.network().trace_only_lengths();
        }
        let cluster = Self {
            world: world.clone(),
            config: Arc::new(config.clone()),
            roster: Roster::default(),
            whereabouts: Whereabouts::default(),
            observed: Observed::new(world.clone()),
            live: Live::default(),
            audit,
            audit_disks: AuditDisks::default(),
            discovery: config.uses_discovery.then(|| DiscoveryService::boot(world, config)),
        };
        for member in 1..=config.members {
            let mut settings = founder(config, member);
            let id = settings.cluster().expect("the generated settings form a cluster").local;
            let host = world.host_with(&settings.name, &member_ip(member), config.hardware(member));
            cluster.roster.add(host, Some(id));
            cluster.observed.seat();
            if let Some(service) = &cluster.discovery {
                settings = service.refer(settings);
            }
            cluster.start(member, Settings::new(settings, None));
        }
        cluster
    }

    pub fn discovery(&self) -> Option<&DiscoveryService> {
        self.discovery.as_ref()
    }

    /// The highest member number, including former and future members.
    pub fn size(&self) -> usize {
        self.roster.size()
    }

    /// The number of founding members. They have the lowest member numbers, starting at 1.
    pub fn founders(&self) -> usize {
        self.config.members
    }

    /// The numbers of the current members.
    pub fn members(&self) -> std::vec::IntoIter<usize> {
        self.roster.here().into_iter()
    }

    pub fn host(&self, member: usize) -> Host {
        self.roster.machine(member)
    }

    /// The member's ID in the cluster. `None` before the member has joined.
    pub fn id(&self, member: usize) -> Option<u64> {
        self.roster.id(member)
    }

    pub fn member(&self, id: u64) -> Option<usize> {
        self.roster.member(id)
    }

    pub fn world(&self) -> &World {
        &self.world
    }

    pub fn observed(&self) -> &Observed {
        &self.observed
    }

    /// Inspects a running member, listing at most `keys_max` keys. `None` if the member is down or still starting.
    pub fn look(&self, member: usize, keys_max: usize) -> Option<inspect::View> {
        self.live.access(member).map(|access| access.window.look(keys_max))
    }

    /// What a member [holds](inspect::Inspector::held) for its clients. Empty if the member is down.
    pub fn held(&self, member: usize) -> Vec<(&'static str, usize)> {
        self.live.access(member).map(|access| access.window.held()).unwrap_or_default()
    }

    /// The entries that a leader [counts as stored](inspect::Inspector::matched). Empty for any other member.
    pub fn matched(&self, member: usize) -> Vec<(u64, detcd_node::wal::Position)> {
        self.live.access(member).map(|access| access.window.matched()).unwrap_or_default()
    }

    /// The durable content of a member's audit log.
    pub fn audit_log(&self, member: usize) -> String {
        self.audit_disks.of(&self.world, member).text()
    }

    /// Makes the next `calls` writes to the disk of a member's audit log fail without an effect. `files` is a prefix of
    /// their names.
    pub fn fail_audit_writes(&self, member: usize, files: &str, calls: u32) {
        self.audit_disks.of(&self.world, member).fail_writes(files, calls);
    }

    /// How often a member has started again without having closed its audit log.
    pub fn audit_crashes(&self, member: usize) -> u64 {
        self.audit_disks.of(&self.world, member).crashes()
    }

    /// Applies `edit` to a member's config and reloads it. An accepted config also survives restarts. Returns `None` if
    /// the member is down, is still starting, or stops during the reload.
    pub async fn reload(
        &self,
        member: usize,
        edit: impl FnOnce(&mut Config),
    ) -> Option<Result<(), Vec<String>>> {
        let Access { reloader, settings, .. } =
            self.live.access(member).filter(|_| self.is_up(member))?;
        let mut config = settings.now();
        edit(&mut config);
        let reloading = self.host(member).spawn(async move {
            reloader.reload(&config).await?;
            settings.save(config);
            Ok(())
        });
        reloading.await.ok()
    }

    pub fn is_up(&self, member: usize) -> bool {
        self.roster.is_here(member) && self.host(member).is_running()
    }

    /// The current leader. If several running members claim to be leader, returns the one with the highest term.
    pub fn leader(&self) -> Option<usize> {
        self.members()
            .filter(|member| self.is_up(*member))
            .map(|member| (self.observed.status(member), member))
            .filter(|(status, _)| status.is_leader)
            .max_by_key(|(status, _)| status.term)
            .map(|(_, member)| member)
    }

    /// Kills a member's process. Its writes are kept, and the operating system closes its connections.
    pub fn kill(&self, member: usize) {
        self.observed.ended(member);
        self.host(member).kill(Farewell::Closed);
    }

    /// Asks a member to stop, as SIGTERM does. Returns false if the member is down or does not serve yet.
    pub fn terminate(&self, member: usize) -> bool {
        let access = self.live.access(member).filter(|_| self.is_up(member));
        access.inspect(|access| access.terminate.stop()).is_some()
    }

    /// Cuts the power of a member's machine. Unsynced writes may be lost, and peers are not notified.
    pub fn power_loss(&self, member: usize) {
        self.observed.ended(member);
        self.host(member).power_loss();
    }

    /// Starts a member that is down.
    pub fn restart(&self, member: usize) {
        if self.is_here(member) && !self.is_up(member) {
            self.observed.started(member);
            self.host(member).restart();
        }
    }

    /// The settings with which a founder starts, unless it uses discovery.
    pub fn founder_config(&self, member: usize) -> Config {
        founder(&self.config, member)
    }

    /// Starts a founder that is down with other settings. Later restarts use them too.
    pub fn restart_founder_with(&self, member: usize, edit: impl FnOnce(&mut Config)) {
        let mut config = self.founder_config(member);
        edit(&mut config);
        self.start(member, Settings::new(config, None));
    }

    /// Cuts the link from member `from` to member `to`. The opposite direction is not affected.
    pub fn cut(&self, from: usize, to: usize) {
        self.world.network().cut(self.host(from).id(), self.host(to).id());
    }

    pub fn heal(&self, from: usize, to: usize) {
        self.world.network().heal(self.host(from).id(), self.host(to).id());
    }

    /// Cuts all links between members of different groups. Clients still reach all members.
    pub fn partition(&self, groups: &[Vec<usize>]) {
        for (at, group) in groups.iter().enumerate() {
            for others in groups.iter().skip(at + 1) {
                for (one, other) in group.iter().flat_map(|a| others.iter().map(move |b| (a, b))) {
                    self.cut(*one, *other);
                    self.cut(*other, *one);
                }
            }
        }
    }

    /// Cuts all links between a member and the others. Clients still reach it.
    pub fn isolate(&self, member: usize) {
        let others = self.members().filter(|other| *other != member).collect();
        self.partition(&[vec![member], others]);
    }

    pub fn heal_all(&self) {
        self.world.network().heal_all();
    }

    /// Resets the connections between two members; new connections work.
    pub fn reset_connections(&self, one: usize, other: usize) {
        let (one, other) = (self.host(one).id(), self.host(other).id());
        self.world.network().reset_connections(one, other);
    }

    pub fn client(&self, name: &str, number: usize) -> ClientHost {
        self.client_at(name, &format!("10.0.1.{number}"))
    }

    /// Like [`Self::client`], but the members' certificate is valid for the machine. `number` counts from 0.
    pub fn proxy(&self, name: &str, number: usize) -> ClientHost {
        self.client_at(name, &member_ip(tls::CERTIFIED_ADDRESSES - number))
    }

    fn client_at(&self, name: &str, ip: &str) -> ClientHost {
        let host = self.world.host_with(name, ip, self.config.hardware.clone());
        tls::install_certificates(&host);
        let ClusterConfig { slack, uses_tls, .. } = *self.config;
        ClientHost { host, proxy: None, roster: self.roster.clone(), slack, uses_tls }
    }
}
