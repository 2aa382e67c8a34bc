//! The client side of one HTTP/2 connection, as the transport of generated gRPC clients.
//!
//! This client uses h2 directly instead of hyper's client. hyper passes each request through three tasks, sends the
//! headers before it reads the body, and polls each message of a stream twice. Here, the caller hands all available
//! data to the connection at once, and only an unfinished body gets a task.

mod answer;
mod driver;
mod keep_alive;
mod request_body;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use detcd_runtime::{Connection, Network, Runtime};
use futures_util::future::BoxFuture;
use futures_util::task::AtomicWaker;
use tonic::body::Body;
use tower_service::Service;

use self::answer::Answering;
use self::driver::Driver;
use self::keep_alive::KeepAliveTimer;

pub use self::answer::ResponseBody;

/// Detects a dead peer: the client pings after `interval` without incoming data, and closes the connection if no pong
/// arrives within `timeout`. A ping that may wait behind much data gets more time.
#[derive(Debug, Clone, Copy)]
pub struct KeepAlive {
    pub interval: Duration,
    pub timeout: Duration,
    /// Whether to send pings while no request is running. Use this only for peer URLs, because client URLs rate-limit
    /// such pings.
    pub while_idle: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum ChannelError {
    #[error("connecting to {address}: {source}")]
    Connect { address: String, source: io::Error },
    /// The connection ended during the HTTP/2 handshake.
    #[error("HTTP/2 handshake with {address}: {source}")]
    Handshake { address: String, source: h2::Error },
}

/// Why a request has no complete response.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    #[error("the connection was given up: no answer to a ping in time")]
    Silent,
    /// The connection ended, or the peer cancelled this request.
    #[error("HTTP/2: {0}")]
    Http2(#[source] h2::Error),
}

/// An HTTP/2 connection. Clones share the connection. A closed channel never reconnects.
#[derive(Debug, Clone)]
pub struct Channel {
    sender: h2::client::SendRequest<Bytes>,
    state: Arc<State>,
    spawn: fn(BoxFuture<'static, ()>),
    headers: Vec<(http::HeaderName, http::HeaderValue)>,
}

/// The shared state of a connection and its requests.
#[derive(Debug, Default)]
struct State {
    /// Number of requests without a complete response.
    running: AtomicUsize,
    /// Wakes the connection's background task when a request starts on an idle connection, so that the task starts the
    /// keep-alive timer. h2's own wake-up for a new request is not enough: it does not happen while sending is blocked.
    driver: AtomicWaker,
    /// The connection accepts no more requests.
    is_closed: AtomicBool,
    is_silent: AtomicBool,
}

impl State {
    fn error(&self, error: h2::Error) -> RequestError {
        if self.is_silent.load(Ordering::Relaxed) {
            RequestError::Silent
        } else {
            RequestError::Http2(error)
        }
    }
}

/// Counts a request as running until this guard is dropped.
#[derive(Debug)]
struct Running(Arc<State>);

impl Running {
    fn new(state: &Arc<State>) -> Self {
        if state.running.fetch_add(1, Ordering::AcqRel) == 0 {
            state.driver.wake();
        }
        Self(Arc::clone(state))
    }

    fn error(&self, error: h2::Error) -> RequestError {
        self.0.error(error)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.running.fetch_sub(1, Ordering::AcqRel);
    }
}

impl Channel {
    /// Adds `header` to every request through this clone.
    pub fn with_header(self, header: Option<(http::HeaderName, http::HeaderValue)>) -> Self {
        self.with_headers(header)
    }

    /// Like [`Self::with_header`], for several headers.
    pub fn with_headers(
        self,
        headers: impl IntoIterator<Item = (http::HeaderName, http::HeaderValue)>,
    ) -> Self {
        Self { headers: headers.into_iter().collect(), ..self }
    }

    /// Whether the connection accepts no more requests: it has ended, or will end after the running requests.
    pub fn is_closed(&self) -> bool {
        self.state.is_closed.load(Ordering::Relaxed)
    }

