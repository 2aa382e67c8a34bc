//! Sends requests with a timeout: repeatedly if that is harmless, and otherwise once.

use std::time::Duration;

use detcd_client::api;
use tokio::time::{sleep, timeout};
use tonic::{Code, Response, Status};

use crate::{Error, Result};

/// The first timeout is short, so that a lease survives the move to another member.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);
const TIMEOUT_MAX: Duration = Duration::from_secs(10);
pub(crate) const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Repeats a request until the cluster responds. Each attempt may take effect, even after this function has returned.
pub(crate) async fn retry<T, F>(mut attempt: impl FnMut() -> F) -> Result<T>
where
    F: Future<Output = tonic::Result<Response<T>>>,
{
    let (mut limit, mut pause) = (TIMEOUT_MIN, PAUSE_MIN);
    loop {
        let status = match within(limit, attempt()).await {
            Err(Error::UnknownOutcome(status)) => status,
            result => return result,
        };
        tracing::warn!("{}; trying again", status.message());
        if status.code() == Code::DeadlineExceeded {
            limit = TIMEOUT_MAX.min(limit * 3 / 2);
        }
        sleep(pause).await;
        pause = PAUSE_MAX.min(pause * 2);
    }
}

pub(crate) async fn once<T>(call: impl Future<Output = tonic::Result<Response<T>>>) -> Result<T> {
    within(TIMEOUT_MAX, call).await
}

async fn within<T>(
    limit: Duration,
    call: impl Future<Output = tonic::Result<Response<T>>>,
) -> Result<T> {
    let late = |_| Err(Status::deadline_exceeded(format!("no response within {limit:?}")));
    timeout(limit, call).await.unwrap_or_else(late).map(Response::into_inner).map_err(classify)
}

pub(crate) fn classify(status: Status) -> Error {
    use Code::{Cancelled, DeadlineExceeded, Internal, Unavailable, Unknown};
    match (api::Error::from_status(&status), status.code()) {
        (Some(api::Error::LeaseNotFound), _) => Error::Lost,
        (_, Unavailable | DeadlineExceeded | Cancelled | Internal | Unknown) => {
            Error::UnknownOutcome(status)
        }
        _ => Error::Refused(status),
    }
}
