//! Members that join and leave the cluster.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use detcd_node::bootstrap::BootstrapError;
use detcd_node::config::{ClusterState, Config};
use detcd_node::node::StartError;

use super::{Cluster, ClusterConfig, PEER_PORT, place};
use crate::network::Farewell;
use crate::process::Host;

/// The pause before a member that could not join is started again.
pub(super) const SUPERVISION_PAUSE: Duration = Duration::from_millis(500);

/// A future member: it has a number and a machine, but no process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Newcomer {
    pub member: usize,
    pub peer_url: String,
}

/// How a member gets its settings at each start.
#[derive(Debug, Clone)]
pub(super) struct Settings {
    /// Shared by all clones of `Settings`, so that a reloaded config is still in effect after a restart.
    config: Arc<Mutex<Config>>,
    /// The current peer URLs of all members, from which each start rebuilds `initial_cluster`. `None` unless the member
    /// joins an existing cluster.
    whereabouts: Option<Whereabouts>,
}

/// The last known peer URLs of all members; clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct Whereabouts(Arc<Mutex<Vec<Vec<String>>>>);

impl Settings {
    pub(super) fn new(config: Config, whereabouts: Option<Whereabouts>) -> Self {
        Self { config: Arc::new(Mutex::new(config)), whereabouts }
    }

    pub(super) fn now(&self) -> Config {
        let config = self.config.lock().unwrap_or_else(PoisonError::into_inner).clone();
        match &self.whereabouts {
            None => config,
            Some(whereabouts) => Config { initial_cluster: whereabouts.flag(&config), ..config },
        }
    }

    pub(super) fn save(&self, config: Config) {
        *self.config.lock().unwrap_or_else(PoisonError::into_inner) = config;
    }

    /// Whether to retry a failed start. Only a joining member retries, and only if its member list was outdated or its
    /// peers did not answer.
    pub(super) fn is_worth_another_start(&self, error: &StartError) -> bool {
        let is_joiner = self.whereabouts.is_some();
        let passes = |error: &BootstrapError| match error {
            BootstrapError::Unlike { .. } | BootstrapError::NobodyAnswers(_) => true,
            BootstrapError::Flags(_)
            | BootstrapError::Discovery(_)
            | BootstrapError::AlreadyBootstrapped { .. }
            | BootstrapError::Removed => false,
        };
        is_joiner && matches!(error, StartError::Bootstrap(error) if passes(error))
    }
}

impl Whereabouts {
    /// The value of `--initial-cluster` for a joining member. The names of the other members are invented, because a
    /// joining member ignores them.
    fn flag(&self, config: &Config) -> String {
        let members = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let own = &config.initial_advertise_peer_urls;
        let mut flag = Vec::new();
        for (number, urls) in members.iter().enumerate() {
            let is_own = urls.iter().any(|url| own.contains(url));
            let name = if is_own { config.name.clone() } else { format!("other-{number}") };
            flag.extend(urls.iter().map(|url| format!("{name}={url}")));
        }
        flag.join(",")
    }
}

impl Cluster {
    /// Adds a machine for a future member.
    pub fn newcomer(&self) -> Newcomer {
        let member = self.roster.size() + 1;
        let (name, ip) = (format!("n{member}"), super::member_ip(member));
        let host = self.world.host_with(&name, &ip, self.config.hardware(member));
        self.seat(host)
    }

    /// Creates a future member that will use the machine of `member`, once `member` has left the cluster.
    pub fn successor(&self, member: usize) -> Newcomer {
        self.seat(self.roster.machine(member))
    }

    fn seat(&self, host: Host) -> Newcomer {
        let peer_url = self.config.url(host.ip(), PEER_PORT);
        let member = self.roster.add(host, None);
        self.observed.seat();
        Newcomer { member, peer_url }
    }

    /// Updates the peer URLs that joining members get in their flags.
    pub fn note_members(&self, peer_urls: Vec<Vec<String>>) {
        *self.whereabouts.0.lock().unwrap_or_else(PoisonError::into_inner) = peer_urls;
    }

    /// Starts a member that the cluster has added under `id`, with an empty disk and the flags of a joining member.
    ///
    /// # Panics
    ///
    /// If a process still runs on its machine.
    pub fn join(&self, newcomer: &Newcomer, id: u64) {
        let member = newcomer.member;
        let host = self.roster.machine(member);
        assert!(!host.is_running(), "a process still runs on the machine of member {member}");
        host.disk().lose_everything();
        self.roster.joined(member, id);
        let config = Config {
            initial_cluster_state: ClusterState::Existing,
            ..place(&self.config, member, host.ip())
        };
        let settings = Settings::new(config, Some(self.whereabouts.clone()));
        self.start(member, settings);
    }

    /// Kills a member and erases its disk.
    pub fn lose_disk(&self, member: usize) {
        self.observed.ended(member);
        self.observed.lost_disk(member);
        let host = self.host(member);
        host.kill(Farewell::Silent);
        host.disk().lose_everything();
    }

    /// Kills a member that the cluster has removed, and marks it as gone in the roster.
    pub fn retire(&self, member: usize) {
        if self.is_up(member) {
            self.kill(member);
        }
        self.roster.leave(member);
    }

    /// Whether the member has joined and was not removed.
    pub fn is_here(&self, member: usize) -> bool {
        self.roster.is_here(member)
    }

    /// Whether the member was removed. Another member may use its machine.
    pub fn is_gone(&self, member: usize) -> bool {
        self.roster.is_gone(member)
    }
}

/// The settings of a founding member.
pub(super) fn founder(config: &ClusterConfig, member: usize) -> Config {
    let initial_cluster: Vec<String> = (1..=config.members)
        .map(|other| format!("n{other}={}", config.url(&super::member_ip(other), PEER_PORT)))
        .collect();
    Config {
        initial_cluster: initial_cluster.join(","),
        ..place(config, member, &super::member_ip(member))
    }
}
