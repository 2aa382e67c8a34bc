//! Accepts connections, and serves each of them in its own task.

use std::io;
use std::time::Duration;

use detcd_budget::Budget;
use detcd_runtime::stop::Stop;
use detcd_runtime::tasks::Tasks;
use detcd_runtime::{Connection, Listener, Network, Runtime};
use detcd_telemetry::throttle::Throttle;
use detcd_telemetry::throttle_by_cause::CauseThrottle;
use detcd_tls::Acceptor;
use openraft_rt::Select2;

use super::connection::{self, CertificateUser};
use super::connection_limit::{Admission, Place};
use super::first_byte;
use super::handler::Handler;

/// Maximum number of unfinished TLS handshakes. At the limit, a new connection aborts the oldest handshake.
const HANDSHAKES_MAX: usize = 512;

#[derive(Debug, Clone, Copy)]
pub struct ServerOptions {
    /// Connection limit across all addresses. At the limit, a new connection evicts the oldest one that has not carried
    /// a request yet, or is refused if there is none.
    pub connections_max: usize,
    /// Maximum number of concurrent streams on an HTTP/2 connection.
    pub concurrent_streams_max: u32,
    /// Idle time before the server pings an HTTP/2 client.
    pub keep_alive_interval: Duration,
    /// The server closes a connection if a ping is not answered within this time.
    pub keep_alive_timeout: Duration,
    /// Minimum interval between pings of a client. A client that pings more often is disconnected. `None` for no
    /// minimum.
    pub ping_distance: Option<Duration>,
    /// Timeout for the HTTP/2 preface or the HTTP/1 request line after the connection is opened.
    pub opening_timeout: Duration,
    /// Timeout for the first request after the connection is opened.
    pub unused_timeout: Duration,
    /// The server closes a connection if the client accepts no data for this time.
    pub write_timeout: Duration,
    /// Timeout for the headers of an HTTP/1 request.
    pub header_read_timeout: Duration,
}

impl Default for ServerOptions {
    fn default() -> Self {
        Self {
            connections_max: 65_536,
            concurrent_streams_max: u32::MAX,
            keep_alive_interval: Duration::from_secs(2 * 60 * 60),
            keep_alive_timeout: Duration::from_secs(20),
            ping_distance: None,
            opening_timeout: Duration::from_secs(2 * 60),
            unused_timeout: Duration::from_secs(10 * 60),
            write_timeout: Duration::from_secs(2 * 60),
            header_read_timeout: Duration::from_secs(5 * 60),
        }
    }
}

/// Serves one handler on any number of addresses.
#[derive(Clone)]
pub struct Server {
    handler: Handler,
    options: ServerOptions,
    admission: Admission,
    /// Performs the TLS handshakes; `None` if this server does not use TLS.
    tls: Option<Acceptor>,
    handshakes: Admission,
    /// The options for clients without TLS, if this server uses TLS and serves them too.
    plain: Option<ServerOptions>,
    log_throttle: CauseThrottle,
    budget: Option<Budget>,
}

impl Server {
    pub fn new(handler: Handler, options: ServerOptions) -> Self {
        Self {
            handler,
            options,
            admission: Admission::new(options.connections_max),
            tls: None,
            handshakes: Admission::new(HANDSHAKES_MAX),
            plain: None,
            log_throttle: CauseThrottle::default(),
            budget: None,
        }
    }

    /// Gives each connection an [`Account`](detcd_budget::Account), which its requests carry as an extension.
    #[must_use]
    pub fn with_budget(self, budget: Budget) -> Self {
        Self { budget: Some(budget), ..self }
    }

    /// Returns a TLS-enabled copy that shares this server's connection limits.
    pub fn secured(&self, tls: Acceptor) -> Self {
        Self { tls: Some(tls), ..self.clone() }
    }

    /// Returns a copy that also serves the clients of `plain`, which use no TLS, on the same addresses.
    pub fn shared_with(&self, plain: &Self) -> Self {
        Self { plain: Some(plain.options), ..self.clone() }
    }

