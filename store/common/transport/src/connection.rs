//! Serves one connection.

use std::convert::Infallible;
use std::future::{Future, pending};
use std::marker::PhantomData;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Poll;
use std::time::Duration;

use detcd_budget::{Account, CONNECTION_WINDOW_BYTES};
use detcd_runtime::stop::Stop;
use detcd_runtime::{Connection, Runtime};
use futures_util::future::BoxFuture;
use hyper::body::Incoming;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use hyper_util::server::conn::auto;
use openraft_rt::{AsyncRuntime, Instant};
use tonic::body::Body;

use super::connection_limit::Place;
use super::executor::Timer;
use super::flood_guard::FloodGuard;
use super::floods::Floods;
use super::handler::{Answering, Handler};
use super::header_filter::HeaderFilter;
use super::paced::Paced;
use super::preface_timeout::PrefaceTimeout;
use super::server::ServerOptions;
use super::streams::{Opener, Streams};
use super::write_buffer::WriteBuffer;
use super::write_timeout::WriteTimeout;
use super::{call, deadline};

/// A request extension with the common name from the client's certificate. Absent if the certificate names no user.
#[derive(Debug, Clone)]
pub struct CertificateUser(pub Arc<str>);

/// A request extension that marks requests received over TLS.
#[derive(Debug, Clone, Copy)]
pub struct Secured;

