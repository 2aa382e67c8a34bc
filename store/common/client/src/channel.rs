//! A gRPC channel to one member at a time.

use std::convert::identity;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use std::{fmt, io};

use detcd_runtime::Network as _;
use detcd_runtime::tokio::{TcpNetwork, TokioRuntime};
use detcd_transport::{self as grpc, KeepAlive, RequestError};
use futures_util::future::{BoxFuture, poll_fn};
use http::uri::{Authority, Scheme};
use http::{Request, Response, Uri};
use http_body_util::BodyExt;
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::StdError;
use tower_service::Service;

use crate::endpoint::{self, EndpointError};
use crate::failover::Failover;
use crate::health::Health;
use crate::login::Login;
use crate::{Client, Stream};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// By default, members close connections that ping more often than every five seconds.
const KEEP_ALIVE: KeepAlive = KeepAlive {
    interval: Duration::from_secs(6),
    timeout: Duration::from_secs(3),
    while_idle: false,
};

type Connector = dyn Fn(String) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> + Send + Sync;

/// Receives the response to one call, and returns the response for the caller. It is dropped if no response arrives.
pub type OnResponse = Box<dyn FnOnce(Response<Body>) -> Response<Body> + Send>;

type Interceptor = dyn Fn(Request<Body>) -> (Request<Body>, OnResponse) + Send + Sync;

type Relay = dyn Fn(Request<Body>) -> BoxFuture<'static, Response<Body>> + Send + Sync;

/// A channel for any tonic client. It connects at the first call, and clones share the connection.
///
/// The channel moves to the next member when the connection breaks, the member responds with `Unavailable` or
/// refuses a call as a learner, or a caller stops waiting for a response. Open streams stay with their member. The
/// channel never repeats a request that may have taken effect.
#[derive(Clone)]
pub struct Channel {
    failover: Arc<Failover<TokioRuntime, Authority, Connection>>,
    connector: Arc<Connector>,
    interceptor: Option<Arc<Interceptor>>,
    relay: Option<Arc<Relay>>,
}

#[derive(Clone)]
struct Connection {
    endpoint: Authority,
    sender: grpc::Channel,
    health: Health,
}

impl Connection {
    fn is_usable(&self) -> bool {
        // Only a poll reveals that the member has sent GOAWAY.
        let ready = self.sender.clone().poll_ready(&mut Context::from_waker(Waker::noop()));
        !(self.health.has_failed()
            || self.sender.is_closed()
            || matches!(ready, Poll::Ready(Err(_))))
    }
}

impl Channel {
    /// A channel over plain TCP. It tries the endpoints in a random order, so that clients spread over the members.
    pub fn tcp(endpoints: impl IntoIterator<Item: AsRef<str>>) -> Result<Self, EndpointError> {
        let (mut endpoints, random) = (Vec::from_iter(endpoints), RandomState::new());
        endpoints.sort_by_key(|endpoint| random.hash_one(endpoint.as_ref()));
        Self::with_connector(endpoints, |address| async move { TcpNetwork.connect(&address).await })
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
        let endpoints = parsed.collect::<Result<Vec<_>, _>>()?;
        if endpoints.is_empty() {
            return Err(EndpointError::Missing);
        }
        let connector: Arc<Connector> = Arc::new(move |address| Box::pin(connect(address)));
        Ok(Self {
            failover: Arc::new(Failover::new(endpoints, None)),
            connector,
            interceptor: None,
            relay: None,
        })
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

    /// Returns a channel that passes its calls to `relay`. Unlike an interceptor, a relay can delay a call or answer
    /// it. To send a call, `relay` passes it on to this channel.
    #[must_use]
    pub fn with_relay(
        &self,
        relay: impl Fn(Request<Body>) -> BoxFuture<'static, Response<Body>> + Send + Sync + 'static,
    ) -> Self {
        Self { relay: Some(Arc::new(relay)), interceptor: None, ..self.clone() }
    }

    /// Returns a channel whose calls act as this user. It logs in at the first call, and again when a member refuses
    /// the token. It also works while authentication is off. A wrong password fails each call.
    #[must_use]
    pub fn with_login(&self, name: impl Into<String>, password: impl Into<String>) -> Self {
        let login = Arc::new(Login::new(self.clone(), name.into(), password.into()));
        self.with_relay(move |request| {
            let login = login.clone();
            Box::pin(async move { login.send(request).await.unwrap_or_else(Status::into_http) })
        })
    }

    pub fn client(&self) -> Client {
        Client::new(self.clone(), Uri::default())
    }

    pub(crate) async fn send(self, mut request: Request<Body>) -> Result<Response<Body>, StdError> {
        if let Some(relay) = &self.relay {
            let (request, on_response) = self.intercept(request);
            return Ok(on_response(relay(request).await));
        }
        let Connection { endpoint, mut sender, health } = self.connection().await?;
        let mut uri = request.uri().clone().into_parts();
        (uri.scheme, uri.authority) = (Some(Scheme::HTTP), Some(endpoint.clone()));
        *request.uri_mut() = Uri::from_parts(uri)?;
        let (request, on_response) = self.intercept(request);

        let mut call = health.begin_call();
        let broken = move |error: RequestError| {
            health.fail();
            Status::unavailable(format!("the connection to {endpoint} broke: {error}"))
        };
        poll_fn(|task| sender.poll_ready(task)).await.map_err(&broken)?;
        let (head, body) = sender.call(request).await.map_err(&broken)?.into_parts();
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

    fn intercept(&self, request: Request<Body>) -> (Request<Body>, OnResponse) {
        match &self.interceptor {
            Some(intercept) => intercept(request),
            None => (request, Box::new(identity)),
        }
    }

    async fn connection(&self) -> Result<Connection, Status> {
        let dial = |endpoint: Authority| async move {
            match timeout(CONNECT_TIMEOUT, self.connect(&endpoint)).await {
                Ok(Ok(sender)) => Ok(Connection { endpoint, sender, health: Health::default() }),
                Ok(Err(error)) => Err(format!("{endpoint}: {error}")),
                Err(_) => Err(format!("{endpoint}: timed out")),
            }
        };
        self.failover.connection(Connection::is_usable, dial).await.map_err(|errors| {
            Status::unavailable(format!("no member is reachable: {}", errors.join("; ")))
        })
    }

    async fn connect(&self, endpoint: &Authority) -> Result<grpc::Channel, StdError> {
        let stream = (self.connector)(endpoint.to_string()).await?;
        Ok(grpc::connect_over::<TokioRuntime>(stream, endpoint.as_str(), KEEP_ALIVE).await?)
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
        out.debug_struct("Channel")
            .field("endpoints", &self.failover.endpoints())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::Channel;

    /// Clients with the same list of endpoints spread their connections over all members (S11).
    #[test]
    fn channels_start_at_different_members() {
        let first =
            |_| Channel::tcp(["a:1", "b:1", "c:1"]).unwrap().failover.endpoints()[0].to_string();
        assert_eq!((0..200).map(first).collect::<BTreeSet<_>>().len(), 3);
    }
}
