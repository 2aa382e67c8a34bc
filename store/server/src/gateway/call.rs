//! Calls a gRPC method of the member with dynamic messages.
//!
//! tonic's client would keep a buffer for the largest message until the stream ends, outside the memory budget.

use std::future::poll_fn;

use axum::http::{self, HeaderMap, HeaderValue, Version, header};
use bytes::{Buf, BufMut, Bytes};
use futures_util::stream::{self, BoxStream, StreamExt};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use prost::Message;
use prost_reflect::DynamicMessage;
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Response, Status};

use super::methods::Method;

/// The compression flag and the length of a gRPC message.
pub(super) const PREFIX_BYTES: usize = 5;

pub(super) type Messages = BoxStream<'static, Result<DynamicMessage, Status>>;

pub(super) async fn call(
    mut member: impl GrpcService<Body, ResponseBody = Body>,
    method: &'static Method,
    request: Request<BoxStream<'static, DynamicMessage>>,
) -> Result<Response<Messages>, Status> {
    poll_fn(|task| member.poll_ready(task)).await.map_err(|it| Status::from_error(it.into()))?;
    let calling = member.call(to_http(method, request));
    let (head, body) = calling.await.map_err(|it| Status::from_error(it.into()))?.into_parts();
    let messages = match ending(&head.headers) {
        Some(result) => result.map(|()| stream::empty().boxed())?,
        None => messages(method, body),
    };
    Ok(Response::from_parts(MetadataMap::from_headers(head.headers), messages, head.extensions))
}

fn to_http(
    method: &Method,
    request: Request<BoxStream<'static, DynamicMessage>>,
) -> http::Request<Body> {
    let (metadata, extensions, messages) = request.into_parts();
    let frames = messages.map(|it| Ok::<_, Status>(Frame::data(framed(&it.encode_to_vec()))));
    let (mut head, body) = http::Request::new(Body::new(StreamBody::new(frames))).into_parts();
    (head.method, head.version) = (http::Method::POST, Version::HTTP_2);
    (head.uri, head.headers) = (method.path().into(), metadata.into_headers());
    head.extensions = extensions;
    head.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    head.headers.insert(header::TE, HeaderValue::from_static("trailers"));
    http::Request::from_parts(head, body)
}

pub(super) fn framed(message: &[u8]) -> Bytes {
    let mut frame = Vec::with_capacity(PREFIX_BYTES + message.len());
    frame.put_u8(0);
    frame.put_u32(message.len() as u32);
    frame.put(message);
    frame.into()
}

/// `None` if the headers have no status.
fn ending(headers: &HeaderMap) -> Option<Result<(), Status>> {
    Status::from_header_map(headers).map(|it| if it.code() == Code::Ok { Ok(()) } else { Err(it) })
}

fn messages(method: &'static Method, body: Body) -> Messages {
    let next = move |(mut body, mut unread): (Body, Bytes)| async move {
        let Some(bytes) = next_message(&mut body, &mut unread).await? else { return Ok(None) };
        let message = DynamicMessage::decode(method.output(), bytes);
        Ok(Some((message.map_err(|it| Status::internal(it.to_string()))?, (body, unread))))
    };
    stream::try_unfold((body, Bytes::new()), next).boxed()
}

async fn next_message(body: &mut Body, unread: &mut Bytes) -> Result<Option<Bytes>, Status> {
    let broken = || Status::internal("the response is incomplete");
    loop {
        let length = unread.get(1..PREFIX_BYTES).map(|mut it| it.get_u32() as usize);
        if let Some(end) = length.map(|it| PREFIX_BYTES + it).filter(|end| *end <= unread.len()) {
            return Ok(Some(unread.split_to(end).slice(PREFIX_BYTES..)));
        }
        // This frees the frame's charge, for which the producer of the next frame may be waiting.
        let mut begun = Vec::from(std::mem::take(unread));
        *unread = match body.frame().await.ok_or_else(broken)??.into_data() {
            Ok(data) if begun.is_empty() => data,
            Ok(data) => {
                begun.extend_from_slice(&data);
                begun.into()
            }
            Err(frame) => {
                frame.trailers_ref().and_then(ending).ok_or_else(broken)??;
                return if begun.is_empty() { Ok(None) } else { Err(broken()) };
            }
        };
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn the_messages_do_not_depend_on_the_frames() {
        let sent = ["first", "", "the third"];
        let all = sent.map(|it| framed(it.as_bytes())).concat();
        for size in 1..=all.len() {
            let frame = |data| Ok::<_, Status>(Frame::data(Bytes::copy_from_slice(data)));
            let frames = stream::iter(Vec::from_iter(all.chunks(size).map(frame)));
            let (mut body, mut unread) = (Body::new(StreamBody::new(frames)), Bytes::new());
            let mut next = || next_message(&mut body, &mut unread).now_or_never().unwrap();
            assert_eq!(sent.map(|_| next().unwrap().unwrap()), sent);
            assert_eq!(next().unwrap_err().message(), "the response is incomplete");
        }
    }
}
