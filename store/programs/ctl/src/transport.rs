//! Connects to endpoints over TCP or Unix sockets, with or without TLS.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use detcd_client::tls::Trust;
use detcd_runtime::tokio::{TcpNetwork, TokioRuntime};
use detcd_runtime::{Connection, Network as _};
use detcd_transport::{self as grpc, Channel, ChannelError, KeepAlive};
use http::Uri;
use openraft_rt::AsyncRuntime;
use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls::pki_types::CertificateDer;
use tokio::net::UnixStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::cli::Global;
use crate::endpoint::{Address, Endpoint, Security};
use crate::failure::Result;
use crate::message_limits::Inspection;
use crate::{tls, tls_verdict};

const PING_INTERVAL_MIN: Duration = Duration::from_secs(10);

/// How to connect, from the global flags.
#[derive(Debug, Clone)]
pub(crate) struct Transport {
    /// The TLS configuration from the flags; `None` if no flag enables TLS.
    tls: Option<Arc<ClientConfig>>,
    /// With secure SRV discovery, the domain to verify server certificates against. The discovered host names are not
    /// used for this, because they are only as trustworthy as the DNS.
    server_name: Option<String>,
    dial_timeout: Duration,
    keep_alive: KeepAlive,
    pub(crate) inspection: Inspection,
}

/// The HTTP version to request through ALPN, because a server may offer both on one port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    Http1,
    Http2,
}

impl Transport {
    /// Fails if the certificate files in the flags cannot be loaded.
    pub(crate) fn new(global: &Global) -> Result<Self> {
        let domain = global.discovery_srv.trim_end_matches('.');
        let verifies_domain = !domain.is_empty() && !global.insecure_discovery;
        // Servers disconnect clients that ping too often. grpc-go enforces the same minimum interval.
        let interval = global.keepalive_time.max(PING_INTERVAL_MIN);
        Ok(Self {
            tls: tls::config(global)?.map(Arc::new),
            server_name: verifies_domain.then(|| domain.to_owned()),
            // Zero means no limit of its own.
            dial_timeout: if global.dial_timeout.is_zero() {
                global.limit()
            } else {
                global.dial_timeout
            },
            inspection: Inspection::new(global),
            keep_alive: KeepAlive {
                interval,
                timeout: global.keepalive_timeout,
                while_idle: false,
            },
        })
    }

    pub(crate) fn uses_tls(&self, endpoint: &str) -> bool {
        match Endpoint::parse(endpoint).map(|endpoint| endpoint.security) {
            Ok(Security::Tls) => true,
            Ok(Security::ByFlags) => self.tls.is_some(),
            Ok(Security::Plain) | Err(_) => false,
        }
    }

    /// Returns a channel for gRPC and the origin of its requests.
    pub(crate) async fn connect(&self, endpoint: &str) -> Result<(Channel, Uri), String> {
        let dialer = self.dialer(endpoint, Protocol::Http2)?;
        let scheme = if dialer.tls.is_some() { "https" } else { "http" };
        let origin = Uri::try_from(format!("{scheme}://{}", dialer.endpoint.authority()));
        let origin = origin.map_err(|error| format!("{endpoint}: {error}"))?;
        let connecting = async {
            let failed = |source| ChannelError::Connect { address: endpoint.to_owned(), source };
            let begin =
                |stream| grpc::connect_over::<TokioRuntime>(stream, endpoint, self.keep_alive);
            let stream = dialer.connect().await.map_err(failed)?;
            if dialer.tls.is_none() {
                return begin(stream).await;
            }
            let (stream, verdict) = tls_verdict::observe(stream);
            let channel = begin(stream).await?;
            verdict.await.map(|()| channel).map_err(failed)
        };
        match TokioRuntime::timeout(self.dial_timeout, connecting).await {
            Ok(Ok(channel)) => Ok((channel, origin)),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err(format!("connecting to {endpoint} took too long")),
        }
    }

    /// Returns a byte stream to the server.
    pub(crate) async fn stream(
        &self,
        endpoint: &str,
        protocol: Protocol,
    ) -> Result<Connection, String> {
        let dialer = self.dialer(endpoint, protocol)?;
        match TokioRuntime::timeout(self.dial_timeout, dialer.connect()).await {
            Ok(connected) => connected.map_err(|error| format!("{endpoint}: {error}")),
            Err(_) => Err(format!("connecting to {endpoint} took too long")),
        }
    }

    /// Returns the certificate chain that the server presents. It is empty for an endpoint without TLS.
    pub(crate) async fn certificates(
        &self,
        endpoint: &str,
    ) -> Result<Vec<CertificateDer<'static>>, String> {
        let mut dialer = self.dialer(endpoint, Protocol::Http2)?;
        let Some(mut tls) = dialer.tls.take() else { return Ok(Vec::new()) };
        // Force a full handshake. TLS sessions are cached by host name, so a resumed session could report the
        // certificates of another port on the same host.
        Arc::make_mut(&mut tls).resumption = Resumption::disabled();
        Arc::make_mut(&mut tls).alpn_protocols.clear();
        match TokioRuntime::timeout(self.dial_timeout, dialer.secured(&tls)).await {
            Ok(Ok(stream)) => {
                Ok(stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec())
            }
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err("connecting took too long".to_owned()),
        }
    }

    fn dialer(&self, text: &str, protocol: Protocol) -> Result<Dialer, String> {
        let mut endpoint = Endpoint::parse(text)?;
        if let Some(name) = &self.server_name {
            endpoint.server_name.clone_from(name);
        }
        let tls = match (endpoint.security, &self.tls) {
            (Security::Plain, _) | (Security::ByFlags, None) => None,
            (_, Some(tls)) => Some(ClientConfig::clone(tls)),
            // The system's CA certificates verify the server.
            (Security::Tls, None) => {
                let config = detcd_client::tls::config(Trust::SystemAnd(Vec::new()), None);
                Some(config.map_err(|error| error.to_string())?)
            }
        };
        let tls = tls.map(|mut tls| {
            tls.alpn_protocols = match protocol {
                Protocol::Http1 => vec![b"http/1.1".to_vec()],
                Protocol::Http2 => vec![b"h2".to_vec()],
            };
            Arc::new(tls)
        });
        Ok(Dialer { endpoint, tls })
    }
}

struct Dialer {
    endpoint: Endpoint,
    tls: Option<Arc<ClientConfig>>,
}

impl Dialer {
    async fn connect(&self) -> io::Result<Connection> {
        match &self.tls {
            Some(tls) => Ok(Box::new(self.secured(tls).await?)),
            None => self.plain().await,
        }
    }

    async fn plain(&self) -> io::Result<Connection> {
        let stream = match &self.endpoint.address {
            Address::Tcp(address) => TcpNetwork.connect(address).await?,
            Address::Unix(path) => Box::new(UnixStream::connect(path).await?),
        };
        Ok(stream)
    }

    async fn secured(&self, tls: &Arc<ClientConfig>) -> io::Result<TlsStream<Connection>> {
        let stream = self.plain().await?;
        let name = detcd_tls::server_name(&self.endpoint.server_name)?;
        let connecting = TlsConnector::from(Arc::clone(tls)).connect(name, stream);
        connecting.await.map_err(tls::explained)
    }
}
