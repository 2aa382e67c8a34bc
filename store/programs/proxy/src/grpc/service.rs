//! Dispatches each HTTP request as a gRPC call or to the health and metrics pages.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use detcd_api::Error;
use detcd_budget::Account;
use detcd_runtime::Runtime;
use detcd_transport::{is_call, read_ahead};
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use hyper::body::Incoming;
use tonic::body::Body;
use tonic::metadata::{GRPC_CONTENT_TYPE, MetadataMap};
use tonic::{Code, Status};
use tower_service::Service;

use super::caller::Caller;
use super::codec::Messages;
use super::methods::{self, Method};
use super::reader::Reader;
use super::router::Router;
use super::{memory, meter, pages, writer};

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
        Call { router, method }
            .answer(request.map(Body::new))
            .await
            .unwrap_or_else(Status::into_http)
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

struct Call<R: Runtime> {
    router: Arc<Router<R>>,
    method: Method,
}

impl<R: Runtime> Call<R> {
    async fn answer(self, request: http::Request<Body>) -> Result<http::Response<Body>, Status> {
        let caller = Caller::of(&MetadataMap::from_headers(request.headers().clone()))?;
        let account = request.extensions().get::<Account>().cloned().unwrap_or_default();
        let mut counted = self.router.meter.call(self.method);
        let answer = async {
            let (admitted, payer) = (memory::admit_call(&account, self.method)?, account.clone());
            let request = match self.method.descriptor.is_client_streaming() {
                true => request.map(|body| read_ahead::<R>(body, &account)),
                false => request,
            };
            let requests = Reader::of_request(request, self.router.request_bytes_max)?
                .messages(move |bytes| memory::receive(payer.clone(), bytes));
            Ok((admitted, self.router.answer(self.method, caller, &account, requests).await?))
        };
        let (admitted, responses) = answer.await.map_err(|status| failed(status, &mut counted))?;
        let is_stream = self.method.descriptor.is_server_streaming();
        let charged = move |data| {
            let _held = &admitted;
            if is_stream { account.until_sent(data) } else { memory::keep_result(&account, data) }
        };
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
        let mut response = http::Response::new(writer::response_body(responses.boxed(), charged));
        response.headers_mut().insert(http::header::CONTENT_TYPE, GRPC_CONTENT_TYPE);
        Ok(response)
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

fn failed(status: Status, counted: &mut meter::Call) -> Status {
    counted.ends_with(status.code());
    status
}
