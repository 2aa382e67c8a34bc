//! Converts responses to JSON.

use axum::http::{HeaderValue, Response, StatusCode, header};
use bytes::Bytes;
use detcd_budget::Account;
use detcd_runtime::Runtime;
use detcd_transport::SeveralParts;
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use http_body::Frame;
use http_body_util::StreamBody;
use serde_json::json;
use tokio::sync::OwnedSemaphorePermit;
use tonic::body::Body;
use tonic::{Code, Status};

use super::call::Frames;
use super::conversion::convert;
use super::metadata;
use super::methods::Method;
use super::transcoder::Transcoder;

const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// Yields the JSON in parts. A message that has arrived in one frame is one part, because some clients take each chunk
/// of an HTTP response for a message.
fn texts<R: Runtime>(
    frames: Frames,
    transcoder: Transcoder,
    account: Account,
) -> impl Stream<Item = Result<Bytes, Status>> {
    stream::try_unfold(
        (frames, transcoder, account),
        |(mut frames, mut transcoder, account)| async move {
            loop {
                let (bytes, payer) = (transcoder.next_bytes(), account.clone());
                let work = move || Ok((payer.until_sent(transcoder.next()?.into()), transcoder));
                let text: Bytes;
                (text, transcoder) = convert::<R, _>(bytes, &account, work).await?;
                if !text.is_empty() {
                    return Ok(Some((text, (frames, transcoder, account))));
                }
                match frames.try_next().await? {
                    Some(frame) => transcoder.push(frame),
                    None if transcoder.is_within_message() => {
                        return Err(Status::internal("the response is incomplete"));
                    }
                    None => return Ok(None),
                }
            }
        },
    )
}

/// Returns the response of a unary method.
pub(super) async fn message<R: Runtime>(
    method: &Method,
    response: tonic::Response<Frames>,
    account: Account,
) -> Result<Response<Body>, Status> {
    let (metadata, frames, extensions) = response.into_parts();
    let mut parts = texts::<R>(frames, Transcoder::new(method.output(), ["", ""]), account).boxed();
    let first =
        parts.try_next().await?.ok_or_else(|| Status::internal("the response has no message"))?;
    // The second of several parts may need the memory of the first.
    let is_single = extensions.get::<SeveralParts>().is_none();
    let second = if is_single { parts.try_next().await? } else { None };
    let body = match second {
        None if is_single => Body::new(http_body_util::Full::new(first)),
        second => {
            let parts = stream::iter([first]).chain(stream::iter(second)).map(Ok).chain(parts);
            Body::new(StreamBody::new(parts.map_ok(Frame::data)))
        }
    };
    let mut answer = Response::new(body);
    *answer.headers_mut() = metadata::of_response(&metadata);
    answer.headers_mut().insert(header::CONTENT_TYPE, JSON);
    Ok(answer)
}

/// Builds an error response. Includes the legacy `error` field, which etcd dropped in 3.6 but older clients need.
pub(super) fn refusal(status: &Status) -> Response<Body> {
    let (code, message) = (i32::from(status.code()), status.message());
    let body = json!({ "error": message, "code": code, "message": message });
    let mut answer = Response::new(Body::new(body.to_string()));
    *answer.status_mut() = http_status(status.code());
    answer.headers_mut().insert(header::CONTENT_TYPE, JSON);
    if status.code() == Code::Unauthenticated
        && let Ok(message) = HeaderValue::from_str(message)
    {
        answer.headers_mut().insert(header::WWW_AUTHENTICATE, message);
    }
    answer
}

/// Streams each message or error as one line of JSON. Holds `permit` until the stream ends.
///
/// The HTTP status depends on whether the stream begins with an error, so this waits for the first message.
pub(super) async fn lines<R: Runtime>(
    method: &Method,
    response: tonic::Response<Frames>,
    permit: OwnedSemaphorePermit,
    account: Account,
) -> Response<Body> {
    let headers = metadata::of_response(response.metadata());
    let transcoder = Transcoder::new(method.output(), ["{\"result\":", "}\n"]);
    let mut parts = texts::<R>(response.into_inner(), transcoder, account).boxed().fuse();
    let first = parts.next().await;
    let status = match &first {
        Some(Err(status)) => http_status(status.code()),
        _ => StatusCode::OK,
    };
    let mut is_within_line = false;
    let frames = stream::iter(first).chain(parts).map(move |part| {
        let _permit = &permit;
        // An error within a line can only break the connection.
        let part = part
            .or_else(|status| if is_within_line { Err(status) } else { Ok(error_line(&status)) })?;
        is_within_line = !part.ends_with(b"\n");
        Ok::<_, Status>(Frame::data(part))
    });
    let mut answer = Response::new(Body::new(StreamBody::new(frames)));
    *answer.status_mut() = status;
    *answer.headers_mut() = headers;
    answer.headers_mut().insert(header::CONTENT_TYPE, JSON);
    answer
}

fn error_line(status: &Status) -> Bytes {
    let (code, message) = (i32::from(status.code()), status.message());
    let error = json!({ "error": { "code": code, "message": message } });
    format!("{error}\n").into()
}

/// The HTTP status for a gRPC code.
fn http_status(code: Code) -> StatusCode {
    let number = match code {
        Code::Ok => 200,
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => 400,
        Code::Unauthenticated => 401,
        Code::PermissionDenied => 403,
        Code::NotFound => 404,
        Code::AlreadyExists | Code::Aborted => 409,
        Code::ResourceExhausted => 429,
        Code::Cancelled => 499,
        Code::Unknown | Code::Internal | Code::DataLoss => 500,
        Code::Unimplemented => 501,
        Code::Unavailable => 503,
        Code::DeadlineExceeded => 504,
    };
    StatusCode::from_u16(number).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_grpc_code_has_the_http_status_of_etcd() {
        let expected =
            [200, 499, 500, 400, 504, 404, 409, 403, 429, 400, 409, 400, 501, 500, 503, 500, 401];
        for (code, expected) in (0..).zip(expected) {
            assert_eq!(http_status(Code::from_i32(code)), expected, "{code}");
        }
    }
}
