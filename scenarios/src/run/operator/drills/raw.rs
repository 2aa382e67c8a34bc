//! Calls any method with encoded messages.

use std::time::Duration;

use bytes::Bytes;
use detcd_node::grpc::Verbatim;
use futures_util::{FutureExt, stream};
use openraft_rt::AsyncRuntime;
use prost_reflect::{DynamicMessage, MethodDescriptor};
use sim::SimRuntime;
use tonic::client::Grpc;
use tonic::{Request, Status};

use crate::workload::Connection;

/// The name and the value of a request's header.
pub(super) type Header<'a> = (&'static str, &'a str);

/// Sends one message, and returns the first response. A stream that ends without one gives an empty message.
/// `RangeStream` gives all its responses, one after the other.
pub(super) async fn call(
    connection: &Connection,
    path: &str,
    header: Option<Header<'_>>,
    message: Bytes,
    limit: Duration,
) -> Result<Bytes, Status> {
    let mut client = Grpc::with_origin(connection.clone(), http::Uri::from_static("http://member"));
    let mut request = Request::new(stream::iter([message]));
    if let Some((name, value)) = header {
        request.metadata_mut().insert(name, value.parse().expect("the header is valid"));
    }
    let is_chunked = path.ends_with("/RangeStream");
    let path = path.parse().expect("the path is valid");
    let calling = async move {
        client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
        let mut responses = client.streaming(request, path, Verbatim).await?.into_inner();
        let mut answer = Vec::new();
        while let Some(response) = responses.message().await? {
            answer.extend_from_slice(&response);
            if !is_chunked {
                break;
            }
        }
        Ok(answer.into())
    };
    let answer = SimRuntime::timeout(limit, calling.boxed()).await;
    answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer")))
}

pub(super) fn describe(method: &MethodDescriptor, message: &Bytes, user: Option<&str>) -> String {
    let decoded = DynamicMessage::decode(method.input(), message.clone());
    let json = decoded.ok().and_then(|message| serde_json::to_string(&message).ok());
    let text = json.unwrap_or_else(|| format!("{message:?}"));
    format!("{} {text} by {}", method.name(), user.unwrap_or("nobody"))
}
