//! Dispatches each HTTP request as a gRPC call or to the health and metrics pages.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use detcd_api::Error;
use detcd_runtime::Runtime;
use detcd_transport::is_call;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use hyper::body::Incoming;
use tonic::body::Body;
use tonic::codec::CompressionEncoding;
use tonic::server::{Grpc, StreamingService};
use tonic::{Code, Request, Response, Status, Streaming};
use tower_service::Service;

use super::caller::Caller;
use super::codec::{Messages, Verbatim};
use super::methods::{self, Method};
use super::router::Router;
use super::{meter, pages};

#[derive(Clone)]
pub(super) struct HttpService<R: Runtime> {
    pub(super) router: Arc<Router<R>>,
    /// Whether this listener serves gRPC; false for `--metrics-addr`.
    pub(super) serves_calls: bool,
}

impl<R: Runtime> HttpService<R> {
    async fn answer(self, request: http::Request<Incoming>) -> http::Response<Body> {
        let (Self { router, serves_calls }, path) = (self, request.uri().path());
        if !serves_calls || !is_call(&request) {
            return pages::answer(&router, request.method(), path).await;
        }
        let Some(method) = methods::find(path) else {
            return Status::unimplemented(format!("unknown method {path}")).into_http();
        };
        let mut server = Grpc::new(Verbatim)
            .accept_compressed(CompressionEncoding::Gzip)
            .max_decoding_message_size(router.request_bytes_max);
        // `streaming` handles unary methods too: on the wire, they are streams of one message.
        server.streaming(Call { router, method }, request).await
    }
}

impl<R: Runtime> Service<http::Request<Incoming>> for HttpService<R> {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Incoming>) -> Self::Future {
        let front = self.clone();
        Box::pin(async { Ok(front.answer(request).await) })
    }
}

#[derive(Clone)]
struct Call<R: Runtime> {
    router: Arc<Router<R>>,
    method: Method,
}

impl<R: Runtime> Call<R> {
    async fn answer(
        self,
        request: Request<Streaming<Bytes>>,
    ) -> Result<Response<Messages>, Status> {
        let caller = Caller::of(request.metadata())?;
        let mut counted = self.router.meter.call(self.method);
        let answer = self.router.answer(self.method, caller, request.into_inner().boxed()).await;
        let responses = answer.map_err(|status| failed(status, &mut counted))?;
        let responses = stream::try_unfold(
            (self, responses, counted),
            async |(call, mut responses, mut counted)| {
                let Some(response) = call.next(&mut responses).await else {
                    counted.ends_with(Code::Ok);
                    return Ok(None);
                };
                let response = response.map_err(|status| failed(status, &mut counted))?;
                Ok(Some((response, (call, responses, counted))))
            },
        );
        Ok(Response::new(responses.boxed()))
    }

    /// Returns the next response. On shutdown, streaming calls get `Error::Stopped`, so that their clients fail over.
    async fn next(&self, responses: &mut Messages) -> Option<Result<Bytes, Status>> {
        let is_stream = self.method.descriptor.is_server_streaming();
        tokio::select! {
            biased;
            () = self.router.stop.stopped(), if is_stream => Some(Err(Error::Stopped.into())),
            response = responses.next() => response,
        }
    }
}

fn failed(mut status: Status, counted: &mut meter::Call) -> Status {
    // For an oversized message, tonic reports `OutOfRange`, but grpc-go reports `ResourceExhausted`.
    if status.code() == Code::OutOfRange && status.message().contains("message length too large") {
        status = Status::resource_exhausted(status.message());
    }
    counted.ends_with(status.code());
    status
}

impl<R: Runtime> StreamingService<Bytes> for Call<R> {
    type Response = Bytes;
    type ResponseStream = Messages;
    type Future = BoxFuture<'static, Result<Response<Messages>, Status>>;

    fn call(&mut self, request: Request<Streaming<Bytes>>) -> Self::Future {
        Box::pin(self.clone().answer(request))
    }
}
