//! Connections to other members, with or without TLS.

use std::io;
use std::sync::Arc;

use rustls::pki_types::ServerName;
use tokio_rustls::TlsConnector;

use super::credentials::Credentials;
use crate::config::Url;
use crate::runtime::{Connection, Network, Runtime};

/// Connects to URLs. Clones share the certificates.
#[derive(Clone)]
pub struct Dialer {
    network: Arc<dyn Network>,
    credentials: Credentials,
}

impl Dialer {
    pub fn new(network: Arc<dyn Network>, credentials: Credentials) -> Self {
        Self { network, credentials }
    }

    /// Connects, and verifies the server if the URL uses TLS. The caller sets the timeout.
    pub async fn connect<R: Runtime>(&self, url: &Url) -> io::Result<Connection> {
        let connecting = async {
            let connection = self.network.connect(&url.address()).await?;
            if !url.is_secure() {
                return Ok(connection);
            }
            let name = ServerName::try_from(url.host().to_owned()).map_err(io::Error::other)?;
            let set = self.credentials.current::<R>().await.map_err(io::Error::other)?;
            let stream = TlsConnector::from(set.client.clone()).connect(name, connection).await?;
            Ok(Box::new(stream) as Connection)
        };
        connecting.await.map_err(|error: io::Error| {
            io::Error::new(error.kind(), format!("connecting to {url}: {error}"))
        })
    }
}
