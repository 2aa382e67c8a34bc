//! Calls a gRPC method of the member with dynamic messages.
//!
//! tonic's client would keep a buffer for the largest message until the stream ends, outside the memory budget.

use std::future::poll_fn;

use axum::http::{self, HeaderMap, HeaderValue, Version, header};
use bytes::{BufMut, Bytes};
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

/// The encoded messages of a response, with their prefixes.
pub(super) type Frames = BoxStream<'static, Result<Bytes, Status>>;

pub(super) async fn call(
    mut member: impl GrpcService<Body, ResponseBody = Body>,
    method: &'static Method,
    request: Request<BoxStream<'static, DynamicMessage>>,
) -> Result<Response<Frames>, Status> {
    poll_fn(|task| member.poll_ready(task)).await.map_err(|it| Status::from_error(it.into()))?;
    let calling = member.call(to_http(method, request));
    let (head, body) = calling.await.map_err(|it| Status::from_error(it.into()))?.into_parts();
    let frames = match ending(&head.headers) {
        Some(result) => result.map(|()| stream::empty().boxed())?,
        None => frames(body),
    };
    Ok(Response::from_parts(MetadataMap::from_headers(head.headers), frames, head.extensions))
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

fn frames(body: Body) -> Frames {
    let broken = || Status::internal("the response is incomplete");
    let next = move |mut body: Body| async move {
        match body.frame().await.ok_or_else(broken)??.into_data() {
            Ok(data) => Ok(Some((data, body))),
            Err(frame) => frame.trailers_ref().and_then(ending).ok_or_else(broken)?.map(|()| None),
        }
    };
    stream::try_unfold(body, next).boxed()
}
