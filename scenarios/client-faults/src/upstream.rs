//! A type-erased gRPC service that sends calls to a cluster.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use detcd_api::Client;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use http::{Request, Response, Uri};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::StdError;
use tower_service::Service;

type Sending = BoxFuture<'static, Response<Body>>;

#[derive(Clone)]
pub struct Upstream(Arc<dyn Fn(Request<Body>) -> Sending + Send + Sync>);

impl Upstream {
    /// The service must always be ready.
    pub fn new<S>(service: S) -> Self
    where
        S: Service<Request<Body>, Response = Response<Body>, Error: Into<StdError>, Future: Send>,
        S: Clone + Send + Sync + 'static,
    {
        Self::from_fn(move |request| {
            let refuse = |error: S::Error| Status::from_error(error.into()).into_http();
            service.clone().call(request).map(move |sent| sent.unwrap_or_else(refuse)).boxed()
        })
    }

    pub fn from_fn(send: impl Fn(Request<Body>) -> Sending + Send + Sync + 'static) -> Self {
        Self(Arc::new(send))
    }

    pub fn send(&self, request: Request<Body>) -> Sending {
        (self.0)(request)
    }

    pub fn client(&self) -> Client<Self> {
        Client::new(self.clone(), Uri::from_static("http://cluster"))
    }
}

impl Service<Request<Body>> for Upstream {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        self.send(request).map(Ok).boxed()
    }
}
