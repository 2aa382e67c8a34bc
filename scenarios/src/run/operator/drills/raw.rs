//! Calls any method with encoded messages.

use std::time::Duration;

use bytes::Bytes;
use detcd_node::grpc::Verbatim;
use futures_util::{FutureExt, stream};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use tonic::client::Grpc;
use tonic::{Request, Status};

use crate::workload::Connection;

/// Sends one message, and returns the first response. A stream that ends without one gives an empty message.
pub(super) async fn call(
    connection: &Connection,
    path: &str,
    token: Option<&str>,
    message: Bytes,
    limit: Duration,
) -> Result<Bytes, Status> {
    let mut client = Grpc::with_origin(connection.clone(), http::Uri::from_static("http://member"));
    let mut request = Request::new(stream::iter([message]));
    if let Some(token) = token {
        request.metadata_mut().insert("token", token.parse().expect("a token is a valid header"));
    }
    let path = path.parse().expect("the path is valid");
    let calling = async move {
        client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
        let mut responses = client.streaming(request, path, Verbatim).await?.into_inner();
        Ok(responses.message().await?.unwrap_or_default())
    };
    let answer = SimRuntime::timeout(limit, calling.boxed()).await;
    answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer")))
}
