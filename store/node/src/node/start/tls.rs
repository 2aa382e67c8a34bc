//! Prepares TLS for all connections of a member.

use crate::config::Config;
use crate::node::{Environment, StartError};
use crate::runtime::Runtime;
use crate::tls::{Acceptor, Dialer, MemberCredentials};

pub(super) struct MemberTls {
    /// Connects to other members.
    pub(super) dialer: Dialer,
    /// `None` if no URL for peers is secure.
    pub(super) peers: Option<Acceptor>,
    /// `None` if no URL for clients, metrics and health checks is secure.
    pub(super) clients: Option<Acceptor>,
    pub(super) credentials: MemberCredentials,
}

/// Fails if a file that the member needs cannot be used.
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
