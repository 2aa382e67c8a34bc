//! Calls any method with encoded messages.

use bytes::Bytes;
use detcd_api::Verbatim;
use futures_util::{FutureExt, Stream, stream};
use prost_reflect::MethodDescriptor;
use tonic::client::Grpc;
use tonic::metadata::MetadataValue;
use tonic::{Request, Status, Streaming};

use super::methods;
use crate::workload::Channel;

/// Sends one message, and returns the first response. `RangeStream` gives all its responses, one after the other, so
/// that decoding merges them.
pub async fn call(
    channel: impl Channel,
    method: &MethodDescriptor,
    token: Option<&str>,
    message: Bytes,
) -> Result<Bytes, Status> {
    let mut responses = open(channel, method, token, stream::iter([message])).await?;
    let first = responses.message().await?;
    let mut answer = first.ok_or_else(|| Status::unknown("the stream has no response"))?.to_vec();
    while method.name() == "RangeStream"
        && let Some(response) = responses.message().await?
    {
        answer.extend_from_slice(&response);
    }
    Ok(answer.into())
}

pub(super) async fn open(
    channel: impl Channel,
    method: &MethodDescriptor,
    token: Option<&str>,
    messages: impl Stream<Item = Bytes> + Send + 'static,
) -> Result<Streaming<Bytes>, Status> {
    let client = Grpc::with_origin(channel, http::Uri::from_static("http://member"));
    let mut client = client.max_decoding_message_size(usize::MAX);
    let mut request = Request::new(messages);
    // A member passes the user of a certificate on in this header. It must ignore a client's value.
    request.metadata_mut().insert("detcd-certificate-user", MetadataValue::from_static("root"));
    if let Some(token) = token {
        request.metadata_mut().insert("token", token.parse().expect("tokens are ASCII"));
    }
    let path = methods::grpc_path(method).parse().expect("the path is valid");
    let opening = async move {
        client.ready().await.map_err(|error| Status::unavailable(error.into().to_string()))?;
        Ok(client.streaming(request, path, Verbatim).await?.into_inner())
    };
    opening.boxed().await
}
