//! Reads and writes the body of a gRPC call one message at a time.

use std::io::Read;

use bytes::{Bytes, BytesMut};
use flate2::read::GzDecoder;
use futures_util::stream::{self, BoxStream, Stream, StreamExt};
use http::HeaderMap;
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use prost::Message;
use tonic::body::Body;
use tonic::{Code, Status};

/// A message begins with a compression flag and its length in four bytes.
const PREFIX_BYTES: usize = 5;
/// A larger message passes in pieces and is not decoded.
const MESSAGE_BYTES_MAX: usize = 64 << 20;

pub(crate) type Item = Result<Frame<Bytes>, Status>;
pub(crate) type Frames = BoxStream<'static, Item>;

/// Returns the frames of `body`, with one whole message in each data frame.
pub(crate) fn of(body: Body) -> Frames {
    let reader = Reader { body, buffer: BytesMut::new(), oversized: 0 };
    let read = |mut reader: Reader| async move { Some((reader.next().await?, reader)) };
    stream::unfold(reader, read).fuse().boxed()
}

pub(crate) fn body(frames: impl Stream<Item = Item> + Send + 'static) -> Body {
    Body::new(StreamBody::new(frames))
}

struct Reader {
    body: Body,
    buffer: BytesMut,
    /// The remaining bytes of a message that is too large.
    oversized: usize,
}

impl Reader {
    async fn next(&mut self) -> Option<Item> {
        loop {
            if let Some(count) = self.ready_bytes() {
                return Some(Ok(Frame::data(self.buffer.split_to(count).freeze())));
            }
            match self.body.frame().await.map(|it| it.map(Frame::into_data)) {
                Some(Ok(Ok(data))) => self.buffer.extend_from_slice(&data),
                Some(Ok(Err(trailers))) => return Some(Ok(trailers)),
                Some(Err(status)) => return Some(Err(status)),
                None if self.buffer.is_empty() => return None,
                None => {
                    self.body = Body::empty();
                    return Some(Ok(Frame::data(self.buffer.split().freeze())));
                }
            }
        }
    }

    fn ready_bytes(&mut self) -> Option<usize> {
        if self.oversized == 0 {
            let length = framed_length(&self.buffer)?;
            if length <= MESSAGE_BYTES_MAX {
                return (length <= self.buffer.len()).then_some(length);
            }
            self.oversized = length;
        }
        let count = self.oversized.min(self.buffer.len());
        self.oversized -= count;
        (count > 0).then_some(count)
    }
}

fn framed_length(data: &[u8]) -> Option<usize> {
    let [_, length @ ..] = data.first_chunk::<PREFIX_BYTES>()?;
    Some(PREFIX_BYTES.saturating_add(u32::from_be_bytes(*length) as usize))
}

/// Each field gets its own allocation, so a stored key does not keep a value in memory.
pub(crate) fn decode<M: Message + Default>(item: &Item) -> Option<M> {
    let data = item.as_ref().ok()?.data_ref().filter(|it| framed_length(it) == Some(it.len()))?;
    let message = &data[PREFIX_BYTES..];
    if data[0] == 0 {
        return M::decode(message).ok();
    }
    let mut plain = Vec::new();
    GzDecoder::new(message).take(MESSAGE_BYTES_MAX as u64).read_to_end(&mut plain).ok()?;
    M::decode(&plain[..]).ok()
}

pub(crate) fn encode(message: &impl Message) -> Frame<Bytes> {
    let message = message.encode_to_vec();
    Frame::data([&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat().into())
}

pub(crate) fn trailers(status: &Status) -> Item {
    let mut headers = HeaderMap::new();
    status.add_header(&mut headers).map(|()| Frame::trailers(headers))
}

pub(crate) fn error_in_headers(headers: &HeaderMap) -> Option<Status> {
    Status::from_header_map(headers).filter(|status| status.code() != Code::Ok)
}

pub(crate) fn error(item: &Item) -> Option<Status> {
    match item {
        Ok(frame) => error_in_headers(frame.trailers_ref()?),
        Err(status) => Some(status.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn split(bytes: &'static [u8], size: usize) -> Vec<Bytes> {
        let chunks = stream::iter(bytes.chunks(size)).map(|it| Ok(Frame::data(it.into())));
        of(body(chunks)).map(|it| it.unwrap().into_data().unwrap()).collect().await
    }

    #[tokio::test]
    async fn each_frame_is_one_message_and_no_byte_is_lost() {
        for size in 1..20 {
            let frames = split(b"\0\0\0\0\x02ab\0\0\0\0\0\0\0\0\0\x09f", size).await;
            assert_eq!(frames, [&b"\0\0\0\0\x02ab"[..], b"\0\0\0\0\0", b"\0\0\0\0\x09f"]);
        }
    }

    #[tokio::test]
    async fn a_huge_message_is_not_buffered() {
        assert_eq!(split(b"\0\xff\0\0\0abcde", 5).await, [&b"\0\xff\0\0\0"[..], b"abcde"]);
    }
}
