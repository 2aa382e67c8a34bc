//! Encodes the response of a unary call, in one part or in several.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{BufMut, Bytes};
use detcd_budget::Account;
use http::{HeaderMap, HeaderValue};
use http_body::Frame;
use prost::Message;
use tonic::Status;
use tonic::metadata::MetadataValue;

/// Size of the prefix before each gRPC message: a compression flag and the message length.
pub(super) const PREFIX_BYTES: usize = 5;

/// A response message of any type.
pub trait Reply: Send {
    fn size(&self) -> usize;

    /// The capacity to allocate for a part, unless the rest of the message is smaller.
    fn part_size(&self) -> usize {
        usize::MAX
    }

    /// Waits until the next part can be appended. An error resets the stream.
    fn poll_part(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    /// Appends the next part of the message. The parts have [`size`](Self::size) bytes in total.
    fn append_part(&mut self, buffer: &mut Vec<u8>);
}

impl<M: Message> Reply for M {
    fn size(&self) -> usize {
        self.encoded_len()
    }

    fn append_part(&mut self, buffer: &mut Vec<u8>) {
        self.encode_raw(buffer);
    }
}

/// The length for the prefix of a message.
pub(super) fn checked_length(size: usize, bytes_max: usize) -> Result<u32, Status> {
    u32::try_from(size).ok().filter(|_| size <= bytes_max).ok_or_else(|| {
        let text = format!("grpc: trying to send message larger than max ({size} vs. {bytes_max})");
        Status::resource_exhausted(text)
    })
}

/// The error for a call that has no room now, and has had no effect. jetcd repeats reads and watches after this code.
/// etcd's Go client also repeats writes, but only after this exact text (`isSafeRetryMutableRPC`).
pub fn lacks_memory() -> Status {
    let mut status = Status::unavailable("there is no connection available");
    let reason = "too many requests for the free memory; try again later, or add memory";
    status.metadata_mut().insert("detcd-reason", MetadataValue::from_static(reason));
    status
}

/// The error for a result that must be in memory as a whole, and would not even fit alone.
pub fn exceeds_budget() -> Status {
    Status::resource_exhausted(
        "etcdserver: the result exceeds the free memory budget; \
         read fewer keys at a time, or raise --memory-budget-bytes",
    )
}

/// Marks a response whose message is sent in several parts. Trailers must not interrupt the message, because clients
/// would report it as malformed.
#[derive(Debug, Clone, Copy)]
pub struct SeveralParts;

/// The body of a successful response: the message, then the trailers with the status OK. A part is encoded only when
/// the client is ready for it.
pub(super) struct ReplyBody {
    /// `None` after the last part.
    reply: Option<Box<dyn Reply>>,
    /// The length in the prefix; `None` after the first part.
    length: Option<u32>,
    unsent: usize,
    /// The whole message with its prefix, if it is compressed.
    compressed: Option<Bytes>,
    has_ended: bool,
}

impl ReplyBody {
    pub(super) fn new(reply: Box<dyn Reply>, bytes_max: usize) -> Result<Self, Status> {
        let size = reply.size();
        let length = checked_length(size, bytes_max)?;
        Ok(Self {
            reply: Some(reply),
            length: Some(length),
            unsent: size,
            compressed: None,
            has_ended: false,
        })
    }

    pub(super) fn has_several_parts(&self) -> bool {
        self.reply.as_ref().is_some_and(|reply| PREFIX_BYTES + self.unsent > reply.part_size())
    }

    /// Compresses the message, unless the client has no spare memory for all its parts.
    pub(super) async fn compress(&mut self, account: &Account) -> Result<(), Status> {
        let mut copies = account.result();
        copies.set(2 * self.unsent);
        if self.has_several_parts() && !copies.has_spare_room() {
            return Ok(());
        }
        let mut message = Vec::with_capacity(self.unsent);
        while let Some(reply) = &mut self.reply {
            poll_fn(|context| reply.poll_part(context)).await?;
            self.append_part(&mut message);
        }
        let mut compressed = Vec::new();
        super::gzip::append_in_pieces(&message, &mut compressed).await?;
        self.compressed = Some(compressed.into());
        Ok(())
    }

    fn next_part(&mut self) -> Option<Bytes> {
        let part_size = self.reply.as_ref()?.part_size();
        let mut part = Vec::with_capacity((PREFIX_BYTES + self.unsent).min(part_size));
        if let Some(length) = self.length.take() {
            part.put_u8(0);
            part.put_u32(length);
        }
        self.append_part(&mut part);
        Some(part.into())
    }

    fn append_part(&mut self, buffer: &mut Vec<u8>) {
        let Some(reply) = &mut self.reply else { return };
        let before = buffer.len();
        reply.append_part(buffer);
        self.unsent -= buffer.len() - before;
        if self.unsent == 0 {
            self.reply = None;
        }
    }
}

impl http_body::Body for ReplyBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if let Some(reply) = &mut self.reply {
            ready!(reply.poll_part(context))?;
        }
        if let Some(part) = self.compressed.take().or_else(|| self.next_part()) {
            return Poll::Ready(Some(Ok(Frame::data(part))));
        }
        if std::mem::replace(&mut self.has_ended, true) {
            return Poll::Ready(None);
        }
        let ok = HeaderMap::from_iter([(Status::GRPC_STATUS, HeaderValue::from_static("0"))]);
        Poll::Ready(Some(Ok(Frame::trailers(ok))))
    }

    fn is_end_stream(&self) -> bool {
        self.has_ended
    }
}
