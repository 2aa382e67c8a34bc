//! The gateway, which forwards TCP connections without reading them.

mod balancer;

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use detcd_config::TlsOptions;
use detcd_runtime::tokio::TcpNetwork;
use detcd_runtime::{Connection, Listener, Network as _};
use tokio::io::copy_bidirectional;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use self::balancer::Balancer;
use crate::flags::Gateway;
use crate::{DIAL_LIMIT, Proxy, Tasks, discovery, lock, tls};

const CLIENTS_MAX: usize = 65_536;
/// Pause after a failure to accept a connection, usually for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(500);

pub(crate) async fn start(flags: Gateway) -> Result<Proxy, String> {
    let Gateway { addresses, trusted_ca_file, retry_delay } = flags;
    let verifier = match trusted_ca_file.is_empty() {
        true => None,
        false => {
            Some(tls::dialer(Some(TlsOptions { trusted_ca_file, ..TlsOptions::default() })).await?)
        }
    };
    let endpoints = discovery::endpoints(&addresses, false, verifier.as_ref()).await?;
    let listener = TcpNetwork.listen(&addresses.listen_addr).await;
    let listener =
        listener.map_err(|error| format!("--listen-addr {}: {error}", addresses.listen_addr))?;
    let (address, tasks) = (listener.local_address(), Tasks::default());
    let names: Vec<_> = endpoints.iter().map(|endpoint| endpoint.url.address()).collect();
    tracing::info!(address, endpoints = names.join(","), "ready to proxy client requests");
    tasks.until_stop(accept(listener, Balancer::new(endpoints, retry_delay), tasks.clone()));
    Ok(Proxy { address, metrics_address: None, tasks })
}

async fn accept(listener: Box<dyn Listener>, balancer: Balancer, tasks: Tasks) {
    let balancer = Arc::new(Mutex::new(balancer));
    // Each client needs two file descriptors.
    let places = Arc::new(Semaphore::new((TcpNetwork.connections_max() / 2).clamp(1, CLIENTS_MAX)));
    while let Ok(place) = places.clone().acquire_owned().await {
        let mut client = match listener.accept().await {
            Ok((client, _)) => client,
            Err(error) => {
                tracing::warn!(%error, "cannot accept connections; trying again");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let balancer = balancer.clone();
        tasks.until_stop(async move {
            let _place = place;
            if let Some(mut member) = connect(&balancer).await {
                // Either side may reset the connection.
                let _ = copy_bidirectional(&mut client, &mut member).await;
            }
        });
    }
}

/// Tries each endpoint at most once.
async fn connect(balancer: &Mutex<Balancer>) -> Option<Connection> {
    let mut tried = Vec::new();
    loop {
        let (index, address) = lock(balancer).pick(&tried, Instant::now())?;
        let connected = timeout(DIAL_LIMIT, TcpNetwork.connect(&address)).await;
        match connected.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(member) => {
                lock(balancer).activate(index);
                return Some(member);
            }
            Err(error) => {
                if lock(balancer).deactivate(index, Instant::now()) {
                    tracing::warn!(address, %error, "deactivated endpoint");
                }
                tried.push(index);
            }
        }
    }
}
