//! Enforces the deadline that a client sets with `grpc-timeout`.

use std::future::{Future, poll_fn, ready};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use detcd_runtime::Runtime;
use futures_util::future::BoxFuture;
use http::{HeaderMap, Request, StatusCode};
use http_body::{Body as _, Frame};
use tonic::Status;
use tonic::body::Body;

use super::handler::Answering;
use super::reply::SeveralParts;

pub const TIMEOUT: &str = "grpc-timeout";
/// Maximum timeout of a call. Longer timeouts are clamped, because they could overflow the clock.
const TIMEOUT_MAX: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Runs a gRPC call, and cancels it when its deadline expires.
///
/// At the deadline, the future and the body of the response are dropped. This also cancels any wait of the request,
/// such as for a lock.
pub fn within_deadline<R: Runtime, B>(
    request: Request<B>,
    answer: impl FnOnce(Request<B>) -> Answering,
) -> Answering {
    match timeout(request.headers()) {
        Ok(None) => answer(request),
        Ok(Some(timeout)) => {
            let deadline = Deadline(Box::pin(R::sleep(timeout)));
            Box::pin(until(deadline, answer(request)))
        }
        Err(status) => {
            let mut response = status.into_http();
            *response.status_mut() = StatusCode::BAD_REQUEST;
            Box::pin(ready(Ok(response)))
        }
    }
}

/// Parses the client's timeout: at most eight digits and a unit.
pub fn timeout(headers: &HeaderMap) -> Result<Option<Duration>, Status> {
    let Some(value) = headers.get(const { http::HeaderName::from_static(TIMEOUT) }) else {
        return Ok(None);
    };
    let parsed = value.to_str().ok().and_then(parse);
    let timeout = parsed.ok_or_else(|| {
        Status::internal(format!(
            "malformed grpc-timeout: {value:?} is not a timeout such as 500m or 2S"
        ))
    })?;
    Ok(Some(timeout.min(TIMEOUT_MAX)))
}

fn parse(timeout: &str) -> Option<Duration> {
    let (digits, unit) = timeout.split_at_checked(timeout.len().checked_sub(1)?)?;
    if digits.len() > 8 || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let number = digits.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(number * 60 * 60),
        "M" => Duration::from_secs(number * 60),
        "S" => Duration::from_secs(number),
        "m" => Duration::from_millis(number),
        "u" => Duration::from_micros(number),
        "n" => Duration::from_nanos(number),
        _ => return None,
    })
}

struct Deadline(BoxFuture<'static, ()>);

impl Deadline {
    fn poll(&mut self, task: &mut Context<'_>) -> Poll<Status> {
        self.0.as_mut().poll(task).map(|()| Status::deadline_exceeded("context deadline exceeded"))
    }
}

async fn until(mut deadline: Deadline, mut answering: Answering) -> <Answering as Future>::Output {
    let response = poll_fn(|task| match deadline.poll(task) {
        Poll::Ready(status) => Poll::Ready(Ok(status.into_http())),
        Poll::Pending => answering.as_mut().poll(task),
    })
    .await?;
    if response.body().is_end_stream() || response.extensions().get::<SeveralParts>().is_some() {
        return Ok(response);
    }
    Ok(response.map(|body| Body::new(Limited { body, deadline: Some(deadline) })))
}

/// A response body with a deadline.
struct Limited {
    body: Body,
    /// The timer for the deadline; `None` after it has fired.
    deadline: Option<Deadline>,
}

impl http_body::Body for Limited {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Some(deadline) = &mut self.deadline else { return Poll::Ready(None) };
        let Poll::Ready(status) = deadline.poll(task) else {
            return Pin::new(&mut self.body).poll_frame(task);
        };
        (self.body, self.deadline) = (Body::empty(), None);
        let mut trailers = HeaderMap::new();
        Poll::Ready(Some(status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.deadline.is_none() || self.body.is_end_stream()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_are_read_as_by_grpc_go() {
        for (text, expected) in [
            ("0n", Duration::ZERO),
            ("1u", Duration::from_micros(1)),
            ("250m", Duration::from_millis(250)),
            ("5S", Duration::from_secs(5)),
            ("2M", Duration::from_secs(120)),
            ("99999999H", Duration::from_secs(99_999_999 * 3600)),
        ] {
            assert_eq!(parse(text), Some(expected), "{text}");
        }
        for malformed in ["", "5", "S", "-1S", "+1S", "1 S", "1x", "123456789S", "5é"] {
            assert_eq!(parse(malformed), None, "{malformed}");
        }
    }
}
