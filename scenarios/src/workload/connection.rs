//! A client's connection to a member. It uses the store's own HTTP/2 client.

use std::fmt;
use std::task::{Context, Poll};
use std::time::Duration;

use detcd_node::grpc::{Channel, RequestError, TIMEOUT};
use detcd_node::runtime::Runtime;
use futures_util::TryFutureExt;
use futures_util::future::BoxFuture;
use jepsen_like::calls::methods;
use jepsen_like::workload;
use sim::SimRuntime;
use tonic::body::Body;
use tower_service::Service;

use super::json::{self, Complain};

/// How a client sends its calls. The default is gRPC without deadlines.
#[derive(Clone, Default)]
pub(crate) struct Protocol {
    /// If set, calls go through the JSON gateway.
    pub(crate) json: Option<Complain>,
    /// The deadline of each unary call; 0 for none.
    pub(crate) deadline: Duration,
}

impl fmt::Debug for Protocol {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "JSON: {}, deadline: {:?}", self.json.is_some(), self.deadline)
    }
}

#[derive(Debug, Clone)]
pub struct Connection {
    channel: Channel,
    protocol: Protocol,
}

impl Connection {
    pub(crate) fn new(channel: Channel, protocol: Protocol) -> Self {
        Self { channel, protocol }
    }
}

impl workload::Channel for Connection {
    type Answer = Body;

    fn is_closed(&self) -> bool {
        self.channel.is_closed()
    }
}

impl Service<http::Request<Body>> for Connection {
    type Response = http::Response<Body>;
    type Error = RequestError;
    type Future = BoxFuture<'static, Result<Self::Response, RequestError>>;

    fn poll_ready(&mut self, task: &mut Context<'_>) -> Poll<Result<(), RequestError>> {
        self.channel.poll_ready(task)
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        let Protocol { json, deadline } = &self.protocol;
        if (json.is_some() || !deadline.is_zero())
            && let Some(method) = methods::at(request.uri().path())
        {
            if !deadline.is_zero() && !method.is_server_streaming() {
                let timeout = format!("{}m", deadline.as_millis()).try_into();
                request.headers_mut().insert(TIMEOUT, timeout.expect("digits are valid"));
            }
            if let Some((complain, path)) = json.clone().zip(methods::json_path(method)) {
                let style = SimRuntime::random_u64();
                return Box::pin(json::call(
                    &mut self.channel,
                    (method, path),
                    request,
                    complain,
                    style,
                ));
            }
        }
        Box::pin(self.channel.call(request).map_ok(|response| response.map(Body::new)))
    }
}
