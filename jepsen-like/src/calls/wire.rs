//! Calls any method with encoded messages.

use bytes::{Buf, BufMut, Bytes};
use futures_util::{FutureExt, Stream, stream};
use prost_reflect::MethodDescriptor;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Extensions, Request, Status, Streaming};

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
    call_with(channel, method, metadata(token), message).await
}

/// Like [`call`], with any metadata.
pub async fn call_with(
    channel: impl Channel,
    method: &MethodDescriptor,
    metadata: MetadataMap,
    message: Bytes,
) -> Result<Bytes, Status> {
    let mut responses = open(channel, method, metadata, stream::iter([message])).await?;
    let first = responses.message().await?;
    let mut answer = first.ok_or_else(|| Status::unknown("the stream has no response"))?.to_vec();
    while method.name() == "RangeStream"
        && let Some(response) = responses.message().await?
    {
        answer.extend_from_slice(&response);
    }
    Ok(answer.into())
}

pub(super) fn metadata(token: Option<&str>) -> MetadataMap {
    let mut metadata = MetadataMap::new();
    // A member passes the user of a certificate on in this header. It must ignore a client's value.
    metadata.insert("detcd-certificate-user", MetadataValue::from_static("root"));
    if let Some(token) = token {
        metadata.insert("token", token.parse().expect("tokens are ASCII"));
    }
    metadata
}

pub(super) async fn open(
    channel: impl Channel,
    method: &MethodDescriptor,
    metadata: MetadataMap,
    messages: impl Stream<Item = Bytes> + Send + 'static,
) -> Result<Streaming<Bytes>, Status> {
    let mut client = Grpc::with_origin(channel, http::Uri::from_static("http://member"));
    let request = Request::from_parts(metadata, Extensions::new(), messages);
    let path = methods::grpc_path(method).parse().expect("the path is valid");
    let opening = async move {
        client.ready().await.map_err(|error| Status::unavailable(error.into().to_string()))?;
        Ok(client.streaming(request, path, Verbatim).await?.into_inner())
    };
    opening.boxed().await
}

struct Verbatim;

impl Codec for Verbatim {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Verbatim {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        out.put(message);
        Ok(())
    }
}

impl Decoder for Verbatim {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(message.copy_to_bytes(message.remaining())))
    }
}
