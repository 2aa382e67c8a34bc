//! Answers unary gRPC calls.
//!
//! Nearly every request is one uncompressed message in one HTTP/2 frame. Such a request is decoded directly, and the
//! response is encoded into one buffer of the right size. tonic handles all other requests.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::{Buf, BufMut, Bytes};
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, stream};
use http::{HeaderMap, HeaderName, HeaderValue, header};
use http_body::Frame;
use http_body_util::{BodyExt, BodyStream, StreamBody};
use prost::Message;
use tonic::body::Body;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::metadata::{GRPC_CONTENT_TYPE, MetadataMap};
use tonic::{Request, Response, Status};

use super::methods::{Bound, MessageLimits};

/// Size of the prefix before each gRPC message: a compression flag and the message length.
const PREFIX_BYTES: usize = 5;
const ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");

type Executing<'a> = BoxFuture<'a, Result<Box<dyn Reply>, Status>>;
type Read = Option<Result<Frame<Bytes>, Status>>;

/// A unary method without its message types, so that the rest of this module is compiled only once.
pub(super) trait Method: Send + Sync {
    /// Executes an encoded request.
    fn call(&self, metadata: MetadataMap, message: Bytes) -> Executing<'_>;
}

impl<S, I, O> Method for Bound<S, I, O>
where
    S: Send + Sync,
    I: Message + Default,
    O: Message + 'static,
{
    fn call(&self, metadata: MetadataMap, message: Bytes) -> Executing<'_> {
        let executing = I::decode(message).map(|message| {
            let request = Request::from_parts(metadata, http::Extensions::new(), message);
            (self.function)(&self.service, request)
        });
        Box::pin(async move {
            let response = executing.map_err(malformed)?.await?;
            Ok(Box::new(response.into_inner()) as Box<dyn Reply>)
        })
    }
}

fn malformed(error: prost::DecodeError) -> Status {
    Status::internal(error.to_string())
}

/// A response message of any type.
pub(super) trait Reply: Send {
    fn size(&self) -> usize;
    fn append_to(&self, buffer: &mut Vec<u8>);
}

impl<M: Message> Reply for M {
    fn size(&self) -> usize {
        self.encoded_len()
    }

    fn append_to(&self, buffer: &mut Vec<u8>) {
        self.encode_raw(buffer);
    }
}

pub(super) async fn answer(
    method: Arc<dyn Method>,
    mut request: http::Request<Body>,
    limits: MessageLimits,
) -> http::Response<Body> {
    let Some(message) = take_plain_message(&mut request, limits.request).await else {
        return answer_with_tonic(method, request, limits).await;
    };
    let metadata = MetadataMap::from_headers(std::mem::take(request.headers_mut()));
    let reply = method.call(metadata, message).await;
    match reply.and_then(|reply| frame(&*reply, limits.response)) {
        Ok(message) => {
            let body = OneMessage { message: Some(message), has_ended: false };
            let mut response = http::Response::new(Body::new(body));
            response.headers_mut().insert(header::CONTENT_TYPE, GRPC_CONTENT_TYPE);
            response
        }
        Err(status) => status.into_http(),
    }
}

/// Returns the request's message if the body is one frame with exactly one uncompressed message of at most `bytes_max`
/// bytes. If this function returns `None`, `request` still has its whole body.
async fn take_plain_message(request: &mut http::Request<Body>, bytes_max: usize) -> Option<Bytes> {
    if request.headers().contains_key(ENCODING) {
        return None;
    }
    let body = request.body_mut();
    let (first, mut second) = (next_frame(body).await, None);
    if let Some(message) = data(&first).and_then(|data| plain_message(data, bytes_max)) {
        second = next_frame(body).await;
        if second.is_none() {
            // A slice would keep h2's whole read buffer alive while the request runs.
            return Some(Bytes::copy_from_slice(message));
        }
    }
    let read = stream::iter(first.into_iter().chain(second));
    *body = Body::new(StreamBody::new(read.chain(BodyStream::new(std::mem::take(body)))));
    None
}

/// Skips empty data frames, with which some clients end a request.
async fn next_frame(body: &mut Body) -> Read {
    loop {
        let read = body.frame().await;
        if read.is_none() {
            // Some bodies panic if they are polled again after their end.
            *body = Body::empty();
        }
        if !data(&read).is_some_and(Bytes::is_empty) {
            return read;
        }
    }
}

fn data(read: &Read) -> Option<&Bytes> {
    read.as_ref()?.as_ref().ok()?.data_ref()
}

