//! One HTTP/2 connection to a real server.
//!
//! The tests of real servers use hyper instead of the store's transport, so that a mistake on both ends of a connection
//! cannot cancel out. The channel never reconnects, because a broken connection is a result of the test.

use std::io;
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;
use tonic::body::Body;
use tower_service::Service;

use crate::workload::Channel;

/// The HTTP/2 flow-control window for all streams of a connection together.
const CONNECTION_WINDOW_BYTES: u32 = 1 << 22;

/// Connects to `host:port`. `window_bytes` is the flow-control window of each stream.
pub async fn connect(address: &str, window_bytes: u32) -> io::Result<TcpChannel> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let (sender, connection) = http2::Builder::new(TokioExecutor::new())
        .initial_stream_window_size(window_bytes)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .handshake(TokioIo::new(stream))
        .await
        .map_err(io::Error::other)?;
    // This task runs the connection. Its error is ignored, because requests on a broken connection fail as well.
    tokio::spawn(connection);
    Ok(TcpChannel(sender))
}

/// Clones share the connection.
#[derive(Debug, Clone)]
pub struct TcpChannel(SendRequest<Body>);

impl Channel for TcpChannel {
    type Answer = hyper::body::Incoming;

    fn is_closed(&self) -> bool {
        self.0.is_closed()
    }
}

impl Service<http::Request<Body>> for TcpChannel {
    type Response = http::Response<hyper::body::Incoming>;
    type Error = hyper::Error;
    type Future = BoxFuture<'static, Result<Self::Response, hyper::Error>>;

    fn poll_ready(&mut self, task: &mut Context<'_>) -> Poll<Result<(), hyper::Error>> {
        self.0.poll_ready(task)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        Box::pin(self.0.send_request(request))
    }
}
