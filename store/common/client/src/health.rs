//! Decides from the outcomes of calls when the channel should switch to another member.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use detcd_api::Error;
use http::HeaderMap;
use tokio::time::Instant;
use tonic::{Code, Status};

/// If a caller cancels a call after waiting at least this long for a response, the member counts as unresponsive.
const SILENCE_MIN: Duration = Duration::from_millis(250);

/// Records that a connection has failed and must not be used for new calls. Clones share the flag.
#[derive(Debug, Clone, Default)]
pub(crate) struct Health {
    has_failed: Arc<AtomicBool>,
}

impl Health {
    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Relaxed)
    }

    pub(crate) fn fail(&self) {
        self.has_failed.store(true, Ordering::Relaxed);
    }

    pub(crate) fn begin_call(&self) -> Call {
        Call { health: self.clone(), silent_since: Some(Instant::now()) }
    }
}

/// Tracks one call. Marks the connection as failed if the member is unavailable or a learner, or if the call is dropped
/// after waiting at least `SILENCE_MIN` for its first message or gRPC status.
#[derive(Debug)]
pub(crate) struct Call {
    health: Health,
    silent_since: Option<Instant>,
}

impl Call {
    pub(crate) fn saw_message(&mut self) {
        self.silent_since = None;
    }

    /// Takes headers or trailers, because both may carry the status.
    pub(crate) fn saw_headers(&mut self, headers: &HeaderMap) {
        let Some(code) = headers.get(Status::GRPC_STATUS) else { return };
        self.silent_since = None;
        let is_useless = match Code::from_bytes(code.as_bytes()) {
            Code::Unavailable | Code::DeadlineExceeded => true,
            Code::FailedPrecondition => is_from_learner(headers),
            _ => false,
        };
        if is_useless {
            self.health.fail();
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        if self.silent_since.is_some_and(|since| since.elapsed() >= SILENCE_MIN) {
            self.health.fail();
        }
    }
}

fn is_from_learner(headers: &HeaderMap) -> bool {
    let error = Status::from_header_map(headers).and_then(|status| Error::from_status(&status));
    error == Some(Error::NotSupportedForLearner)
}