/// A request extension for HTTP/1 protocol upgrades, such as web sockets. The connection's own task runs the new
/// protocol, so the connection still counts towards the server's limit and ends when the server stops.
#[derive(Clone, Default)]
pub struct AfterUpgrade(Arc<Mutex<Option<BoxFuture<'static, ()>>>>);

impl AfterUpgrade {
    pub fn run(&self, protocol: BoxFuture<'static, ()>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(protocol);
    }

    fn take(&self) -> Option<BoxFuture<'static, ()>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}

/// Passes the requests of a connection to the handler.
struct Requests<R> {
    handler: Handler,
    secured: Option<Secured>,
    user: Option<CertificateUser>,
    place: Arc<Place>,
    account: Account,
    after_upgrade: AfterUpgrade,
    runtime: PhantomData<fn() -> R>,
}

impl<R: Runtime> hyper::service::Service<http::Request<Incoming>> for Requests<R> {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Answering;

    fn call(&self, mut request: http::Request<Incoming>) -> Answering {
        if let Some(secured) = self.secured {
            request.extensions_mut().insert(secured);
        }
        if let Some(user) = &self.user {
            request.extensions_mut().insert(user.clone());
        }
        if !self.account.is_unlimited() {
            request.extensions_mut().insert(self.account.clone());
        }
        if !self.place.take_request() {
            Box::pin(pending())
        } else if call::is_call(&request) {
            deadline::within_deadline::<R, _>(request, |request| self.handler.answer(request))
        } else {
            if request.extensions().get::<OnUpgrade>().is_some() {
                request.extensions_mut().insert(self.after_upgrade.clone());
            }
            self.handler.answer(request)
        }
    }
}

/// Maximum size of all headers of an HTTP/2 request, as in grpc-go.
const HEADERS_BYTES_MAX: u32 = 16 << 20;
/// Maximum size of all headers of an HTTP/1 request, as in Go's `net/http`.
const HTTP1_HEADERS_BYTES_MAX: usize = 1 << 20;
const HTTP1_HEADERS_MAX: usize = 1_000;
/// How long the server waits after GOAWAY, so that the client can read the reason; as in grpc-go.
const PARTING_TIME: Duration = Duration::from_secs(1);
/// h2 closes a connection once it has reset this many streams, for example for malformed requests.
const REFUSED_BY_HTTP2_MAX: usize = 100_000;

fn builder<R: Runtime>(
    options: &ServerOptions,
    account: &Account,
    opener: Opener,
) -> auto::Builder<Opener> {
    let mut builder = auto::Builder::new(opener);
    builder
        .http1()
        .timer(Timer::<R>::default())
        .header_read_timeout(options.header_read_timeout)
        .max_buf_size(HTTP1_HEADERS_BYTES_MAX)
        .max_headers(HTTP1_HEADERS_MAX);
    builder
        .http2()
        // gRPC responses have no `Date` header.
        .auto_date_header(false)
        .timer(Timer::<R>::default())
        .keep_alive_interval(Some(options.keep_alive_interval))
        .keep_alive_timeout(options.keep_alive_timeout)
        .max_concurrent_streams(options.concurrent_streams_max)
        .max_header_list_size(HEADERS_BYTES_MAX)
        .initial_stream_window_size(account.stream_window_bytes())
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_local_error_reset_streams(REFUSED_BY_HTTP2_MAX)
        // Disable h2's limit on streams that the client has reset, because `Floods` already rate-limits RST_STREAM.
        .max_pending_accept_reset_streams(usize::MAX);
    builder
}

/// Serves a connection until it ends. After `stop` is raised, the connection ends when its running requests are
/// answered.
///
/// `user` is `None` without TLS, and an empty string if the client's certificate names no user. `report`
/// receives what the server did about a protocol violation.
pub(super) async fn serve<R: Runtime>(
    (connection, user): (Connection, Option<CertificateUser>),
    handler: Handler,
    options: ServerOptions,
    stop: Stop,
    place: Place,
    account: Account,
    report: impl Fn(&str) + Send + 'static,
) {
    let (place, streams) = (Arc::new(place), Streams::default());
    let builder = builder::<R>(&options, &account, streams.opener());
    let connection = Box::new(Paced::new(connection, account.clone()));
    let connection = PrefaceTimeout::new(connection, Box::pin(R::sleep(options.opening_timeout)));
    let patience = options.write_timeout;
    let sleep = move || -> BoxFuture<'static, ()> { Box::pin(R::sleep(patience)) };
    let buffer = WriteBuffer::new(Box::new(WriteTimeout::new(connection, sleep)));
    let begin = <R as AsyncRuntime>::Instant::now();
    let parting = || -> BoxFuture<'static, ()> { Box::pin(R::sleep(PARTING_TIME)) };
    let floods = Floods::new(options.ping_distance);
    let connection =
        FloodGuard::new(buffer.clone(), floods, move || begin.elapsed(), parting, Box::new(report));
    let connection = HeaderFilter::new(connection);
    let secured = user.as_ref().map(|_| Secured);
    let user = user.filter(|CertificateUser(name)| !name.is_empty());
    let (shared, runtime) = (Arc::clone(&place), PhantomData);
    let after_upgrade = AfterUpgrade::default();
    let requests = Requests::<R> {
        handler,
        secured,
        user,
        place: shared,
        account: account.clone(),
        after_upgrade: after_upgrade.clone(),
        runtime,
    };
    let mut serving =
        pin!(builder.serve_connection_with_upgrades(TokioIo::new(connection), requests));
    let mut stopped = pin!(stop.stopped());
    let mut given_up = pin!(given_up::<R>(&place, &options, &account));
    let mut stopping = false;
    let http = std::future::poll_fn(|context| {
        if !stopping && stopped.as_mut().poll(context).is_ready() {
            stopping = true;
            serving.as_mut().graceful_shutdown();
        }
        if let Poll::Ready(result) = serving.as_mut().poll(context) {
            return Poll::Ready(result);
        }
        given_up.as_mut().poll(context).map(Ok)
    });
    let result = buffer.drive(pin!(streams.drive::<R, _>(pin!(http)))).await;
    if let Err(error) = result.unwrap_or_else(|error| Err(error.into())) {
        tracing::debug!(%error, "connection ended");
    } else if let Some(protocol) = after_upgrade.take() {
        // On shutdown, give the upgraded protocol `PARTING_TIME` to finish its request and close cleanly.
        let parting = async {
            stop.stopped().await;
            R::sleep(PARTING_TIME).await;
        };
        let upgraded = async {
            buffer.drive(pin!(protocol)).await?;
            buffer.drain().await
        };
        R::select2(R::select2(parting, account.stalled()), upgraded).await;
        return;
    }
    R::select2(buffer.drain(), R::sleep(PARTING_TIME)).await;
}

/// Resolves when an unused connection should be closed: it was evicted to make room for a new connection, or
/// `unused_timeout` has passed. A connection that has carried a request is closed only if it stalls.
async fn given_up<R: Runtime>(place: &Place, options: &ServerOptions, account: &Account) {
    let unused = async {
        R::select2(place.evicted(), R::sleep(options.unused_timeout)).await;
        if place.is_used() {
            pending().await
        }
    };
    let stalled = async {
        account.stalled().await;
        tracing::warn!(
            client = account.name(),
            "closing a connection that holds too much memory in unread responses or waiting requests"
        );
    };
    R::select2(unused, stalled).await;
}
