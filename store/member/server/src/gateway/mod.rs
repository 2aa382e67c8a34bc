//! etcd's JSON gateway, which lets HTTP clients call gRPC methods with JSON.
//!
//! The gateway is a gRPC client of its own member. It converts the request, calls the method, and converts the
//! response. So authentication, limits and errors are those of gRPC calls. The gateway has no logic that is specific to
//! a method.

mod body_size;
mod call;
mod conversion;
mod json;
mod metadata;
mod methods;
mod requests;
mod responses;
mod transcoder;
pub(crate) mod web_socket;

use std::sync::Arc;

use axum::http::{Method as Verb, Request, Response};
use bytes::Bytes;
use detcd_budget::Account;
use detcd_config::Config;
use detcd_runtime::Runtime;
use futures_util::stream::{self, BoxStream, StreamExt};
use prost_reflect::DynamicMessage;
use tokio::sync::Semaphore;
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::{Extensions, Status};

use self::body_size::Share;
use self::call::call;
use self::conversion::convert;
use self::methods::Method;
use self::requests::Values;

/// Maximum number of open gateway streams across all clients, to bound their memory.
const STREAMS_MAX: usize = 10_000;

/// Clones share the limit on open streams.
#[derive(Debug, Clone)]
pub(crate) struct Gateway {
    streams: Arc<Semaphore>,
}

impl Default for Gateway {
    fn default() -> Self {
        Self { streams: Arc::new(Semaphore::new(STREAMS_MAX)) }
    }
}

/// Maximum size of a JSON body: twice the limit for a gRPC message. Base64 makes keys and values a third larger, and
/// field names and whitespace need space too.
fn body_bytes_max(config: &Config) -> usize {
    config.message_bytes_max().saturating_mul(2)
}

impl Gateway {
    /// Whether a path belongs to the gateway. `/v3beta` is the prefix of old releases.
    pub(crate) fn serves(path: &str) -> bool {
        path.starts_with("/v3/") || path.starts_with("/v3beta/")
    }

    /// Answers a request by calling a method of `member`.
    pub(crate) async fn answer<R: Runtime>(
        &self,
        request: Request<Body>,
        config: &Config,
        member: impl GrpcService<Body, ResponseBody = Body>,
    ) -> Response<Body> {
        let share = Share::new(account_of(request.extensions()).1, body_bytes_max(config));
        let answered = match find(&request) {
            Ok(method) if method.is_stream() => {
                self.open::<R>(method, request, share, member).await
            }
            Ok(method) => Self::unary::<R>(method, request, share, member).await,
            Err(status) => Err(status),
        };
        answered.unwrap_or_else(|status| responses::refusal(&status))
    }

    async fn unary<R: Runtime>(
        method: &'static Method,
        request: Request<Body>,
        mut share: Share,
        member: impl GrpcService<Body, ResponseBody = Body>,
    ) -> Result<Response<Body>, Status> {
        let (head, body) = request.into_parts();
        let metadata = metadata::of_request(&head.headers)?;
        let (extensions, account) = account_of(&head.extensions);
        let message = message::<R>(method, body, &mut share, &account).await?;
        let request =
            tonic::Request::from_parts(metadata, extensions, stream::iter([message]).boxed());
        let response = call(member, method, request).await?;
        responses::message::<R>(method, response, account).await
    }

    /// Calls a method whose response is a stream.
    async fn open<R: Runtime>(
        &self,
        method: &'static Method,
        request: Request<Body>,
        mut share: Share,
        member: impl GrpcService<Body, ResponseBody = Body>,
    ) -> Result<Response<Body>, Status> {
        let permit = self.streams.clone().try_acquire_owned().map_err(|_| {
            Status::resource_exhausted(format!(
                "the gateway has {STREAMS_MAX} open streams; close some"
            ))
        })?;
        let (head, body) = request.into_parts();
        let metadata = metadata::of_request(&head.headers)?;
        let (extensions, account) = account_of(&head.extensions);
        let messages = if method.takes_stream() {
            messages::<R>(method, Values::new(body, share), account.clone()).await?
        } else {
            stream::iter([message::<R>(method, body, &mut share, &account).await?]).boxed()
        };
        let request = tonic::Request::from_parts(metadata, extensions, messages);
        let response = call(member, method, request).await?;
        Ok(responses::lines::<R>(method, response, permit, account).await)
    }
}

async fn parse<R: Runtime>(
    method: &'static Method,
    json: Bytes,
    account: &Account,
) -> Result<DynamicMessage, Status> {
    convert::<R, _>(json.len(), account, move || method.read(&json)).await
}

async fn message<R: Runtime>(
    method: &'static Method,
    body: Body,
    share: &mut Share,
    account: &Account,
) -> Result<DynamicMessage, Status> {
    parse::<R>(method, requests::whole::<R>(body, share).await?, account).await
}

/// Parses the messages of a streaming request. The first is parsed before the call starts, so that its error can be
/// returned to the client. As in etcd, a later parse error silently ends the request stream.
async fn messages<R: Runtime>(
    method: &'static Method,
    mut values: Values,
    account: Account,
) -> Result<BoxStream<'static, DynamicMessage>, Status> {
    let first = match values.next::<R>().await? {
        Some(value) => Some(parse::<R>(method, value, &account).await?),
        None => None,
    };
    let rest = stream::unfold((values, account), move |(mut values, account)| async move {
        let value = values.next::<R>().await.ok()??;
        Some((parse::<R>(method, value, &account).await.ok()?, (values, account)))
    });
    Ok(stream::iter(first).chain(rest).boxed())
}

/// The client's account, also as the extensions for its gRPC call.
fn account_of(request: &Extensions) -> (Extensions, Account) {
    let (mut extensions, account) =
        (Extensions::new(), request.get::<Account>().cloned().unwrap_or_default());
    extensions.insert(account.clone());
    (extensions, account)
}

fn find(request: &Request<Body>) -> Result<&'static Method, Status> {
    let method = methods::find(request.uri().path());
    let method = method.ok_or_else(|| Status::not_found("Not Found"))?;
    if request.method() != Verb::POST {
        return Err(Status::unimplemented("Method Not Allowed"));
    }
    Ok(method)
}