    /// Returns a copy without a minimum interval between pings.
    pub fn allowing_pings(&self) -> Self {
        Self { options: ServerOptions { ping_distance: None, ..self.options }, ..self.clone() }
    }

    /// Returns a copy that uses `handler` and shares this server's connection limits.
    pub fn with_handler(&self, handler: Handler) -> Self {
        Self { handler, ..self.clone() }
    }

    /// Whether this server or one of its clones has a connection. An unfinished TLS handshake counts.
    pub fn has_connections(&self) -> bool {
        !self.admission.is_empty()
    }

    /// Binds `address`, serves it in its own task, and returns the address with its actual port.
    ///
    /// After the stop signal, no new connection is accepted, and each connection ends after its running requests. The
    /// task ends after the last connection.
    pub async fn listen<R: Runtime>(
        &self,
        network: &dyn Network,
        address: &str,
        tasks: &Tasks<R>,
    ) -> io::Result<String> {
        let listener = network.listen(address).await?;
        let address = listener.local_address();
        let (server, stop) = (self.clone(), tasks.stop().clone());
        tasks.spawn(async move {
            server.accept::<R>(listener, stop).await;
            server.admission.emptied().await;
        });
        Ok(address)
    }

    async fn accept<R: Runtime>(&self, listener: Box<dyn Listener>, stop: Stop) {
        let mut pause = Pause::default();
        let (mut failures, mut refusals) = (Throttle::<R>::default(), Throttle::<R>::default());
        loop {
            let (connection, client) = match R::select2(stop.stopped(), listener.accept()).await {
                Select2::First(()) => return,
                Select2::Second(Ok(accepted)) => accepted,
                Select2::Second(Err(error)) => {
                    if failures.is_due() {
                        tracing::warn!(%error, "cannot accept connections; trying again");
                    }
                    // The process has probably run out of file descriptors, so close an unused connection to free one.
                    self.admission.evict_oldest();
                    R::sleep(pause.next()).await;
                    continue;
                }
            };
            pause = Pause::default();
            if !self.budget.as_ref().is_none_or(Budget::admits_connection) {
                if refusals.is_due() {
                    tracing::warn!("refusing clients: almost no memory is free");
                }
                continue;
            }
            let Some(place) = self.admission.enter().await else {
                if refusals.is_due() {
                    let connections_max = self.options.connections_max;
                    tracing::warn!(
                        connections_max,
                        "refusing clients: all connections are in use; the limit on open files allows no more"
                    );
                }
                continue;
            };
            drop(R::spawn(self.clone().serve::<R>(connection, client, stop.clone(), place)));
        }
    }

    async fn serve<R: Runtime>(
        self,
        connection: Connection,
        client: String,
        stop: Stop,
        place: Place,
    ) {
        let (opened, options) = match &self.tls {
            None => ((connection, None), self.options),
            Some(tls) => {
                let given_up = R::select2(stop.stopped(), place.evicted());
                let opening = self.open::<R>(tls, connection, &client);
                match R::select2(Box::pin(given_up), Box::pin(opening)).await {
                    Select2::Second(Some(opened)) => opened,
                    Select2::First(_) | Select2::Second(None) => return,
                }
            }
        };
        let account = self.budget.map(|budget| budget.account(&client)).unwrap_or_default();
        let log_throttle = self.log_throttle;
        let report = move |error: &str| {
            if let Some(skipped) = log_throttle.due(error, R::wall_clock()) {
                tracing::warn!(client, error, skipped, "a client violated the rules of HTTP/2");
            }
        };
        connection::serve::<R>(opened, self.handler, options, stop, place, account, report).await;
    }