    /// How many requests the peer lets run at once. Further requests wait.
    pub fn streams_max(&self) -> usize {
        self.sender.current_max_send_streams()
    }
}

/// Flow-control window of a stream in bytes.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// Flow-control window of the connection in bytes.
const CONNECTION_WINDOW_BYTES: u32 = 1 << 22;
/// Maximum size of all headers of a response.
const HEADERS_BYTES_MAX: u32 = 1 << 14;
/// Maximum number of unsent bytes of a request.
const SEND_BUFFER_BYTES: usize = 1 << 20;
/// Maximum number of concurrent requests until the peer announces its own limit.
const STREAMS_BEFORE_SETTINGS: usize = 100;

/// Connects to `address` (`host:port`).
pub async fn connect<R: Runtime>(
    network: &dyn Network,
    address: &str,
    keep_alive: KeepAlive,
) -> Result<Channel, ChannelError> {
    connect_with_window::<R>(network, address, keep_alive, STREAM_WINDOW_BYTES).await
}

pub async fn connect_with_window<R: Runtime>(
    network: &dyn Network,
    address: &str,
    keep_alive: KeepAlive,
    stream_window_bytes: u32,
) -> Result<Channel, ChannelError> {
    let stream = network
        .connect(address)
        .await
        .map_err(|source| ChannelError::Connect { address: address.to_owned(), source })?;
    connect_over_with_window::<R>(stream, address, keep_alive, stream_window_bytes).await
}

/// Opens a channel on an existing stream. `address` appears only in errors.
pub async fn connect_over<R: Runtime>(
    stream: Connection,
    address: &str,
    keep_alive: KeepAlive,
) -> Result<Channel, ChannelError> {
    connect_over_with_window::<R>(stream, address, keep_alive, STREAM_WINDOW_BYTES).await
}

/// Like [`connect_over`], with a flow-control window for each response.
pub async fn connect_over_with_window<R: Runtime>(
    stream: Connection,
    address: &str,
    keep_alive: KeepAlive,
    stream_window_bytes: u32,
) -> Result<Channel, ChannelError> {
    let (stream, traffic) = driver::listened(stream);
    let (sender, connection) = h2::client::Builder::new()
        .enable_push(false)
        // Data for a cancelled call counts as an error, and a proxy may cancel many calls of one careless client.
        .max_local_error_reset_streams(None)
        .initial_window_size(stream_window_bytes)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .initial_max_send_streams(STREAMS_BEFORE_SETTINGS)
        .max_header_list_size(HEADERS_BYTES_MAX)
        .max_send_buffer_size(SEND_BUFFER_BYTES)
        .handshake(stream)
        .await
        .map_err(|source| ChannelError::Handshake { address: address.to_owned(), source })?;
    let state = Arc::<State>::default();
    let life_signs = KeepAliveTimer::<R>::new(keep_alive);
    drop(R::spawn(Driver::new(connection, life_signs, traffic, Arc::clone(&state))));
    Ok(Channel { sender, state, spawn: |task| drop(R::spawn(task)), headers: Vec::new() })
}

impl Service<http::Request<Body>> for Channel {
    type Response = http::Response<ResponseBody>;
    type Error = RequestError;
    type Future = Answering;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), RequestError>> {
        self.sender.poll_ready(context).map_err(|error| {
            // The peer has sent GOAWAY, or no stream id is left, so the connection never accepts a request again.
            self.state.is_closed.store(true, Ordering::Relaxed);
            self.state.error(error)
        })
    }

    fn call(&mut self, request: http::Request<Body>) -> Answering {
        let (mut head, body) = request.into_parts();
        head.headers.extend(self.headers.iter().cloned());
        let request = http::Request::from_parts(head, ());
        // The request is counted before it is sent, because the driver runs the keep-alive timer only while a request
        // is running.
        let running = Running::new(&self.state);
        let begun = self.sender.send_request(request, false);
        Answering::new(begun, body, running, self.spawn)
    }
}
