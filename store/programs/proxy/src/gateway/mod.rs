//! The gateway, which forwards TCP connections without reading them.

mod balancer;

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use detcd_config::TlsOptions;
use detcd_runtime::tasks::Tasks;
use detcd_runtime::{Connection, Listener, Network, Runtime};
use openraft_rt::Instant as _;
use tokio::io::copy_bidirectional;
use tokio::sync::Semaphore;

use self::balancer::Balancer;
use crate::flags::Gateway;
use crate::{DIAL_LIMIT, Environment, Proxy, discovery, lock, tls};

const CLIENTS_MAX: usize = 65_536;
/// Pause after a failure to accept a connection, usually for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(500);

pub(crate) async fn start<R: Runtime>(
    environment: Environment,
    flags: Gateway,
) -> Result<Proxy<R>, String> {
    let Gateway { addresses, trusted_ca_file, retry_delay } = flags;
    let verifier = match trusted_ca_file.is_empty() {
        true => None,
        false => {
            let options = TlsOptions { trusted_ca_file, ..TlsOptions::default() };
            Some(tls::dialer::<R>(&environment, Some(options)).await?)
        }
    };
    let network = environment.network;
    let endpoints =
        discovery::endpoints::<R>(&*network, &addresses, false, verifier.as_ref()).await?;
    let listener = network.listen(&addresses.listen_addr).await;
    let listener =
        listener.map_err(|error| format!("--listen-addr {}: {error}", addresses.listen_addr))?;
    let (address, tasks) = (listener.local_address(), Tasks::default());
    let names: Vec<_> = endpoints.iter().map(|endpoint| endpoint.url.address()).collect();
    tracing::info!(address, endpoints = names.join(","), "ready to proxy client requests");
    tasks.until_stop(accept(
        network,
        listener,
        Balancer::new(endpoints, retry_delay),
        tasks.clone(),
    ));
    Ok(Proxy { address, metrics_address: None, tasks })
}

async fn accept<R: Runtime>(
    network: Arc<dyn Network>,
    listener: Box<dyn Listener>,
    balancer: Balancer<R::Instant>,
    tasks: Tasks<R>,
) {
    let balancer = Arc::new(Mutex::new(balancer));
    // Each client needs two file descriptors.
    let places = Arc::new(Semaphore::new((network.connections_max() / 2).clamp(1, CLIENTS_MAX)));
    while let Ok(place) = places.clone().acquire_owned().await {
        let mut client = match listener.accept().await {
            Ok((client, _)) => client,
            Err(error) => {
                tracing::warn!(%error, "cannot accept connections; trying again");
                R::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let (network, balancer) = (network.clone(), balancer.clone());
        tasks.until_stop(async move {
            let _place = place;
            if let Some(mut member) = connect::<R>(&*network, &balancer).await {
                // Either side may reset the connection.
                let _ = copy_bidirectional(&mut client, &mut member).await;
            }
        });
    }
}

/// Tries each endpoint at most once.
async fn connect<R: Runtime>(
    network: &dyn Network,
    balancer: &Mutex<Balancer<R::Instant>>,
) -> Option<Connection> {
    let mut tried = Vec::new();
    loop {
        let (index, address) = lock(balancer).pick(&tried, R::Instant::now())?;
        let connected = R::timeout(DIAL_LIMIT, network.connect(&address)).await;
        match connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            Ok(member) => {
                lock(balancer).activate(index);
                return Some(member);
            }
            Err(error) => {
                if lock(balancer).deactivate(index, R::Instant::now()) {
                    tracing::warn!(address, %error, "deactivated endpoint");
                }
                tried.push(index);
            }
        }
    }
}
