//! A gRPC channel to one member at a time.

use std::convert::identity;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, io};

use futures_util::future::BoxFuture;
use http::uri::{Authority, Scheme};
use http::{Request, Response, Uri};
use http_body_util::BodyExt;
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::StdError;
use tower_service::Service;

use crate::Client;
use crate::endpoint::{self, EndpointError};
use crate::health::Health;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// By default, members close connections that ping more often than every five seconds.
const PING_INTERVAL: Duration = Duration::from_secs(6);
const PING_TIMEOUT: Duration = Duration::from_secs(3);

/// A byte stream, such as a TCP or TLS connection.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Stream for T {}

type Connector = dyn Fn(String) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> + Send + Sync;

/// Receives the response to one call, and returns the response for the caller. It is dropped if no response arrives.
pub type OnResponse = Box<dyn FnOnce(Response<Body>) -> Response<Body> + Send>;

type Interceptor = dyn Fn(Request<Body>) -> (Request<Body>, OnResponse) + Send + Sync;

/// A channel for any tonic client. It connects at the first call, and clones share the connection.
///
/// The channel moves to the next member when the connection breaks, the member responds with `Unavailable` or
/// refuses a call as a learner, or a caller stops waiting for a response. Open streams stay with their member. The
/// channel never sends a request twice, because a failed write may have taken effect.
#[derive(Clone)]
pub struct Channel {
    endpoints: Arc<[Authority]>,
    connector: Arc<Connector>,
    interceptor: Option<Arc<Interceptor>>,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    connection: Option<Connection>,
    next_endpoint: usize,
}

#[derive(Clone)]
struct Connection {
    endpoint: Authority,
    sender: SendRequest<Body>,
    health: Health,
}

impl Channel {
    /// A channel over plain TCP. It tries the endpoints in a random order, so that clients spread over the members.
    pub fn tcp(endpoints: impl IntoIterator<Item: AsRef<str>>) -> Result<Self, EndpointError> {
        let (mut endpoints, random) = (Vec::from_iter(endpoints), RandomState::new());
        endpoints.sort_by_key(|endpoint| random.hash_one(endpoint.as_ref()));
        Self::with_connector(endpoints, |address| async move {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            Ok(Box::new(stream) as Box<dyn Stream>)
        })
    }

    /// A channel over the streams that `connect` opens to `host:port`. It tries the endpoints in their order.
    pub fn with_connector<F>(
        endpoints: impl IntoIterator<Item: AsRef<str>>,
        connect: impl Fn(String) -> F + Send + Sync + 'static,
    ) -> Result<Self, EndpointError>
    where
        F: Future<Output = io::Result<Box<dyn Stream>>> + Send + 'static,
    {
        let parsed = endpoints.into_iter().map(|text| endpoint::parse(text.as_ref()));
        let endpoints = parsed.collect::<Result<Arc<[Authority]>, _>>()?;
        if endpoints.is_empty() {
            return Err(EndpointError::Missing);
        }
        let connector: Arc<Connector> = Arc::new(move |address| Box::pin(connect(address)));
        Ok(Self { endpoints, connector, interceptor: None, state: Arc::default() })
    }

    /// Passes each request to `intercept` just before it is sent, for example to log calls. The URI of the request names
    /// the member that will receive it.
    #[must_use]
    pub fn with_interceptor(
        self,
        intercept: impl Fn(Request<Body>) -> (Request<Body>, OnResponse) + Send + Sync + 'static,
    ) -> Self {
        Self { interceptor: Some(Arc::new(intercept)), ..self }
    }

    pub fn client(&self) -> Client {
        Client::new(self.clone(), Uri::default())
    }

    async fn send(self, mut request: Request<Body>) -> Result<Response<Body>, StdError> {
        let Connection { endpoint, mut sender, health } = self.connection().await?;
        let mut uri = request.uri().clone().into_parts();
        (uri.scheme, uri.authority) = (Some(Scheme::HTTP), Some(endpoint.clone()));
        *request.uri_mut() = Uri::from_parts(uri)?;
        let (request, on_response): (_, OnResponse) = match &self.interceptor {
            Some(intercept) => intercept(request),
            None => (request, Box::new(identity)),
        };

        let mut call = health.begin_call();
        let broken = move |error: hyper::Error| {
            health.fail();
            Status::unavailable(format!("the connection to {endpoint} broke: {error}"))
        };
        let (head, body) = sender.send_request(request).await.map_err(&broken)?.into_parts();
        call.saw_headers(&head.headers);
        let body = body.map_err(broken).map_frame(move |frame| {
            match frame.trailers_ref() {
                Some(trailers) => call.saw_headers(trailers),
                None => call.saw_message(),
            }
            frame
        });
        Ok(on_response(Response::from_parts(head, Body::new(body))))
    }

    async fn connection(&self) -> Result<Connection, Status> {
        let mut state = self.state.lock().await;
        state.connection.take_if(|it| it.health.has_failed() || it.sender.is_closed());
        if let Some(connection) = &state.connection {
            return Ok(connection.clone());
        }
        let mut failures = Vec::new();
        for _ in 0..self.endpoints.len() {
            let endpoint = &self.endpoints[state.next_endpoint];
            // Advance the index before connecting: if this call is cancelled, the next call tries another member.
            state.next_endpoint = (state.next_endpoint + 1) % self.endpoints.len();
            match timeout(CONNECT_TIMEOUT, self.connect(endpoint)).await {
                Ok(Ok(connection)) => return Ok(state.connection.insert(connection).clone()),
                Ok(Err(error)) => failures.push(format!("{endpoint}: {error}")),
                Err(_) => failures.push(format!("{endpoint}: timed out")),
            }
        }
        Err(Status::unavailable(format!("no member is reachable: {}", failures.join("; "))))
    }

    async fn connect(&self, endpoint: &Authority) -> io::Result<Connection> {
        let stream = (self.connector)(endpoint.to_string()).await?;
        let (sender, connection) = http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_TIMEOUT)
            .handshake(TokioIo::new(stream))
            .await
            .map_err(io::Error::other)?;
        // The task's result can be ignored, because hyper also reports a connection error to every pending call.
        tokio::spawn(connection);
        Ok(Connection { endpoint: endpoint.clone(), sender, health: Health::default() })
    }
}

impl Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = StdError;
    type Future = BoxFuture<'static, Result<Response<Body>, StdError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.clone().send(request))
    }
}

impl fmt::Debug for Channel {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Channel").field("endpoints", &self.endpoints).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::Channel;

    /// Clients with the same list of endpoints spread their connections over all members (S11).
    #[test]
    fn channels_start_at_different_members() {
        let first = |_| Channel::tcp(["a:1", "b:1", "c:1"]).unwrap().endpoints[0].to_string();
        assert_eq!((0..200).map(first).collect::<BTreeSet<_>>().len(), 3);
    }
}
