//! Encodes the responses of a stream.
//!
//! tonic's encoder would keep a buffer for the largest message until the stream ends.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{BufMut, Bytes};
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use http::HeaderMap;
use http_body::Frame;
use prost::Message;
use tonic::Status;

use super::reply::{PREFIX_BYTES, checked_length};

/// Messages that are ready at the same time are sent together, up to this size.
const BATCH_BYTES: usize = 32 << 10;

/// Some fields of a message, and the encoded size of the fields that the next parts add to it.
pub(super) type Part<M> = (M, usize);

pub(super) struct ReplyStream<M> {
    /// `None` after the last message.
    messages: Option<BoxStream<'static, Result<Part<M>, Status>>>,
    /// The status that has yet to be sent.
    end: Option<Status>,
    bytes_max: usize,
    is_gzip: bool,
    /// The size of the parts that the current message still lacks.
    unsent: usize,
}

impl<M: Message> ReplyStream<M> {
    pub(super) fn new(
        messages: BoxStream<'static, Result<Part<M>, Status>>,
        bytes_max: usize,
        is_gzip: bool,
    ) -> Self {
        Self { messages: Some(messages), end: None, bytes_max, is_gzip, unsent: 0 }
    }

    fn append(&mut self, (message, rest): &Part<M>, batch: &mut Vec<u8>) -> Result<(), Status> {
        let size = message.encoded_len();
        batch.reserve(PREFIX_BYTES + size);
        match std::mem::replace(&mut self.unsent, *rest) {
            0 => {
                let length = checked_length(size + rest, self.bytes_max)?;
                if self.is_gzip && *rest == 0 {
                    return super::gzip::append(&message.encode_to_vec(), batch);
                }
                batch.put_u8(0);
                batch.put_u32(length);
            }
            unsent => assert_eq!(unsent, size + rest, "the parts must have the announced size"),
        }
        message.encode_raw(batch);
        Ok(())
    }
}

impl<M: Message> http_body::Body for ReplyStream<M> {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let mut batch = Vec::new();
        while batch.len() < BATCH_BYTES
            && let Some(messages) = &mut self.messages
            && let Poll::Ready(next) = messages.poll_next_unpin(context)
        {
            let next = next.unwrap_or_else(|| Err(Status::ok("")));
            if let Err(status) = next.and_then(|message| self.append(&message, &mut batch)) {
                (self.messages, self.end) = (None, Some(status));
            }
        }
        if !batch.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(batch.into()))));
        }
        if self.messages.is_some() {
            return Poll::Pending;
        }
        Poll::Ready(self.end.take().map(|status| {
            let mut trailers = HeaderMap::new();
            status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.messages.is_none() && self.end.is_none()
    }
}
