//! Wraps a service as the handler of a server.

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper::body::Incoming;
use tonic::Status;
use tonic::body::Body;
use tower_service::Service;

use super::call;

pub(super) type Answering = BoxFuture<'static, Result<http::Response<Body>, Infallible>>;

/// A type-erased service, so that the server code is compiled only once. Clones share the service.
#[derive(Clone)]
pub struct Handler(Arc<dyn Fn(http::Request<Incoming>) -> Answering + Send + Sync>);

impl Handler {
    /// Wraps a service without calling `poll_ready`. So the service must always be ready, like generated gRPC services
    /// and axum's routers.
    pub fn new<S, B>(service: S) -> Self
    where
        S: Service<http::Request<Incoming>, Response = http::Response<B>, Error = Infallible>,
        S: Clone + Send + Sync + 'static,
        S::Future: Send + 'static,
        B: http_body::Body<Data = Bytes> + Send + 'static,
        B::Error: Into<tonic::codegen::StdError>,
    {
        Self(Arc::new(move |request| {
            let answering = service.clone().call(request);
            Box::pin(async { answering.await.map(|response| response.map(Body::new)) })
        }))
    }

    pub fn from_fn(
        answer: impl Fn(http::Request<Body>) -> Answering + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(move |request| answer(request.map(Body::new))))
    }

    /// Passes gRPC calls to this handler, and refuses all other requests.
    pub fn only_calls(self) -> Self {
        Self(Arc::new(move |request| {
            if call::is_call(&request) {
                self.answer(request)
            } else {
                Box::pin(ready(Ok(call::refuse(&request))))
            }
        }))
    }

    /// Refuses gRPC calls, and passes all other requests to this handler.
    pub fn without_calls(self) -> Self {
        Self(Arc::new(move |request| {
            if call::is_call(&request) {
                let status = Status::unimplemented("this URL serves only HTTP, not gRPC");
                Box::pin(ready(Ok(status.into_http())))
            } else {
                self.answer(request)
            }
        }))
    }

    /// Passes the requests for the gRPC service `name` to `other`.
    pub fn with_service(self, name: &'static str, other: Self) -> Self {
        Self(Arc::new(move |request| {
            let is_other = request.uri().path().split('/').nth(1) == Some(name);
            if is_other { other.answer(request) } else { self.answer(request) }
        }))
    }

    pub(super) fn answer(&self, request: http::Request<Incoming>) -> Answering {
        (self.0)(request)
    }
}
