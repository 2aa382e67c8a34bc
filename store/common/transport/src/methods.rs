//! Routes the calls of a gRPC service to its methods.
//!
//! This replaces tonic's generated servers. They compile tonic's whole decoder and encoder again for each method, and
//! treat every unary call as two streams.

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;
use std::task::{Context, Poll};

use detcd_api::codec::Codec;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{FutureExt, Stream, StreamExt, TryStreamExt};
use prost::Message;
use tonic::body::Body;
use tonic::codec::{Codec as _, CompressionEncoding};
use tonic::server::Grpc;
use tonic::{Request, Response, Status, Streaming};
use tower_service::Service;

use super::handler::Answering;
use super::reply::Reply;
use super::reply_stream::{Part, ReplyStream};
use super::{gzip, unary};

/// Builds the [`Methods`] of a service from lines of the form `kind "Name" => function,`.
#[macro_export]
macro_rules! methods {
    ($service:expr, { $($kind:ident $name:literal => $function:ident,)* }) => {{
        let service = std::sync::Arc::new($service);
        $crate::Methods::default()
            $(.$kind($name, &service, |service, request| service.$function(request)))*
    }};
}

/// Maximum sizes of a call's messages in bytes.
#[derive(Debug, Clone, Copy)]
pub struct MessageLimits {
    pub request: usize,
    pub response: usize,
}

impl MessageLimits {
    /// tonic's server for one call, with these limits and gzip.
    fn server<C: tonic::codec::Codec>(self, codec: C) -> Grpc<C> {
        Grpc::new(codec)
            .accept_compressed(CompressionEncoding::Gzip)
            .send_compressed(CompressionEncoding::Gzip)
            .max_decoding_message_size(self.request)
            .max_encoding_message_size(self.response)
    }
}

/// A method of the service `S` with the input `I` and the output `O`.
pub(super) type Function<S, I, O> =
    fn(&S, Request<I>) -> BoxFuture<'_, Result<Response<O>, Status>>;

type IntoParts<O, M> = fn(O) -> BoxStream<'static, Result<Part<M>, Status>>;

type Method = dyn Fn(http::Request<Body>, MessageLimits) -> Answering + Send + Sync;

/// The methods of one service. A lookup searches them in order, so the most used methods should be added first.
#[derive(Default)]
pub struct Methods(Vec<(&'static str, Box<Method>)>);

impl Methods {
    pub fn unary<S, I, O>(
        self,
        name: &'static str,
        service: &Arc<S>,
        function: Function<S, I, O>,
    ) -> Self
    where
        S: Send + Sync + 'static,
        I: Message + Default + 'static,
        O: Reply + 'static,
    {
        self.with_unary(name, Arc::new(Bound { service: Arc::clone(service), function }))
    }

    pub fn server_streaming<S, I, O, M>(
        self,
        name: &'static str,
        service: &Arc<S>,
        function: Function<S, I, O>,
    ) -> Self
    where
        S: Send + Sync + 'static,
        I: Message + Default + 'static,
        O: Stream<Item = Result<M, Status>> + Send + 'static,
        M: Message + 'static,
    {
        let service = Arc::clone(service);
        self.with(name, move |request, limits| {
            let bound = Bound { service: Arc::clone(&service), function };
            let mut server = limits.server(Codec::default());
            Box::pin(async move { Ok(server.server_streaming(bound, request).await) })
        })
    }

    pub fn client_streaming<S, I, O>(
        self,
        name: &'static str,
        service: &Arc<S>,
        function: Function<S, Streaming<I>, O>,
    ) -> Self
    where
        S: Send + Sync + 'static,
        I: Message + Default + 'static,
        O: Message + 'static,
    {
        let service = Arc::clone(service);
        self.with(name, move |request, limits| {
            let bound = Bound { service: Arc::clone(&service), function };
            let mut server = limits.server(Codec::default());
            Box::pin(async move { Ok(server.client_streaming(bound, request).await) })
        })
    }

    pub fn streaming<S, I, O, M>(
        self,
        name: &'static str,
        service: &Arc<S>,
        function: Function<S, Streaming<I>, O>,
    ) -> Self
    where
        S: Send + Sync + 'static,
        I: Message + Default + 'static,
        O: Stream<Item = Result<M, Status>> + Send + 'static,
        M: Message + 'static,
    {
        self.streaming_in_parts(name, service, function, |messages| {
            messages.map_ok(|it| (it, 0)).boxed()
        })
    }

    /// Like [`Self::streaming`], but sends the items of `parts`. An item has some fields of a message, and the encoded
    /// size of the fields that the next items add to that message.
    pub fn streaming_in_parts<S, I, O, M>(
        self,
        name: &'static str,
        service: &Arc<S>,
        function: Function<S, Streaming<I>, O>,
        parts: IntoParts<O, M>,
    ) -> Self
    where
        S: Send + Sync + 'static,
        I: Message + Default + 'static,
        O: 'static,
        M: Message + 'static,
    {
        let service = Arc::clone(service);
        self.with(name, move |request, limits| {
            let bound = Bound { service: Arc::clone(&service), function };
            Box::pin(
                bound
                    .stream(request, limits, parts)
                    .map(|it| Ok(it.unwrap_or_else(Status::into_http))),
            )
        })
    }

    /// Answers a call whose path names this service.
    pub fn answer(&self, request: http::Request<Body>, limits: MessageLimits) -> Answering {
        let name = request.uri().path().splitn(3, '/').nth(2);
        match self.0.iter().find(|(known, _)| Some(*known) == name) {
            Some((_, method)) => method(request, limits),
            None => Box::pin(ready(Ok(Status::unimplemented("").into_http()))),
        }
    }

    fn with_unary(self, name: &'static str, method: Arc<dyn unary::Method>) -> Self {
        self.with(name, move |request, limits| {
            Box::pin(unary::answer(Arc::clone(&method), request, limits).map(Ok::<_, Infallible>))
        })
    }

    fn with(
        mut self,
        name: &'static str,
        method: impl Fn(http::Request<Body>, MessageLimits) -> Answering + Send + Sync + 'static,
    ) -> Self {
        self.0.push((name, Box::new(method)));
        self
    }
}

/// A method together with its service.
pub(super) struct Bound<S, I, O> {
    pub(super) service: Arc<S>,
    pub(super) function: Function<S, I, O>,
}

impl<S, I: Message + Default + 'static, O> Bound<S, Streaming<I>, O> {
    async fn stream<M: Message + 'static>(
        self,
        request: http::Request<Body>,
        limits: MessageLimits,
        parts: IntoParts<O, M>,
    ) -> Result<http::Response<Body>, Status> {
        let (decoder, encoding) =
            (Codec::<M, I>::default().decoder(), gzip::of_request(request.headers())?);
        let request = request
            .map(|body| Streaming::new_request(decoder, body, encoding, Some(limits.request)));
        let (metadata, messages, _) =
            (self.function)(&self.service, Request::from_http(request)).await?.into_parts();
        let mut response = http::Response::new(ReplyStream::new(
            parts(messages),
            limits.response,
            encoding.is_some(),
        ));
        *response.headers_mut() = gzip::response_headers(metadata, encoding.is_some());
        Ok(response.map(Body::new))
    }
}

impl<S, I, O> Service<Request<I>> for Bound<S, I, O>
where
    S: Send + Sync + 'static,
    I: Send + 'static,
    O: 'static,
{
    type Response = Response<O>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response<O>, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<I>) -> Self::Future {
        let (service, function) = (Arc::clone(&self.service), self.function);
        Box::pin(async move { function(&service, request).await })
    }
}
