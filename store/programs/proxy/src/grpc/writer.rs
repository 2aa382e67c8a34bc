//! Writes gRPC messages into a body. tonic's encoder would keep a buffer for the largest message until the stream ends.

use std::task::Poll;

use bytes::{BufMut as _, Bytes};
use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, stream};
use http::HeaderMap;
use http_body_util::StreamBody;
use hyper::body::Frame;
use tonic::Status;
use tonic::body::Body;

use super::codec::{Messages, PREFIX_BYTES};

/// Responses that are ready at the same time are sent together, up to this size.
const BATCH_BYTES: usize = 32 << 10;

pub(super) fn request_body(requests: BoxStream<'static, Bytes>) -> Body {
    Body::new(StreamBody::new(requests.map(|request| {
        let mut data = Vec::new();
        append(&request, &mut data).map(|()| Frame::data(Bytes::from(data)))
    })))
}

/// `charged` ties each frame to the budget until the connection has sent it.
pub(super) fn response_body(
    responses: Messages,
    charged: impl Fn(Bytes) -> Bytes + Send + 'static,
) -> Body {
    let (mut responses, mut end) = (Some(responses), None);
    Body::new(StreamBody::new(stream::poll_fn(move |task| {
        let mut batch = Vec::new();
        while batch.len() < BATCH_BYTES
            && let Some(open) = &mut responses
            && let Poll::Ready(next) = open.poll_next_unpin(task)
        {
            let next = next.unwrap_or_else(|| Err(Status::ok("")));
            if let Err(status) = next.and_then(|message| append(&message, &mut batch)) {
                (responses, end) = (None, Some(status));
            }
        }
        if !batch.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(charged(batch.into())))));
        }
        if responses.is_some() {
            return Poll::Pending;
        }
        Poll::Ready(end.take().map(|status| {
            let mut trailers = HeaderMap::new();
            status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))
        }))
    })))
}

fn append(message: &[u8], data: &mut Vec<u8>) -> Result<(), Status> {
    let length = u32::try_from(message.len());
    let length = length.map_err(|_| Status::resource_exhausted("a message exceeds 4 GiB"))?;
    data.reserve(PREFIX_BYTES + message.len());
    data.put_u8(0);
    data.put_u32(length);
    data.put_slice(message);
    Ok(())
}
