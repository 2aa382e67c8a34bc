//! Runs a watch stream and the writes between its steps, and collects all responses into one result for comparison.
//!
//! Servers may batch events differently and sync lagging watchers at different times. So the comparison is per watcher,
//! not per response: its creation, its events in order, and its cancellation.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::{
    WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use crate::auth;
use crate::channel::Channel;
use crate::fields::{self, Fields};
use crate::request::Request;
use crate::send;
use crate::server_state::ServerState;

/// The timeout for an expected response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// After this time without a response, no more events are expected. etcd serves lagging watchers
/// every 100 ms.
const SILENCE: Duration = Duration::from_millis(220);

const PROBE_WATCH_ID: i64 = 424_242;

#[derive(Debug, Clone, PartialEq)]
pub enum Step {
    Create(WatchCreateRequest),
    /// Cancels the watcher with this id, which need not exist.
    Cancel(i64),
    Write(Box<Request>),
}

/// Executes the steps on a new stream.
pub async fn run(
    client: &Client<Channel>,
    steps: Vec<Step>,
    known: &mut ServerState,
) -> Result<Fields, Status> {
    let (requests, receiver) = mpsc::channel(16);
    // etcd sends the stream's response headers only with its first message, so opening the stream would block. Create
    // and cancel a dummy watcher to trigger that message.
    let cancel = WatchCancelRequest { watch_id: PROBE_WATCH_ID };
    let first = WatchCreateRequest { watch_id: PROBE_WATCH_ID, ..WatchCreateRequest::key("first") };
    for request in [RequestUnion::CreateRequest(first), RequestUnion::CancelRequest(cancel)] {
        let request = WatchRequest { request_union: Some(request) };
        requests
            .send(request)
            .await
            .map_err(|_| Status::unavailable("the request channel is closed"))?;
    }
    let asked = auth::with_token(ReceiverStream::new(receiver), known);
    let responses = client.watch().watch(asked).await?.into_inner();
    let mut stream = Stream {
        requests,
        responses,
        received: Received::default(),
        expects_more: false,
        latest_start: 0,
    };
    stream.until(|received| received.created == 1 && received.live.is_empty()).await?;
    let mut fields = Fields::new();
    for (number, mut step) in steps.into_iter().enumerate() {
        known.resolve_step(&mut step);
        match step {
            Step::Create(request) => stream.create(request).await?,
            Step::Cancel(watch_id) => stream.cancel(watch_id).await?,
            Step::Write(request) => {
                stream.drain().await?;
                let written = Box::pin(send::send(client, *request, known)).await;
                let written = written.unwrap_or_else(|status| send::refusal(&status));
                insert(&mut fields, &format!("write[{number}]"), written);
            }
        }
    }
    stream.expects_more = true;
    stream.drain().await?;
    if !stream.received.live.is_empty() && stream.latest_start <= known.revision {
        stream.progress().await?;
    }
    stream.received.into_fields(&mut fields);
    Ok(fields)
}

struct Stream {
    requests: mpsc::Sender<WatchRequest>,
    responses: Streaming<WatchResponse>,
    received: Received,
    expects_more: bool,
    /// The highest start revision of any watcher. While this revision is in the future, no progress notification is
    /// requested, because only old etcd versions would send one.
    latest_start: i64,
}

impl Stream {
    async fn ask(&self, request: RequestUnion) -> Result<(), Status> {
        let request = WatchRequest { request_union: Some(request) };
        self.requests.send(request).await.map_err(|_| Status::unavailable("the stream ended"))
    }

    async fn create(&mut self, request: WatchCreateRequest) -> Result<(), Status> {
        self.latest_start = self.latest_start.max(request.start_revision);
        self.expects_more |= request.start_revision != 0;
        let before = self.received.created;
        self.ask(RequestUnion::CreateRequest(request)).await?;
        self.until(|received| received.created > before).await
    }

    async fn cancel(&mut self, watch_id: i64) -> Result<(), Status> {
        self.drain().await?;
        let lives = self.received.live.contains(&watch_id);
        self.ask(RequestUnion::CancelRequest(WatchCancelRequest { watch_id })).await?;
        if lives {
            return self.until(|received| !received.live.contains(&watch_id)).await;
        }
        // The watcher is not active. But if a compaction ended it, the server still acknowledges the cancellation. Read
        // that response before the next write.
        self.expects_more = true;
        self.drain().await
    }

    async fn progress(&mut self) -> Result<(), Status> {
        self.ask(RequestUnion::ProgressRequest(WatchProgressRequest {})).await?;
        self.until(|received| received.progress_notifications > 0).await
    }

    /// Reads responses until the condition holds or no response arrives in time.
    async fn until(&mut self, condition: impl Fn(&Received) -> bool) -> Result<(), Status> {
        while !condition(&self.received) {
            if !self.read(RESPONSE_TIMEOUT).await? {
                self.received.silences += 1;
                return Ok(());
            }
        }
        Ok(())
    }

    async fn drain(&mut self) -> Result<(), Status> {
        while std::mem::take(&mut self.expects_more) {
            self.expects_more = self.read(SILENCE).await?;
        }
        Ok(())
    }

    async fn read(&mut self, timeout: Duration) -> Result<bool, Status> {
        match tokio::time::timeout(timeout, self.responses.message()).await {
            Ok(response) => match response? {
                Some(response) => self.received.take(response),
                None => return Err(Status::unavailable("the stream ended")),
            },
            Err(_) => return Ok(false),
        }
        Ok(true)
    }
}

#[derive(Default)]
struct Received {
    created: usize,
    progress_notifications: usize,
    /// The number of expected responses that timed out.
    silences: usize,
    /// The number of refused watchers.
    refusals: usize,
    live: BTreeSet<i64>,
    fields: Fields,
    /// For each watch id, the number of control responses (created, cancelled, progress) and the
    /// number of events.
    counts: BTreeMap<i64, (usize, usize)>,
}

impl Received {
    fn take(&mut self, mut response: WatchResponse) {
        let id = response.watch_id;
        self.created += usize::from(response.created);
        // A refused create request has both flags set. It must not change `live`, because its id may belong to an
        // existing watcher.
        let is_refusal = response.created && response.canceled;
        if is_refusal {
            let path = format!("refused[{}]", self.refusals);
            self.refusals += 1;
            return insert(&mut self.fields, &path, fields::of(&response));
        }
        if response.created {
            self.live.insert(id);
        }
        if response.canceled {
            self.live.remove(&id);
        }
        let is_progress = id == -1;
        self.progress_notifications += usize::from(is_progress);
        let (controls, events) = self.counts.entry(id).or_default();
        for event in std::mem::take(&mut response.events) {
            let path = format!("watch[{id}].events[{events}]");
            *events += 1;
            insert(&mut self.fields, &path, fields::of(&event));
        }
        if response.created || response.canceled || is_progress {
            let path = format!("watch[{id}].control[{controls}]");
            *controls += 1;
            insert(&mut self.fields, &path, fields::of(&response));
        }
    }

    fn into_fields(self, fields: &mut Fields) {
        fields.extend(self.fields);
        fields.insert("silences".to_owned(), self.silences.to_string());
    }
}

fn insert(fields: &mut Fields, path: &str, more: Fields) {
    fields.extend(more.into_iter().map(|(name, value)| (format!("{path}.{name}"), value)));
}
