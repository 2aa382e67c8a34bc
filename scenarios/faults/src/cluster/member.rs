//! The parts of a member that survive its restarts: settings, port and disk.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};

use client_faults::Injector;
use detcd_node::config::{Config, TlsOptions};
use detcd_node::node::Environment;
use reports::Tone;
use tokio::net::TcpSocket;

use super::disk::MemoryDisk;
use super::network::PeerNetwork;
use super::observer::Reporter;
use super::process::{Launch, Process};
use crate::cli::Setup;
use crate::{Result, lock};

const QUOTA_BYTES: i64 = 256 << 20;

pub(super) struct Member {
    pub(super) config: Config,
    pub(super) reporter: Arc<Reporter>,
    pub(super) disk: Mutex<Arc<MemoryDisk>>,
    network: PeerNetwork,
    /// This socket never listens. It keeps the kernel from giving the port away while the member is down.
    port: TcpSocket,
    process: Mutex<Option<Arc<Process>>>,
}

impl Member {
    pub(super) fn new(
        number: usize,
        setup: &Setup,
        tls: &TlsOptions,
        network: &PeerNetwork,
        injector: &Injector,
    ) -> Result<Self> {
        let wanted = setup.port.map_or(0, |first| first + number as u16 - 1);
        let port = TcpSocket::new_v4()?;
        port.set_reuseaddr(true)?;
        port.bind((Ipv4Addr::LOCALHOST, wanted).into())
            .map_err(|error| format!("cannot bind port {wanted}: {error}"))?;
        Ok(Self {
            config: config(number, setup.members, port.local_addr()?, tls),
            reporter: Arc::new(Reporter::new(number, injector.clone())),
            disk: Mutex::default(),
            network: network.of(number),
            port,
            process: Mutex::default(),
        })
    }

    pub(super) fn process(&self) -> Option<Arc<Process>> {
        lock(&self.process).clone().filter(|process| !process.exited.is_stopped())
    }

    /// Returns false if the member already runs.
    pub(super) async fn start(&self) -> Result<bool> {
        if lock(&self.process).is_some() {
            return Ok(false);
        }
        let (network, disk) = (Arc::new(self.network.clone()), lock(&self.disk).clone());
        let launch = Launch {
            config: self.config.clone(),
            environment: Environment { network, disk, observer: self.reporter.clone() },
            clients: self.network.to_clients(),
            address: self.port.local_addr()?,
            reporter: self.reporter.clone(),
        };
        let process = Process::start(launch)
            .await
            .inspect_err(|error| self.reporter.failed(&error.to_string()))?;
        *lock(&self.process) = Some(Arc::new(process));
        Ok(true)
    }

    pub(super) async fn kill(&self) {
        let Some(process) = self.process() else { return };
        lock(&self.process).take();
        self.reporter.injector.disconnect(self.reporter.member);
        process.kill().await;
        self.reporter.became(Tone::Down);
        // The database of the dead member writes to its file when its last handle is dropped.
        let mut disk = lock(&self.disk);
        *disk = Arc::new(disk.copy());
    }
}

fn config(number: usize, members: usize, address: SocketAddr, tls: &TlsOptions) -> Config {
    let peer_url = |number| format!("http://127.0.0.{number}:2380");
    let founders: Vec<_> =
        (1..=members).map(|it| format!("member-{it}={}", peer_url(it))).collect();
    let scheme = if tls.has_certificate() { "https" } else { "http" };
    Config {
        name: format!("member-{number}"),
        // The member's own listeners exist only in `PeerNetwork`.
        listen_client_urls: vec![format!("{scheme}://127.0.0.{number}:2379")],
        listen_peer_urls: vec![peer_url(number)],
        advertise_client_urls: vec![format!("{scheme}://{address}")],
        initial_advertise_peer_urls: vec![peer_url(number)],
        initial_cluster: founders.join(","),
        client_tls: tls.clone(),
        quota_backend_bytes: QUOTA_BYTES,
        auto_disarm_no_space: false,
        bcrypt_cost: 4,
        wal_segment_bytes: 1 << 20,
        snapshot_count: 1_000,
        snapshot_catchup_entries: 500,
        ..Config::default()
    }
}
