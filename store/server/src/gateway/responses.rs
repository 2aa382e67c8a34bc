//! Converts responses to JSON.

use axum::http::{HeaderValue, Response, StatusCode, header};
use bytes::Bytes;
use detcd_budget::Account;
use detcd_runtime::Runtime;
use detcd_transport::SeveralParts;
use futures_util::{StreamExt, TryStreamExt, stream};
use http_body::Frame;
use http_body_util::StreamBody;
use prost::Message;
use prost_reflect::DynamicMessage;
use serde_json::json;
use tokio::sync::OwnedSemaphorePermit;
use tonic::body::Body;
use tonic::{Code, Status};

use super::call::Messages;
use super::conversion::convert;
use super::parts::Joiner;
use super::{json, metadata};

const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// Returns the response of a unary method, which arrives in [parts](super::parts).
pub(super) async fn message<R: Runtime>(
    response: tonic::Response<Messages>,
    account: Account,
) -> Result<Response<Body>, Status> {
    let (metadata, mut parts, extensions) = response.into_parts();
    let first =
        parts.try_next().await?.ok_or_else(|| Status::internal("the response has no message"))?;
    // The first of several parts must not wait for the second outside the memory budget.
    let is_single = extensions.get::<SeveralParts>().is_none();
    let second = if is_single { parts.try_next().await? } else { None };
    let body = match second {
        None if is_single => {
            let text =
                convert::<R, _>(first.encoded_len(), &account, move || json::write(&first)).await?;
            Body::new(http_body_util::Full::new(account.until_sent(text.into())))
        }
        second => {
            let parts = stream::iter([first]).chain(stream::iter(second)).map(Ok).chain(parts);
            let start = Some((parts, Joiner::default(), account));
            Body::new(StreamBody::new(stream::try_unfold(start, |rest| async move {
                let Some((mut parts, mut joiner, account)) = rest else { return Ok(None) };
                let Some(part) = parts.next().await.transpose()? else {
                    return Ok(Some((Frame::data(joiner.end().into()), None)));
                };
                let (bytes, payer) = (part.encoded_len(), account.clone());
                let work = move || Ok((payer.until_sent(joiner.push(&part)?), joiner));
                let (text, joiner) = convert::<R, _>(bytes, &account, work).await?;
                Ok::<_, Status>(Some((Frame::data(text), Some((parts, joiner, account)))))
            })))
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
    response: tonic::Response<Messages>,
    permit: OwnedSemaphorePermit,
    account: Account,
) -> Response<Body> {
    let headers = metadata::of_response(response.metadata());
    let mut messages = response.into_inner().fuse();
    let first = messages.next().await;
    let status = match &first {
        Some(Err(status)) => http_status(status.code()),
        _ => StatusCode::OK,
    };
    let frames = stream::iter(first).chain(messages).then(move |message| {
        let _permit = &permit;
        let (bytes, account, payer) =
            (message.as_ref().map_or(0, Message::encoded_len), account.clone(), account.clone());
        let work = move || Ok(Frame::data(payer.until_sent(line(message))));
        async move { convert::<R, _>(bytes, &account, work).await }
    });
    let mut answer = Response::new(Body::new(StreamBody::new(frames)));
    *answer.status_mut() = status;
    *answer.headers_mut() = headers;
    answer.headers_mut().insert(header::CONTENT_TYPE, JSON);
    answer
}

fn line(message: Result<DynamicMessage, Status>) -> Bytes {
    match message.and_then(|message| json::write(&message)) {
        Ok(message) => [b"{\"result\":", &*message, b"}\n"].concat().into(),
        Err(status) => {
            let (code, message) = (i32::from(status.code()), status.message());
            let error = json!({ "error": { "code": code, "message": message } });
            format!("{error}\n").into()
        }
    }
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
