//! Inspects the messages of gRPC calls, for `--max-request-bytes`, `--max-recv-bytes` and `--debug`.

use std::fmt::Arguments;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use detcd_transport::{Channel, RequestError};
use futures_util::future::BoxFuture;
use http::{HeaderMap, Request, Response, Uri};
use http_body::Frame;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;

use crate::cli::Global;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Inspection {
    /// For both size limits, zero or less means no limit.
    request_bytes_max: i64,
    response_bytes_max: i64,
    debug: bool,
}

impl Inspection {
    pub(crate) fn new(global: &Global) -> Self {
        Self {
            request_bytes_max: global.max_request_bytes,
            response_bytes_max: global.max_recv_bytes,
            debug: global.debug,
        }
    }

    pub(crate) fn wrap(self, channel: Channel) -> InspectedChannel {
        InspectedChannel { channel, inspection: self }
    }
}

/// A channel that enforces the message size limits and writes the `--debug` log. tonic's own limit is not used: it
/// reports an oversized request as a lost connection, so commands would retry the request.
#[derive(Debug, Clone)]
pub struct InspectedChannel {
    channel: Channel,
    inspection: Inspection,
}

impl Service<Request<Body>> for InspectedChannel {
    type Response = Response<Body>;
    type Error = RequestError;
    type Future = BoxFuture<'static, Result<Response<Body>, RequestError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), RequestError>> {
        self.channel.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let uri = request.uri().clone();
        let call = Arc::new(Call { inspection: self.inspection, uri, refusal: OnceLock::new() });
        let answer = self.channel.call(request.map(|body| call.inspect(body, Direction::Request)));
        Box::pin(async move {
            match answer.await {
                Ok(response) => {
                    call.log_status(response.headers());
                    Ok(response.map(|body| call.inspect(Body::new(body), Direction::Response)))
                }
                Err(error) => {
                    call.log(format_args!("{error}"));
                    call.refusal.get().cloned().map(Status::into_http).ok_or(error)
                }
            }
        })
    }
}

#[derive(Clone, Copy)]
enum Direction {
    Request,
    Response,
}

struct Call {
    inspection: Inspection,
    uri: Uri,
    /// The error for an oversized message. It is kept here because the underlying channel reports only a stream reset.
    refusal: OnceLock<Status>,
}

impl Call {
    fn inspect(self: &Arc<Self>, body: Body, direction: Direction) -> Body {
        let (call, sizes) = (Arc::clone(self), MessageSizes::default());
        Body::new(InspectedBody { body, direction, call, sizes })
    }

    fn check(&self, direction: Direction, size: u32) -> Result<(), Status> {
        let Inspection { request_bytes_max, response_bytes_max, .. } = self.inspection;
        let (kind, action, limit) = match direction {
            Direction::Request => ("request", "trying to send", request_bytes_max),
            Direction::Response => ("response", "grpc: received", response_bytes_max),
        };
        // The content stays out of the log, because it may be a password or a token.
        self.log(format_args!("{kind} of {size} bytes"));
        if limit <= 0 || i64::from(size) <= limit {
            return Ok(());
        }
        let text = format!(
            "rpc error: code = ResourceExhausted desc = \
             {action} message larger than max ({size} vs. {limit})"
        );
        Err(self.refusal.get_or_init(|| Status::resource_exhausted(text)).clone())
    }

    fn log_status(&self, headers: &HeaderMap) {
        if self.inspection.debug
            && let Some(status) = Status::from_header_map(headers)
        {
            let text = format!("{:?} {}", status.code(), status.message().escape_debug());
            self.log(format_args!("status {}", text.trim_end()));
        }
    }

    fn log(&self, event: Arguments<'_>) {
        if self.inspection.debug {
            notice!("Debug: {}: {event}", self.uri);
        }
    }
}

struct InspectedBody {
    body: Body,
    direction: Direction,
    call: Arc<Call>,
    sizes: MessageSizes,
}

impl http_body::Body for InspectedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Self { body, direction, call, sizes } = &mut *self;
        Poll::Ready(ready!(Pin::new(body).poll_frame(context)).map(|frame| {
            let frame = frame.map_err(|error| call.refusal.get().cloned().unwrap_or(error))?;
            let mut data = frame.data_ref().map(|data| &data[..]).unwrap_or_default();
            while let Some(size) = sizes.read(&mut data) {
                call.check(*direction, size)?;
            }
            if let Some(trailers) = frame.trailers_ref() {
                call.log_status(trailers);
            }
            Ok(frame)
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}

/// Reads the prefix of each message: a compression flag and the size. HTTP/2 may split a body at any byte.
#[derive(Default)]
struct MessageSizes {
    prefix: Vec<u8>,
    /// The remaining bytes of the current message.
    remaining: usize,
}

impl MessageSizes {
    /// Consumes `data` up to the end of the next prefix, and returns the size in that prefix.
    fn read(&mut self, data: &mut &[u8]) -> Option<u32> {
        let skipped = self.remaining.min(data.len());
        self.remaining -= skipped;
        *data = &data[skipped..];
        loop {
            self.prefix.push(*data.split_off_first()?);
            if let Ok([_, size @ ..]) = <[u8; 5]>::try_from(self.prefix.as_slice()) {
                let size = u32::from_be_bytes(size);
                self.prefix.clear();
                self.remaining = size as usize;
                return Some(size);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_do_not_depend_on_the_frames() {
        let body = b"\0\0\0\0\x07message\0\0\0\0\0\0\0\0\x01\x02begin";
        for frame_size in 1..=body.len() {
            let (mut sizes, mut found) = (MessageSizes::default(), Vec::new());
            for mut frame in body.chunks(frame_size) {
                found.extend(std::iter::from_fn(|| sizes.read(&mut frame)));
            }
            assert_eq!(found, [7, 0, 258], "frames of {frame_size} bytes");
        }
    }
}