    /// Prepares a connection to a port with TLS. Returns `None` if the client is refused or gone.
    async fn open<R: Runtime>(
        &self,
        tls: &Acceptor,
        mut connection: Connection,
        client: &str,
    ) -> Option<((Connection, Option<CertificateUser>), ServerOptions)> {
        if let Some(plain) = self.plain {
            let is_tls;
            let sniffing = R::timeout(plain.opening_timeout, first_byte::sniff(connection));
            (connection, is_tls) = sniffing.await.ok()?.ok()?;
            if !is_tls {
                return Some(((connection, None), plain));
            }
        }
        let place = self.handshakes.enter().await?;
        let accepting = Box::pin(tls.accept::<R>(connection, client));
        let error = match R::select2(Box::pin(place.evicted()), accepting).await {
            Select2::First(()) => io::Error::other("too many TLS handshakes are in progress"),
            Select2::Second(Err(error)) => error,
            Select2::Second(Ok(accepted)) => {
                let user = accepted.user.map(|user| CertificateUser(user.into()));
                return Some(((accepted.connection, user), self.options));
            }
        };
        self.log_rejection::<R>(client, &error);
        None
    }

    fn log_rejection<R: Runtime>(&self, client: &str, error: &io::Error) {
        use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
        // Load balancers probe a port by connecting and closing.
        let is_aborted = matches!(error.kind(), UnexpectedEof | ConnectionReset | BrokenPipe);
        let error = match is_aborted {
            true => "the client closed the connection during the TLS handshake".to_owned(),
            false => error.to_string(),
        };
        match self.log_throttle.due(&error, R::wall_clock()) {
            Some(skipped) if is_aborted => {
                tracing::info!(client, error, skipped, "rejected connection")
            }
            Some(skipped) => tracing::warn!(client, error, skipped, "rejected connection"),
            None => tracing::debug!(client, error, "rejected connection"),
        }
    }
}

/// Exponential backoff between failed attempts to accept a connection.
struct Pause(Duration);

impl Default for Pause {
    fn default() -> Self {
        Self(Duration::from_millis(5))
    }
}

impl Pause {
    fn next(&mut self) -> Duration {
        let now = self.0;
        self.0 = (2 * now).min(Duration::from_secs(1));
        now
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use detcd_runtime::Connection;
    use detcd_runtime::tokio::TokioRuntime;
    use futures_util::future::BoxFuture;
    use openraft_rt::{AsyncRuntime, Instant};

    use super::*;

    /// A listener that always fails as if the process had run out of file descriptors.
    struct Exhausted(Arc<AtomicUsize>);

    impl Listener for Exhausted {
        fn accept(&self) -> BoxFuture<'_, io::Result<(Connection, String)>> {
            self.0.fetch_add(1, Ordering::Relaxed);
            // 24 is `EMFILE`: the process has too many open files.
            Box::pin(async { Err(io::Error::from_raw_os_error(24)) })
        }

        fn local_address(&self) -> String {
            String::new()
        }
    }

    #[tokio::test]
    async fn a_failed_accept_is_retried_with_backoff() {
        let handler = Handler::new(axum::Router::new());
        let server = Server::new(handler, ServerOptions::default());
        let (attempts, stop) = (Arc::default(), Stop::default());
        let listener = Box::new(Exhausted(Arc::clone(&attempts)));
        let begin = <TokioRuntime as AsyncRuntime>::Instant::now();
        let mut accepting = std::pin::pin!(server.accept::<TokioRuntime>(listener, stop));
        while attempts.load(Ordering::Relaxed) < 5 {
            let step = TokioRuntime::timeout(Duration::from_millis(1), &mut accepting);
            step.await.expect_err("the listener keeps running");
            assert!(begin.elapsed() < Duration::from_secs(60), "the listener does not try again");
        }
        assert!(begin.elapsed() >= Duration::from_millis(5 + 10 + 20 + 40));
        let mut pause = Pause::default();
        let pauses = [(); 10].map(|()| pause.next().as_millis());
        assert_eq!(pauses, [5, 10, 20, 40, 80, 160, 320, 640, 1_000, 1_000]);
    }
}