fn plain_message(data: &[u8], bytes_max: usize) -> Option<&[u8]> {
    let ([compressed, length @ ..], message) = data.split_first_chunk::<PREFIX_BYTES>()?;
    let length = usize::try_from(u32::from_be_bytes(*length)).ok()?;
    (*compressed == 0 && length == message.len() && length <= bytes_max).then_some(message)
}

/// Encodes a response with its prefix.
fn frame(reply: &dyn Reply, bytes_max: usize) -> Result<Bytes, Status> {
    let size = reply.size();
    let length = u32::try_from(size).ok().filter(|_| size <= bytes_max).ok_or_else(|| {
        let text = format!("grpc: trying to send message larger than max ({size} vs. {bytes_max})");
        Status::resource_exhausted(text)
    })?;
    let mut buffer = Vec::with_capacity(PREFIX_BYTES + size);
    buffer.put_u8(0);
    buffer.put_u32(length);
    reply.append_to(&mut buffer);
    Ok(buffer.into())
}

/// The body of a successful response: the message, then the trailers with the status OK.
struct OneMessage {
    message: Option<Bytes>,
    has_ended: bool,
}

impl http_body::Body for OneMessage {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Read> {
        if let Some(message) = self.message.take() {
            return Poll::Ready(Some(Ok(Frame::data(message))));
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

fn answer_with_tonic(
    method: Arc<dyn Method>,
    request: http::Request<Body>,
    limits: MessageLimits,
) -> BoxFuture<'static, http::Response<Body>> {
    let bound = Bound {
        service: Arc::new(Untyped { method, limits }),
        function: |untyped: &Untyped, request| Box::pin(untyped.call(request)),
    };
    Box::pin(async move { limits.server(Verbatim).unary(bound, request).await })
}

/// A method that takes and returns encoded messages.
struct Untyped {
    method: Arc<dyn Method>,
    limits: MessageLimits,
}

impl Untyped {
    async fn call(&self, request: Request<Bytes>) -> Result<Response<Bytes>, Status> {
        let (metadata, _, message) = request.into_parts();
        let reply = self.method.call(metadata, message).await?;
        Ok(Response::new(frame(&*reply, self.limits.response)?.slice(PREFIX_BYTES..)))
    }
}

/// A codec that passes encoded messages through unchanged.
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

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put_slice(&message);
        Ok(())
    }
}

impl Decoder for Verbatim {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tonic::Code;

    use super::*;

    /// The string "abc" as a gRPC message.
    const ABC: &[u8] = b"\0\0\0\0\x05\x0a\x03abc";
    const LIMITS: MessageLimits = MessageLimits { request: 5, response: 5 };

    /// Sends `frames` to a method that returns its request.
    fn echo(frames: &[&[u8]], limits: MessageLimits) -> (Code, Bytes) {
        let method = Bound {
            service: Arc::new(()),
            function: |(), request: Request<String>| {
                Box::pin(async { Ok(Response::new(request.into_inner())) })
            },
        };
        let frame = |data: &&[u8]| Ok::<_, Status>(Frame::data(Bytes::copy_from_slice(data)));
        let frames: Vec<_> = frames.iter().map(frame).collect();
        let request = http::Request::new(Body::new(StreamBody::new(stream::iter(frames))));
        let response = answer(Arc::new(method), request, limits).now_or_never().unwrap();
        let (parts, body) = response.into_parts();
        let body = body.collect().now_or_never().unwrap().unwrap();
        let status = Status::from_header_map(body.trailers().unwrap_or(&parts.headers));
        (status.unwrap().code(), body.to_bytes())
    }

    #[test]
    fn the_response_does_not_depend_on_how_the_request_is_split_into_frames() {
        for at in 0..=ABC.len() {
            assert_eq!(echo(&[&ABC[..at], &ABC[at..]], LIMITS), (Code::Ok, ABC.into()), "{at}");
        }
    }

    #[test]
    fn limits_apply_to_whole_and_split_requests() {
        for frames in [[ABC, b""], [&ABC[..7], &ABC[7..]]] {
            assert_eq!(echo(&frames, MessageLimits { request: 4, ..LIMITS }).0, Code::OutOfRange);
            let limits = MessageLimits { response: 4, ..LIMITS };
            assert_eq!(echo(&frames, limits).0, Code::ResourceExhausted);
        }
    }

    #[test]
    fn invalid_requests_are_refused() {
        for frame in [&ABC[..7], b"", b"\0\0\0\0\x01\xff", b"\x01\0\0\0\0"] {
            assert_eq!(echo(&[frame], LIMITS).0, Code::Internal, "{frame:?}");
        }
    }
}
