//! Connections to other members, with or without TLS.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use detcd_config::Url;
use detcd_runtime::{Connection, Network, Runtime, UNIX_PREFIX, forward_writes};
use detcd_telemetry::throttle_by_cause::CauseThrottle;
use futures_util::future::ready;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::io::{AsyncRead, ReadBuf};
use tokio_rustls::TlsConnector;

use super::credentials::Credentials;

/// Connects to URLs. Clones share the certificates.
#[derive(Clone)]
pub struct Dialer {
    network: Arc<dyn Network>,
    credentials: Credentials,
    log_throttle: CauseThrottle,
}

impl Dialer {
    pub fn new(network: Arc<dyn Network>, credentials: Credentials) -> Self {
        Self { network, credentials, log_throttle: CauseThrottle::default() }
    }

    pub fn network(&self) -> &dyn Network {
        &*self.network
    }

    /// Connects, and verifies the server if the URL uses TLS. The caller sets the timeout.
    pub async fn connect<R: Runtime>(&self, url: &Url) -> io::Result<Connection> {
        self.connect_within::<R>(url, None).await
    }

    /// Like [`connect`](Self::connect). `accept_timeout` limits the wait until an address accepts.
    pub async fn connect_within<R: Runtime>(
        &self,
        url: &Url,
        accept_timeout: Option<Duration>,
    ) -> io::Result<Connection> {
        let connecting = async {
            let connection = match accept_timeout {
                // Without the box, the compiler cannot prove that the futures of callers are `Send`.
                Some(limit) => self.open_within::<R>(url, limit).boxed().await?,
                None => self.network.connect(&url.address()).await?,
            };
            if !url.is_secure() {
                return Ok(connection);
            }
            let name = super::server_name(url.host())?;
            let set = self.credentials.current::<R>().await.map_err(io::Error::other)?;
            let report = self.reporter::<R>(url);
            let stream = TlsConnector::from(set.client.clone()).connect(name, connection).await;
            let connection = stream.inspect_err(&report)?;
            Ok(Box::new(Unconfirmed { connection, report: Some(Box::new(report)) }) as Connection)
        };
        connecting.await.map_err(|error: io::Error| {
            io::Error::new(error.kind(), format!("connecting to {url}: {error}"))
        })
    }

    /// The name is resolved outside the limit, because a lookup may be slow and cannot be cancelled.
    async fn open_within<R: Runtime>(&self, url: &Url, limit: Duration) -> io::Result<Connection> {
        let address = url.address();
        let port = address.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
        let addresses = match port.filter(|_| !address.starts_with(UNIX_PREFIX)) {
            None => vec![address],
            Some(port) => match self.network.addresses_of(url.host()).await {
                Ok(ips) => ips.iter().map(|ip| SocketAddr::new(*ip, port).to_string()).collect(),
                Err(error) if error.kind() == io::ErrorKind::Unsupported => vec![address],
                Err(error) => return Err(error),
            },
        };
        let attempts = addresses.iter().map(|address| self.network.connect(address));
        let attempts: FuturesUnordered<_> = attempts.collect();
        let mut opened = attempts.filter_map(|attempt| ready(attempt.ok()));
        let first = R::timeout(limit, opened.next()).await.ok().flatten();
        first.ok_or_else(|| io::Error::other("no address accepted the connection in time"))
    }

    /// Returns a function that logs an error if it comes from TLS and not from the network.
    fn reporter<R: Runtime>(&self, url: &Url) -> impl Fn(&io::Error) + Send + use<R> {
        let (log_throttle, url) = (self.log_throttle.clone(), url.clone());
        move |error| {
            let Some(error) = error.get_ref().and_then(|inner| inner.downcast_ref()) else {
                return;
            };
            let message = match error {
                rustls::Error::AlertReceived(_) => {
                    "the server refused the TLS handshake; its log names the reason"
                }
                rustls::Error::InvalidMessage(_) => {
                    "the TLS handshake failed; the server may not use TLS"
                }
                _ => "the TLS handshake failed",
            };
            if let Some(skipped) = log_throttle.due(&format!("{url} {error}"), R::wall_clock()) {
                tracing::warn!(%url, %error, skipped, "{message}");
            }
        }
    }
}

type Report = Box<dyn Fn(&io::Error) + Send>;

/// Reports the failure of the first read. In TLS 1.3, a client learns only then that its certificate was refused.
struct Unconfirmed<C> {
    connection: C,
    report: Option<Report>,
}

impl<C: AsyncRead + Unpin> AsyncRead for Unconfirmed<C> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = std::task::ready!(Pin::new(&mut self.connection).poll_read(context, buffer));
        if let (Some(report), Err(error)) = (self.report.take(), &read) {
            report(error);
        }
        Poll::Ready(read)
    }
}

forward_writes!(Unconfirmed);
