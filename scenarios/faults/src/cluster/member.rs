//! The parts of a member that survive its restarts: settings, port and disk.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};

use client_faults::Injector;
use detcd_node::config::{ClusterState, Config, TlsOptions};
use detcd_node::node::Environment;
use reports::Tone;
use tokio::net::TcpSocket;

use super::disk::MemoryDisk;
use super::network::PeerNetwork;
use super::observer::Reporter;
use super::process::{Launch, Process};
use crate::{Result, lock};

const QUOTA_BYTES: i64 = 256 << 20;

pub(super) struct Member {
    /// The settings with which the member founds or joins the cluster.
    pub(super) config: Config,
    /// The settings with which the member serves. `None` while the test suite has not started it, or has stopped it.
    pub(super) serving: Mutex<Option<Config>>,
    /// The settings with which the member served until the test suite stopped it.
    pub(super) served: Mutex<Option<Config>>,
    pub(super) reporter: Arc<Reporter>,
    pub(super) disk: Mutex<Arc<MemoryDisk>>,
    network: PeerNetwork,
    /// This socket never listens. It keeps the kernel from giving the port away while the member is down.
    _port: Option<TcpSocket>,
    process: Mutex<Option<Arc<Process>>>,
    starting: tokio::sync::Mutex<()>,
}

impl Member {
    pub(super) fn switched_off(
        number: usize,
        config: Config,
        network: &PeerNetwork,
        injector: &Injector,
    ) -> Self {
        Self {
            config,
            serving: Mutex::default(),
            served: Mutex::default(),
            reporter: Arc::new(Reporter::new(number, injector.clone())),
            disk: Mutex::default(),
            network: network.of(number),
            _port: None,
            process: Mutex::default(),
            starting: tokio::sync::Mutex::default(),
        }
    }

    /// Switches the member on, with a port on the loopback address. Port 0 means a free one.
    pub(super) fn at_port(mut self, wanted: u16, tls: &TlsOptions) -> Result<Self> {
        let port = TcpSocket::new_v4()?;
        port.set_reuseaddr(true)?;
        port.bind((Ipv4Addr::LOCALHOST, wanted).into()).map_err(|error| {
            format!("cannot bind port {wanted}: {error}; stop the program that uses it")
        })?;
        let scheme = if tls.has_certificate() { "https" } else { "http" };
        let urls = vec![format!("{scheme}://{}", port.local_addr()?)];
        (self.config.listen_client_urls, self.config.advertise_client_urls) = (urls.clone(), urls);
        self.config.client_tls = tls.clone();
        Ok(Self { serving: Some(self.config.clone()).into(), _port: Some(port), ..self })
    }

    pub(super) fn is_founder(&self) -> bool {
        self.config.initial_cluster_state == ClusterState::New
    }

    pub(super) fn has_yet_to_join(&self) -> bool {
        !self.is_founder() && lock(&self.reporter.roles).is_empty()
    }

    pub(super) fn is_in_cluster(&self) -> bool {
        !self.has_yet_to_join() && !self.reporter.removed.is_stopped()
    }

    pub(super) fn process(&self) -> Option<Arc<Process>> {
        lock(&self.process).clone().filter(|process| !process.exited.is_stopped())
    }

    /// Returns false if the member already runs, or is switched off.
    pub(super) async fn start(&self) -> Result<bool> {
        self.try_start().await.inspect_err(|error| self.reporter.failed(&error.to_string()))
    }

    /// Like [`Self::start`], but an error is no failure of the run.
    pub(super) async fn try_start(&self) -> Result<bool> {
        let _turn = self.starting.lock().await;
        let serving = lock(&self.serving).clone().filter(|_| lock(&self.process).is_none());
        let Some(config) = serving else { return Ok(false) };
        let (network, disk) = (Arc::new(self.network.clone()), lock(&self.disk).clone());
        let launch = Launch {
            config,
            environment: Environment { network, disk, observer: self.reporter.clone() },
            links: self.network.links.clone(),
            reporter: self.reporter.clone(),
        };
        let process = Process::start(launch).await?;
        *lock(&self.process) = Some(Arc::new(process));
        Ok(true)
    }

    pub(super) async fn kill(&self) {
        let Some(process) = lock(&self.process).take() else { return };
        self.reporter.injector.disconnect(self.reporter.member);
        process.kill().await;
        self.reporter.became(Tone::Down);
        // The database of the dead member writes to its file when its last handle is dropped.
        let mut disk = lock(&self.disk);
        *disk = Arc::new(disk.copy());
    }
}

/// The settings of each member in a list of names and peer URLs. These URLs exist only in [`PeerNetwork`].
pub(crate) fn configs(peers: &BTreeMap<String, Vec<String>>) -> Vec<Config> {
    let pairs =
        peers.iter().flat_map(|(name, urls)| urls.iter().map(move |url| format!("{name}={url}")));
    let initial_cluster = Vec::from_iter(pairs).join(",");
    let config = |(name, urls): (&String, &Vec<String>)| Config {
        name: name.clone(),
        listen_peer_urls: urls.clone(),
        initial_advertise_peer_urls: urls.clone(),
        initial_cluster: initial_cluster.clone(),
        quota_backend_bytes: QUOTA_BYTES,
        auto_disarm_no_space: false,
        bcrypt_cost: 4,
        wal_segment_bytes: 1 << 20,
        snapshot_count: 1_000,
        snapshot_catchup_entries: 500,
        ..Config::default()
    };
    peers.iter().map(config).collect()
}
