//! Sends requests with a timeout. `retry` is for requests that are safe to repeat, and `once` is for all other
//! requests.

use std::time::Duration;

use detcd_api as api;
use tokio::time::{sleep, timeout};
use tonic::{Code, Response, Status};

use super::{Error, Result};

/// The timeout of the first attempt. It is short, so that a renewal can fail over to another member before the lease
/// expires.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);
const TIMEOUT_MAX: Duration = Duration::from_secs(10);
pub(super) const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Repeats a request until the cluster responds. Each attempt may take effect, even after this function has returned.
pub(super) async fn retry<T, F>(mut attempt: impl FnMut() -> F) -> Result<T>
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

/// Sends a request that must take effect at most once. Retries only if a learner refused the request, because the
/// request then certainly had no effect.
pub(super) async fn once<T, F>(mut attempt: impl FnMut() -> F) -> Result<T>
where
    F: Future<Output = tonic::Result<Response<T>>>,
{
    let call = async {
        loop {
            match attempt().await {
                Err(status) if is_from_learner(&status) => sleep(PAUSE_MIN).await,
                result => return result,
            }
        }
    };
    within(TIMEOUT_MAX, call).await
}

fn is_from_learner(status: &Status) -> bool {
    api::Error::from_status(status) == Some(api::Error::NotSupportedForLearner)
}

async fn within<T>(
    limit: Duration,
    call: impl Future<Output = tonic::Result<Response<T>>>,
) -> Result<T> {
    let late = |_| Err(Status::deadline_exceeded(format!("no response within {limit:?}")));
    timeout(limit, call).await.unwrap_or_else(late).map(Response::into_inner).map_err(classify)
}

pub(super) fn classify(status: Status) -> Error {
    use Code::{Cancelled, DeadlineExceeded, Internal, Unavailable, Unknown};
    match (api::Error::from_status(&status), status.code()) {
        (Some(api::Error::LeaseNotFound), _) => Error::Lost,
        (Some(api::Error::NotSupportedForLearner), _)
        | (_, Unavailable | DeadlineExceeded | Cancelled | Internal | Unknown) => {
            Error::UnknownOutcome(status)
        }
        _ => Error::Refused(status),
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use detcd_api::Error::{NoLeader, NotSupportedForLearner};
    use tonic::Response;

    use super::once;

    #[tokio::test]
    async fn a_write_is_sent_again_only_after_a_learner_refused_it() {
        for (error, is_sent_again) in [(NotSupportedForLearner, true), (NoLeader, false)] {
            let mut responses = [Err(error.into()), Ok(Response::new(()))].into_iter();
            assert_eq!(once(|| ready(responses.next().unwrap())).await.is_ok(), is_sent_again);
        }
    }
}
