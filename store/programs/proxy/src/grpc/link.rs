//! Connections to one member.

use std::error::Error as _;
use std::future::{poll_fn, ready};
use std::time::Duration;

use bytes::Bytes;
use detcd_api::{Error, MESSAGE_BYTES_MAX};
use detcd_budget::Charge;
use detcd_config::Url;
use detcd_runtime::Runtime;
use detcd_runtime::stop::Stop;
use detcd_tls::Dialer;
use detcd_transport::{self as grpc, Channel, KeepAlive, ServerOptions};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt as _, StreamExt as _};
use http::Uri;
use http::header::{CONTENT_TYPE, TE};
use http::uri::PathAndQuery;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::GRPC_CONTENT_TYPE;
use tower_service::Service as _;

use super::caller::Caller;
use super::codec::Messages;
use super::memory::WINDOW_BYTES;
use super::pool::Pool;
use super::reader::Reader;
use super::{methods, nonzero, writer};
use crate::DIAL_LIMIT;
use crate::flags::GrpcProxy;

/// Members disconnect clients that ping too often. gRPC's Go client has the same minimum.
const PING_INTERVAL_MIN: Duration = Duration::from_secs(10);

/// The proxy's connections to one member, shared by all clients.
pub(super) struct Link {
    pub(super) url: Url,
    pub(super) calls: Connection,
    /// Separate connections, so that lasting calls cannot use up the streams of `calls`.
    pub(super) lasting: Pool,
    /// Signalled when the proxy gives up on this link; the next call then fails over.
    pub(super) abandoned: Stop,
}

/// Why a call to a member failed.
pub(super) enum Failure {
    /// The member has certainly not executed the call.
    Unsent(String),
    /// The member is gone, and may have executed the call.
    Lost(String),
    /// The member has answered with an error.
    Refused(Status),
}

impl From<Status> for Failure {
    fn from(status: Status) -> Self {
        match Error::from_status(&status) {
            Some(Error::NotSupportedForLearner) => Self::Unsent(status.message().to_owned()),
            // Only transport errors have a `source()`.
            known if known == Some(Error::Stopped) || status.source().is_some() => {
                Self::Lost(status.message().to_owned())
            }
            _ => Self::Refused(Status::new(status.code(), status.message())),
        }
    }
}

impl From<Failure> for Status {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Unsent(reason) | Failure::Lost(reason) => Self::unavailable(reason),
            Failure::Refused(status) => status,
        }
    }
}

pub(super) struct Connector {
    pub(super) dialer: Dialer,
    keep_alive: KeepAlive,
    response_bytes_max: usize,
}

impl Connector {
    pub(super) fn new(dialer: Dialer, flags: &GrpcProxy) -> Self {
        let default = ServerOptions::default();
        let interval = nonzero(flags.dial_keepalive_time).unwrap_or(default.keep_alive_interval);
        let keep_alive = KeepAlive {
            interval: interval.max(PING_INTERVAL_MIN),
            timeout: nonzero(flags.dial_keepalive_timeout).unwrap_or(default.keep_alive_timeout),
            while_idle: flags.permit_without_stream,
        };
        Self {
            dialer,
            keep_alive,
            response_bytes_max: nonzero(flags.max_recv_bytes).unwrap_or(MESSAGE_BYTES_MAX),
        }
    }

    pub(super) async fn link<R: Runtime>(&self, url: Url) -> Result<Link, String> {
        let connect = || self.connect::<R>(&url, WINDOW_BYTES);
        let (calls, lasting) = tokio::try_join!(connect(), connect())?;
        Ok(Link { url, calls, lasting: Pool::new(lasting), abandoned: Stop::default() })
    }

    pub(super) async fn connect<R: Runtime>(
        &self,
        url: &Url,
        window_bytes: u32,
    ) -> Result<Connection, String> {
        R::timeout(DIAL_LIMIT, self.dial::<R>(url, window_bytes).boxed())
            .await
            .map_err(|_| format!("{url} does not answer"))?
    }

    async fn dial<R: Runtime>(&self, url: &Url, window_bytes: u32) -> Result<Connection, String> {
        let stream = self.dialer.connect::<R>(url).await.map_err(|error| error.to_string())?;
        let channel = grpc::connect_over_with_window::<R>(
            stream,
            &url.address(),
            self.keep_alive,
            window_bytes,
        )
        .await;
        let connection = Connection {
            channel: channel.map_err(|error| error.to_string())?,
            origin: origin(url),
            response_bytes_max: self.response_bytes_max,
        };
        // Check that the member responds, because the kernel accepts connections even for a frozen process. An error
        // response is good enough.
        match connection
            .unary(
                methods::HEALTH_CHECK,
                &Caller::default(),
                |_| Ok(Charge::default()),
                Bytes::new(),
            )
            .await
        {
            Err(Failure::Unsent(reason) | Failure::Lost(reason)) => Err(format!("{url}: {reason}")),
            Ok(_) | Err(Failure::Refused(_)) => Ok(connection),
        }
    }
}

/// The HTTP origin for requests to `url`. Unix socket URLs are not valid origins, so they map to `localhost`.
pub(super) fn origin(url: &Url) -> Uri {
    let local = if url.is_secure() { "https://localhost" } else { "http://localhost" };
    let text = Some(url.to_string()).filter(|text| text.starts_with("http"));
    text.and_then(|text| text.parse().ok()).unwrap_or(Uri::from_static(local))
}

pub(super) struct Connection {
    pub(super) channel: Channel,
    origin: Uri,
    response_bytes_max: usize,
}

impl Connection {
    pub(super) async fn call(
        &self,
        path: &'static str,
        caller: &Caller,
        requests: BoxStream<'static, Bytes>,
    ) -> Result<Reader, Failure> {
        let mut channel = self.channel.clone();
        poll_fn(|task| channel.poll_ready(task))
            .await
            .map_err(|error| Failure::Unsent(error.to_string()))?;
        let mut uri = self.origin.clone().into_parts();
        uri.path_and_query = Some(PathAndQuery::from_static(path));
        let (metadata, _, body) = caller.request(writer::request_body(requests)).into_parts();
        let request =
            http::Request::post(uri).header(CONTENT_TYPE, GRPC_CONTENT_TYPE).header(TE, "trailers");
        let mut request = request.body(body).map_err(|error| Failure::Unsent(error.to_string()))?;
        request.headers_mut().extend(metadata.into_headers());
        let response =
            channel.call(request).await.map_err(|error| Failure::Lost(error.to_string()))?;
        Ok(Reader::of_response(response.map(Body::new), self.response_bytes_max)?)
    }

    pub(super) async fn unary(
        &self,
        path: &'static str,
        caller: &Caller,
        admit: impl Fn(usize) -> Result<Charge, Status> + Send + Sync + 'static,
        request: Bytes,
    ) -> Result<Bytes, Failure> {
        let reader = self.call(path, caller, stream::iter([request]).boxed()).await?;
        let mut responses = reader.messages(move |bytes| ready(admit(bytes)));
        let response = next_message(&mut responses).await?;
        while responses.next().await.transpose()?.is_some() {}
        Ok(response)
    }
}

pub(super) async fn next_message(responses: &mut Messages) -> Result<Bytes, Failure> {
    responses
        .next()
        .await
        .transpose()?
        .ok_or_else(|| Failure::Lost("the member has ended the call".to_owned()))
}
