//! Opens and reads the watches of drills.

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::*;
use detcd_node::grpc::Channel;
use futures_util::{StreamExt, stream};
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Code, Request, Status, Streaming};

use super::login::Login;
use super::requests::{accepted, answer, next_message};
use crate::run::operator::mistakes::{Checked, Trouble};

/// The watch id in the answer to a progress request.
pub(super) const WHOLE_STREAM: i64 = -1;

/// How long a watcher waits for the return of its permission.
pub(super) const GRACE_PERIOD: Duration = Duration::from_secs(30);

/// Returns a confirmed watch.
pub(super) async fn watch(
    client: &Client<Channel>,
    create: WatchCreateRequest,
) -> Checked<Streaming<WatchResponse>> {
    let requests = stream::iter([WatchRequest::from(create)]).chain(stream::pending());
    let mut events = accepted("a watch", answer(client.watch().watch(requests)).await)?;
    next(&mut events).await?;
    Ok(events)
}

pub(super) async fn next(events: &mut Streaming<WatchResponse>) -> Checked<WatchResponse> {
    let next = next_message(events).await;
    Ok(accepted("a watch", next)?.unwrap_or_default())
}

/// Whether a stream has ended so that its client logs in again.
pub(super) fn asks_for_login(status: &Status) -> bool {
    status.code() == Code::Unavailable && status.message().contains("log in again")
}

/// Reads up to the next events, cancellation or error.
pub(super) async fn after_progress(
    events: &mut Streaming<WatchResponse>,
) -> Result<Option<WatchResponse>, Status> {
    loop {
        match next_message(events).await? {
            Some(progress) if progress.events.is_empty() && !progress.canceled => {}
            other => return Ok(other),
        }
    }
}

/// A watch stream that takes further requests.
pub(super) struct Conversation {
    requests: mpsc::UnboundedSender<WatchRequest>,
    responses: Streaming<WatchResponse>,
}

impl Conversation {
    pub(super) async fn open(client: &Client<Channel>, login: Option<&Login>) -> Checked<Self> {
        let (requests, receiver) = mpsc::unbounded_channel();
        let receiver = UnboundedReceiverStream::new(receiver);
        let request = match login {
            Some(login) => login.sign(receiver),
            None => Request::new(receiver),
        };
        let responses = accepted("a watch", answer(client.watch().watch(request)).await)?;
        Ok(Self { requests, responses })
    }

    pub(super) fn send(&self, create: WatchCreateRequest) {
        self.request(RequestUnion::CreateRequest(create));
    }

    pub(super) fn cancel(&self, watch_id: i64) {
        self.request(RequestUnion::CancelRequest(WatchCancelRequest { watch_id }));
    }

    pub(super) fn ask_for_progress(&self) {
        self.request(RequestUnion::ProgressRequest(WatchProgressRequest {}));
    }

    fn request(&self, request: RequestUnion) {
        // Reading the responses shows why the stream has ended.
        _ = self.requests.send(WatchRequest { request_union: Some(request) });
    }

    pub(super) async fn next(&mut self) -> Checked<WatchResponse> {
        let next = accepted("a watch", next_message(&mut self.responses).await)?;
        next.ok_or_else(|| Trouble::Violation("a watch stream ends".to_owned()))
    }

    /// Asks for progress, and returns the responses before the answer.
    pub(super) async fn until_progress(&mut self) -> Checked<Vec<WatchResponse>> {
        self.ask_for_progress();
        let mut responses = Vec::new();
        loop {
            match self.next().await? {
                WatchResponse { watch_id: WHOLE_STREAM, created: false, .. } => {
                    return Ok(responses);
                }
                response => responses.push(response),
            }
        }
    }
}
