//! Answers unary gRPC calls.
//!
//! Nearly every request is one uncompressed message in one HTTP/2 frame. Such a request is decoded directly, and the
//! response is encoded into buffers of the right size. tonic decodes all other requests.

use std::sync::Arc;

use bytes::Bytes;
use detcd_budget::Account;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, stream};
use http_body::Frame;
use http_body_util::{BodyExt, BodyStream, StreamBody};
use prost::Message;
use tonic::body::Body;
use tonic::metadata::MetadataMap;
use tonic::{Request, Status, Streaming};

use super::Verbatim;
use super::gzip::{self, ENCODING};
use super::methods::{Bound, MessageLimits};
use super::reply::{PREFIX_BYTES, Reply, ReplyBody, SeveralParts, lacks_memory};

/// Deflate expands its input at most this many times.
const EXPANSION_MAX: usize = 1032;

type Executing<'a> = BoxFuture<'a, Result<(MetadataMap, Box<dyn Reply>), Status>>;
type Read = Option<Result<Frame<Bytes>, Status>>;

/// A unary method without its message types, so that the rest of this module is compiled only once.
pub(super) trait Method: Send + Sync {
    /// Executes an encoded request.
    fn call(&self, request: Request<Bytes>) -> Executing<'_>;
}

impl<S, I, O> Method for Bound<S, I, O>
where
    S: Send + Sync,
    I: Message + Default,
    O: Reply + 'static,
{
    fn call(&self, request: Request<Bytes>) -> Executing<'_> {
        let (metadata, extensions, message) = request.into_parts();
        let executing = I::decode(message).map(|message| {
            let request = Request::from_parts(metadata, extensions, message);
            (self.function)(&self.service, request)
        });
        Box::pin(async move {
            let (metadata, reply, _) = executing.map_err(malformed)?.await?.into_parts();
            Ok((metadata, Box::new(reply) as Box<dyn Reply>))
        })
    }
}

fn malformed(error: prost::DecodeError) -> Status {
    Status::internal(error.to_string())
}

pub(super) async fn answer(
    method: Arc<dyn Method>,
    mut request: http::Request<Body>,
    limits: MessageLimits,
) -> http::Response<Body> {
    let answer = match take_plain_message(&mut request, limits.request).await {
        Ok(message) => {
            execute(&*method, request.map(|_| message), limits).await.map(|it| respond(it, false))
        }
        Err(bytes) => Box::pin(answer_any(&*method, request, bytes, limits)).await,
    };
    answer.unwrap_or_else(Status::into_http)
}

fn execute(
    method: &dyn Method,
    request: http::Request<Bytes>,
    limits: MessageLimits,
) -> impl Future<Output = Result<(MetadataMap, ReplyBody), Status>> {
    method.call(Request::from_http(request)).map(move |reply| {
        let (metadata, reply) = reply?;
        Ok((metadata, ReplyBody::new(reply, limits.response)?))
    })
}

fn respond((metadata, body): (MetadataMap, ReplyBody), is_gzip: bool) -> http::Response<Body> {
    let mut response = http::Response::new(body);
    *response.headers_mut() = gzip::response_headers(metadata, is_gzip);
    if response.body().has_several_parts() {
        response.extensions_mut().insert(SeveralParts);
    }
    response.map(Body::new)
}

