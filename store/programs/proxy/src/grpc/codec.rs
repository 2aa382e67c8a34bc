//! Encoded gRPC messages.

use bytes::Bytes;
use futures_util::stream::BoxStream;
use prost::Message;
use tonic::Status;

/// A compression flag and the length precede each message.
pub(super) const PREFIX_BYTES: usize = 5;

pub(super) type Messages = BoxStream<'static, Result<Bytes, Status>>;

pub(super) fn encode(message: &impl Message) -> Bytes {
    message.encode_to_vec().into()
}

pub(super) fn decode<T: Message + Default>(message: Bytes) -> Result<T, Status> {
    T::decode(message).map_err(|error| Status::internal(error.to_string()))
}
