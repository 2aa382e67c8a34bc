//! The server side of the TLS handshake.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use detcd_runtime::{Connection, Network, Runtime};
use tokio_rustls::TlsAcceptor;

use super::credentials::Credentials;
use super::peer_address;
use crate::x509::Certificate;

/// Timeout of a handshake, as in etcd.
const HANDSHAKE_LIMIT: Duration = Duration::from_secs(10);

/// Accepts TLS connections. Clones share the certificates.
#[derive(Clone)]
pub struct Acceptor {
    credentials: Credentials,
    /// Used for DNS lookups that match a peer's address against its certificate. `None` for clients, whose addresses
    /// are not checked.
    network: Option<Arc<dyn Network>>,
}

/// A connection after its handshake.
pub struct Accepted {
    pub connection: Connection,
    /// The common name in the client's certificate. Empty if the certificate has none or `client_cert_auth` is off.
    /// Never `None` here: the gRPC server uses `None` for connections without TLS.
    pub user: Option<String>,
}

impl Acceptor {
    pub fn for_clients(credentials: Credentials) -> Self {
        Self { credentials, network: None }
    }

    pub fn for_peers(credentials: Credentials, network: Arc<dyn Network>) -> Self {
        Self { credentials, network: Some(network) }
    }

    /// Performs the handshake with a client at `address`.
    pub async fn accept<R: Runtime>(
        &self,
        connection: Connection,
        address: &str,
    ) -> io::Result<Accepted> {
        let accepting = self.handshake::<R>(connection, address);
        match R::timeout(HANDSHAKE_LIMIT, accepting).await {
            Ok(accepted) => accepted,
            Err(_) => {
                Err(io::Error::new(io::ErrorKind::TimedOut, "the TLS handshake took too long"))
            }
        }
    }

    async fn handshake<R: Runtime>(
        &self,
        connection: Connection,
        address: &str,
    ) -> io::Result<Accepted> {
        let set = self.credentials.current::<R>().await.map_err(io::Error::other)?;
        let config = set.server.clone();
        let config = config.ok_or_else(|| io::Error::other("the server has no certificate"))?;
        let stream = TlsAcceptor::from(config).accept(connection).await?;
        let own = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let own = own.and_then(|der| Certificate::parse(der).ok());
        if let (Some(network), Some(own)) = (&self.network, &own)
            && !set.options.skip_client_san_verification
        {
            peer_address::check(&**network, own, address).await.map_err(io::Error::other)?;
        }
        let names_users = set.options.client_cert_auth;
        let user = Some(own.filter(|_| names_users).map(|own| own.common_name).unwrap_or_default());
        Ok(Accepted { connection: Box::new(stream), user })
    }
}
