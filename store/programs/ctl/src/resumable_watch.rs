//! A watch that resumes on the next endpoint after a lost connection.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::{
    WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use detcd_runtime::tokio::TokioRuntime;
use openraft_rt::AsyncRuntime as _;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataValue;
use tonic::{Code, Request, Status, Streaming};

use crate::failure::{Failure, Result};
use crate::session::Session;

/// The initial backoff before the watch resumes on a new stream. It doubles after each failed
/// attempt, up to `PAUSE_MAX`.
const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// Maximum number of unsent requests of one watch.
const REQUESTS_MAX: usize = 16;

pub(crate) struct ResumableWatch {
    session: Session,
    /// The request for creating the watch on the next stream. Its start revision advances as
    /// responses arrive.
    create: WatchCreateRequest,
    responses: Option<Streaming<WatchResponse>>,
    requests: Requests,
    /// Whether the server has created the watch on the current stream.
    is_confirmed: bool,
    is_first: bool,
    pause: Duration,
}

/// Sends further requests on the stream of a watch.
#[derive(Clone, Default)]
pub(crate) struct Requests(Arc<Mutex<Option<mpsc::Sender<WatchRequest>>>>);

impl Requests {
    /// Asks for a progress notification. Without a connection, this does nothing.
    pub(crate) fn ask_progress(&self) {
        if let Some(sender) = &*self.0.lock().unwrap_or_else(PoisonError::into_inner) {
            let asked = RequestUnion::ProgressRequest(WatchProgressRequest {});
            // If the queue is full, a progress request is already waiting in it.
            let _ = sender.try_send(WatchRequest { request_union: Some(asked) });
        }
    }

    /// Opens a request stream that starts with `create`, and closes the previous stream.
    fn begin(&self, create: WatchCreateRequest) -> ReceiverStream<WatchRequest> {
        let (sender, receiver) = mpsc::channel(REQUESTS_MAX);
        let first = WatchRequest::from(create);
        // This cannot fail, because the new queue is empty.
        let _ = sender.try_send(first);
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(sender);
        ReceiverStream::new(receiver)
    }
}

impl ResumableWatch {
    pub(crate) fn new(session: Session, create: WatchCreateRequest) -> Self {
        Self {
            session,
            create,
            responses: None,
            requests: Requests::default(),
            is_confirmed: false,
            is_first: true,
            pause: PAUSE_MIN,
        }
    }

    pub(crate) fn requests(&self) -> Requests {
        self.requests.clone()
    }

    /// Waits for events, a progress notification, or the cancellation of the watch by the server.
    pub(crate) async fn next(&mut self) -> Result<WatchResponse> {
        loop {
            let reason = match self.receive().await {
                Ok(Some(response)) if self.needs_login(&response) => response.cancel_reason,
                Ok(Some(response)) => return Ok(response),
                Ok(None) => "the server ended the stream".to_owned(),
                Err(status) if status.message().contains("larger than max") => {
                    return Err(Failure::interrupted(status.message()));
                }
                // Do not retry if the first stream was never confirmed, because the endpoint may
                // not be an etcd server.
                Err(status) if !is_lost(&status) || (self.is_first && !self.is_confirmed) => {
                    return Err(status.into());
                }
                Err(status) => status.message().to_owned(),
            };
            notice!("Warning: {reason}; resuming");
            self.resume().await?;
        }
    }

    /// Whether the server has cancelled the watch for credentials that a new login replaces.
    fn needs_login(&self, response: &WatchResponse) -> bool {
        let reason = response.cancel_reason.split_once("desc = ");
        reason.is_some_and(|(_, text)| self.session.is_outdated(&Status::unknown(text)))
    }

    /// Waits for the next response on the current stream, and advances `create.start_revision` so that a resumed watch
    /// continues after it.
    async fn receive(&mut self) -> Result<Option<WatchResponse>, Status> {
        let responses = match &mut self.responses {
            Some(responses) => responses,
            none => {
                let mut request = Request::new(self.requests.begin(self.create.clone()));
                request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
                none.insert(self.session.client.watch().watch(request).await?.into_inner())
            }
        };
        while let Some(response) = responses.message().await? {
            let revision = response.header.as_ref().map_or(0, |header| header.revision);
            let start = &mut self.create.start_revision;
            if response.canceled {
                return Ok(Some(response));
            }
            if response.created {
                self.is_confirmed = true;
                if *start == 0 {
                    *start = revision + 1;
                }
                continue;
            }
            let modified = response.events.iter().filter_map(|event| event.kv.as_ref());
            let last = modified.map(|kv| kv.mod_revision).max();
            // A response without events is a progress notification: all events up to its revision
            // have been delivered.
            *start = (*start).max(last.unwrap_or(revision) + 1);
            return Ok(Some(response));
        }
        Ok(None)
    }

    async fn resume(&mut self) -> Result<()> {
        self.responses = None;
        self.is_first = false;
        self.pause = if self.is_confirmed { PAUSE_MIN } else { PAUSE_MAX.min(2 * self.pause) };
        self.is_confirmed = false;
        loop {
            TokioRuntime::sleep(self.pause).await;
            match self.session.reconnect().await {
                Err(failure) if !failure.is_of_connection() => {
                    self.pause = PAUSE_MAX.min(2 * self.pause);
                }
                // Stop retrying: either the reconnect succeeded, or the server rejected the
                // credentials.
                done => return done,
            }
        }
    }
}

/// Whether the watch should resume after this error. This includes an expired token, because a
/// reconnect logs in again.
fn is_lost(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::Unavailable
            | Code::Unknown
            | Code::Internal
            | Code::Cancelled
            | Code::Unauthenticated
    )
}
