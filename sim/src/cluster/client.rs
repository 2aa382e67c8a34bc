//! Client machines and their connections to members.

use std::io;
use std::time::Duration;

use detcd_api::Client;
use detcd_node::grpc::{self, Channel, ChannelError, KeepAlive};
use detcd_node::runtime::{Connection, Network};
use openraft_rt::AsyncRuntime;

use super::roster::Roster;
use super::tls::SecureNetwork;
use super::{CLIENT_PORT, Cluster, ClusterConfig, PEER_PORT};
use crate::process::{Host, World};
use crate::runtime::{SimRuntime, run};

/// The member number under which a client reaches its proxy.
pub const PROXY: usize = 0;
/// The minimum interval between pings that members accept by default.
pub(super) const PING_DISTANCE: Duration = Duration::from_secs(1);
pub(super) const KEEP_ALIVE: KeepAlive = KeepAlive {
    interval: PING_DISTANCE.saturating_mul(2),
    timeout: PING_DISTANCE.saturating_mul(2),
    while_idle: false,
};
/// The default flow-control window of a stream.
const WINDOW_BYTES: u32 = 1 << 20;

/// Boots a cluster in the default world, and runs `client` on a client machine at once.
pub fn run_client<F>(
    seed: u64,
    config: ClusterConfig,
    client: impl FnOnce(Cluster, ClientHost) -> F + Send + 'static,
) -> F::Output
where
    F: Future<Output: Send> + Send + 'static,
{
    run(seed, move || async move {
        let cluster = Cluster::boot(&World::default(), &config);
        let host = cluster.client("client", 1);
        let task = host.host.spawn(client(cluster.clone(), host.clone()));
        task.await.expect("the client's task completes")
    })
}

/// A handle to a client machine. Clones refer to the same machine.
#[derive(Debug, Clone)]
pub struct ClientHost {
    pub(super) host: Host,
    pub(super) proxy: Option<Host>,
    pub(super) roster: Roster,
    pub(super) slack: Duration,
    pub(super) uses_tls: bool,
}

impl ClientHost {
    pub fn host(&self) -> &Host {
        &self.host
    }

    /// Makes [`PROXY`] the number of this machine, which must listen on the members' client port.
    #[must_use]
    pub fn with_proxy(self, proxy: Host) -> Self {
        Self { proxy: Some(proxy), ..self }
    }

    /// The extra time that a response may take because the simulated machines are slow.
    pub fn slack(&self) -> Duration {
        self.slack
    }

    /// Connects to a member within `limit` plus [`Self::slack`]. Must be called from a task of this machine.
    pub async fn connect(&self, member: usize, limit: Duration) -> Result<Channel, ConnectError> {
        self.connect_with_window(member, limit, WINDOW_BYTES).await
    }

    /// Like [`Self::connect`], and returns the typed client.
    pub async fn api(
        &self,
        member: usize,
        limit: Duration,
    ) -> Result<Client<Channel>, ConnectError> {
        Ok(Client::new(self.connect(member, limit).await?, http::Uri::from_static("http://member")))
    }

    /// Opens a plain byte stream to a member's client port.
    pub async fn stream(&self, member: usize) -> io::Result<Connection> {
        let machine = self.roster.host(member).ok_or(io::ErrorKind::HostUnreachable)?;
        self.host.network().connect(&format!("{}:{CLIENT_PORT}", machine.ip())).await
    }

    /// Connects to a member's peer port, without TLS.
    pub async fn connect_as_peer(&self, member: usize) -> Result<Channel, ConnectError> {
        let machine = self.roster.host(member).ok_or(ConnectError::Gone)?;
        let (network, address) = (self.host.network(), format!("{}:{PEER_PORT}", machine.ip()));
        let connecting =
            grpc::connect_with_window::<SimRuntime>(&network, &address, KEEP_ALIVE, WINDOW_BYTES);
        connecting.await.map_err(ConnectError::Refused)
    }

    /// Connects with a flow-control window of `window_bytes` per stream.
    pub async fn connect_with_window(
        &self,
        member: usize,
        limit: Duration,
        window_bytes: u32,
    ) -> Result<Channel, ConnectError> {
        let machine = if member == PROXY { self.proxy.clone() } else { self.roster.host(member) };
        let machine = machine.ok_or(ConnectError::Gone)?;
        let address = format!("{}:{CLIENT_PORT}", machine.ip());
        let network: Box<dyn Network> = if self.uses_tls {
            Box::new(SecureNetwork::of(&self.host))
        } else {
            Box::new(self.host.network())
        };
        let connecting =
            grpc::connect_with_window::<SimRuntime>(&*network, &address, KEEP_ALIVE, window_bytes);
        match SimRuntime::timeout(limit + self.slack, connecting).await {
            Ok(result) => result.map_err(ConnectError::Refused),
            Err(_) => Err(ConnectError::TimedOut),
        }
    }
}

#[derive(Debug)]
pub enum ConnectError {
    /// The member does not exist, or it was removed.
    Gone,
    Refused(ChannelError),
    TimedOut,
}
