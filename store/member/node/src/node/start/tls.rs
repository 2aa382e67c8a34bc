//! Prepares TLS for all connections of a member.

use detcd_config::Config;
use detcd_runtime::Runtime;
use detcd_tls::{Acceptor, Dialer, MemberCredentials};

use crate::node::{Environment, StartError};

pub(super) struct MemberTls {
    /// Connects to other members.
    pub(super) dialer: Dialer,
    /// Accepts TLS connections from peers; `None` if no peer URL uses TLS.
    pub(super) peers: Option<Acceptor>,
    /// Accepts TLS connections from clients; `None` if no client URL or metrics URL uses TLS.
    pub(super) clients: Option<Acceptor>,
    pub(super) credentials: MemberCredentials,
}

/// Loads the certificates and keys. Fails if a required file is missing or invalid.
pub(super) async fn load<R: Runtime>(
    config: &Config,
    environment: &Environment,
) -> Result<MemberTls, StartError> {
    let credentials = MemberCredentials::load::<R>(config, &environment.disk).await;
    let credentials = credentials.map_err(|error| StartError::Config(vec![error.to_string()]))?;
    let MemberCredentials { peers, clients } = credentials.clone();
    let network = &environment.network;
    Ok(MemberTls {
        dialer: Dialer::new(network.clone(), peers.clone()),
        peers: config.serves_peers_over_tls().then(|| Acceptor::for_peers(peers, network.clone())),
        clients: config.serves_clients_over_tls().then(|| Acceptor::for_clients(clients)),
        credentials,
    })
}