/// Returns the request's message if the body is one frame with exactly one uncompressed message of at most `bytes_max`
/// bytes. Otherwise, `request` still has its whole body, and the error is the announced size of the message.
async fn take_plain_message(
    request: &mut http::Request<Body>,
    bytes_max: usize,
) -> Result<Bytes, usize> {
    let is_plain = !request.headers().contains_key(ENCODING);
    let body = request.body_mut();
    let (first, mut second) = (next_frame(body).await, None);
    if let Some(message) =
        data(&first).filter(|_| is_plain).and_then(|data| plain_message(data, bytes_max))
    {
        second = next_frame(body).await;
        if second.is_none() {
            // A slice would keep h2's whole read buffer alive while the request runs.
            return Ok(Bytes::copy_from_slice(message));
        }
    }
    let prefix = data(&first).and_then(|data| data.first_chunk::<PREFIX_BYTES>());
    let bytes = prefix.map_or(bytes_max, |[_, length @ ..]| u32::from_be_bytes(*length) as usize);
    let read = stream::iter(first.into_iter().chain(second));
    *body = Body::new(StreamBody::new(read.chain(BodyStream::new(std::mem::take(body)))));
    Err(bytes.min(bytes_max))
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

/// Answers a request that is compressed or has several frames.
async fn answer_any(
    method: &dyn Method,
    request: http::Request<Body>,
    announced_bytes: usize,
    limits: MessageLimits,
) -> Result<http::Response<Body>, Status> {
    let (head, body) = request.into_parts();
    let account = head.extensions.get::<Account>().cloned().unwrap_or_default();
    let encoding = gzip::of_request(&head.headers)?;
    let bytes_max = announced_bytes.saturating_mul(encoding.map_or(1, |_| EXPANSION_MAX));
    let mut charge =
        account.receive(bytes_max.min(limits.request)).await.map_err(|_| lacks_memory())?;
    let mut messages = Streaming::new_request(Verbatim, body, encoding, Some(limits.request));
    let message =
        messages.message().await?.ok_or_else(|| Status::internal("Missing request message."))?;
    messages.trailers().await?;
    drop(messages);
    charge.set(message.len());
    charge.settle();
    let mut answer = execute(method, http::Request::from_parts(head, message), limits).await?;
    if encoding.is_some() {
        answer.1.compress(&account).await?;
    }
    Ok(respond(answer, encoding.is_some()))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use detcd_runtime::tokio::TokioRuntime;
    use http_body_util::Full;
    use openraft_rt::AsyncRuntime;
    use tonic::{Code, Response};

    use super::*;
    use crate::{TIMEOUT, within_deadline};

    /// The string "abc" as a gRPC message.
    const ABC: &[u8] = b"\0\0\0\0\x05\x0a\x03abc";
    const LIMITS: MessageLimits = MessageLimits { request: 5, response: 5 };

    /// Sends `frames` to a method that returns its request. A successful response must keep the method's metadata.
    fn echo(frames: &[&[u8]], limits: MessageLimits) -> (Code, Bytes) {
        let method = Bound {
            service: Arc::new(()),
            function: |(), request: Request<String>| {
                let mut response = Response::new(request.into_inner());
                response.metadata_mut().insert("note", "kept".parse().unwrap());
                Box::pin(async { Ok(response) })
            },
        };
        let frame = |data: &&[u8]| Ok::<_, Status>(Frame::data(Bytes::copy_from_slice(data)));
        let frames: Vec<_> = frames.iter().map(frame).collect();
        let request = http::Request::new(Body::new(StreamBody::new(stream::iter(frames))));
        let response = answer(Arc::new(method), request, limits).now_or_never().unwrap();
        let (parts, body) = response.into_parts();
        let body = body.collect().now_or_never().unwrap().unwrap();
        let status = Status::from_header_map(body.trailers().unwrap_or(&parts.headers));
        let code = status.unwrap().code();
        assert_eq!(parts.headers.contains_key("note"), code == Code::Ok, "{:?}", parts.headers);
        (code, body.to_bytes())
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

    /// Sends its bytes one at a time.
    struct Dripping(&'static [u8]);

    impl Reply for Dripping {
        fn size(&self) -> usize {
            self.0.len()
        }

        fn part_size(&self) -> usize {
            1
        }

        fn append_part(&mut self, buffer: &mut Vec<u8>) {
            buffer.extend(self.0.split_off_first());
        }
    }

    #[tokio::test]
    async fn a_deadline_does_not_interrupt_a_response_of_several_parts() {
        let method = Arc::new(Bound {
            service: Arc::new(()),
            function: |(), _: Request<String>| {
                Box::pin(async { Ok(Response::new(Dripping(&ABC[PREFIX_BYTES..]))) })
            },
        });
        let request = http::Request::builder().header(TIMEOUT, "5m");
        let request = request.body(Body::new(Full::new(Bytes::from(ABC)))).unwrap();
        let answering = within_deadline::<TokioRuntime, _>(request, |request| {
            Box::pin(answer(method, request, LIMITS).map(Ok))
        });
        // The timer cannot fire before this task yields.
        let Ok(response) = answering.now_or_never().unwrap();
        let mut body = response.into_body();
        let first = body.frame().await.unwrap().unwrap().into_data().unwrap();
        TokioRuntime::sleep(Duration::from_millis(20)).await;
        let rest = body.collect().await.unwrap().to_bytes();
        assert_eq!((&first[..], &rest[..]), ABC.split_at(PREFIX_BYTES + 1));
    }

    #[test]
    fn invalid_requests_are_refused() {
        for frame in [&ABC[..7], b"", b"\0\0\0\0\x01\xff", b"\x01\0\0\0\0"] {
            assert_eq!(echo(&[frame], LIMITS).0, Code::Internal, "{frame:?}");
        }
    }
}
