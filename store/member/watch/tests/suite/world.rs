//! The test fixture for watches: a watch hub with an in-memory history, and clients of the watch service.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::*;
use detcd_api::mvccpb;
use detcd_runtime::stop::Stop;
use detcd_runtime::tokio::TokioRuntime;
use detcd_watch::{Hub, Limits, Member, Options, ResponseStream, WatchService};
use futures_util::future::{BoxFuture, ready};
use futures_util::{FutureExt, StreamExt};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tonic::Status;
use tonic::metadata::MetadataMap;

use super::history::{Change, MemoryHistory};

pub(crate) struct World {
    pub(crate) history: Arc<MemoryHistory>,
    pub(crate) hub: Hub,
    pub(crate) member: Arc<OneMember>,
    pub(crate) stop: Stop,
    pub(crate) options: Options,
}

impl World {
    pub(crate) fn new() -> Self {
        Self::with(Limits::default())
    }

    pub(crate) fn with(limits: Limits) -> Self {
        let history = MemoryHistory::new();
        let hub = Hub::new(history.clone(), limits);
        let options = Options::default();
        Self { history, hub, member: Arc::default(), stop: Stop::default(), options }
    }

    /// Applies `changes` as one revision, and publishes their events.
    pub(crate) fn apply(&self, changes: &[Change<'_>]) {
        let (revision, events) = self.history.apply(changes);
        self.hub.publish(revision, &events);
    }

    pub(crate) fn put(&self, key: &str, value: &str) {
        self.apply(&[(key, Some(value))]);
    }

    pub(crate) fn put_each(&self, key: &str, values: &[&str]) {
        for value in values {
            self.put(key, value);
        }
    }

    pub(crate) fn connect(&self) -> Client {
        self.try_connect(MetadataMap::new()).expect("a stream without metadata is accepted")
    }

    pub(crate) fn try_connect(&self, metadata: MetadataMap) -> Result<Client, Status> {
        let (hub, member, stop) = (self.hub.clone(), self.member.clone(), self.stop.clone());
        let service = WatchService::<TokioRuntime>::new(hub, member, self.options, stop);
        let (requests, received) = unbounded_channel();
        let received = tokio_stream::wrappers::UnboundedReceiverStream::new(received);
        let responses = service.open(metadata, received)?;
        Ok(Client { requests: Some(requests), responses })
    }

    /// Connects a client that sends these create requests. It has not read their responses yet.
    pub(crate) fn request(&self, creates: impl IntoIterator<Item = WatchCreateRequest>) -> Client {
        let client = self.connect();
        creates.into_iter().for_each(|request| client.create(request));
        client
    }

    /// Connects a client and creates one watcher.
    pub(crate) async fn watch(&self, request: WatchCreateRequest) -> Client {
        let mut client = self.request([request]);
        let created = client.next().await;
        assert!(created.created && !created.canceled, "{created:?}");
        client
    }
}

/// A new world, and a client with one watcher.
pub(crate) async fn watching(request: WatchCreateRequest) -> (World, Client) {
    let world = World::new();
    let client = world.watch(request).await;
    (world, client)
}

/// Request metadata of a client that requires a leader.
pub(crate) fn require_leader() -> MetadataMap {
    let mut metadata = MetadataMap::new();
    metadata.insert("hasleader", "true".parse().unwrap());
    metadata
}

#[derive(Default)]
pub(crate) struct OneMember {
    state: Mutex<MemberState>,
    leader_lost: Stop,
}

#[derive(Default)]
struct MemberState {
    leaderless: bool,
    is_impatient: bool,
    refusal: Option<Error>,
    asked: Vec<(Vec<u8>, Vec<u8>)>,
}

impl OneMember {
    pub(crate) fn lose_leader(&self) {
        self.state.lock().unwrap().leaderless = true;
        self.leader_lost.stop();
    }

    pub(crate) fn give_no_grace_period(&self) {
        self.state.lock().unwrap().is_impatient = true;
    }

    pub(crate) fn refuse(&self, refusal: Error) {
        self.state.lock().unwrap().refusal = Some(refusal);
    }

    /// The key and the range end of each permission check so far.
    pub(crate) fn asked(&self) -> Vec<(Vec<u8>, Vec<u8>)> {
        self.state.lock().unwrap().asked.clone()
    }
}

impl Member for OneMember {
    fn header(&self) -> ResponseHeader {
        ResponseHeader { cluster_id: 77, member_id: 7, revision: 0, raft_term: 3 }
    }

    fn fragment_bytes_max(&self) -> usize {
        513 << 10
    }

    fn grace_period(&self) -> Duration {
        Duration::from_secs(if self.state.lock().unwrap().is_impatient { 0 } else { 3600 })
    }

    fn has_leader(&self) -> bool {
        !self.state.lock().unwrap().leaderless
    }

    fn leader_lost(&self) -> BoxFuture<'static, ()> {
        let lost = self.leader_lost.clone();
        async move { lost.stopped().await }.boxed()
    }

    fn permits(
        &self,
        _: &MetadataMap,
        key: Bytes,
        range_end: Bytes,
    ) -> BoxFuture<'static, Result<(), Error>> {
        let mut state = self.state.lock().unwrap();
        state.asked.push((key.to_vec(), range_end.to_vec()));
        ready(state.refusal.map_or(Ok(()), Err)).boxed()
    }
}

pub(crate) struct Client {
    requests: Option<UnboundedSender<Result<WatchRequest, Status>>>,
    responses: ResponseStream,
}

impl Client {
    fn send(&self, request: RequestUnion) {
        let request = WatchRequest { request_union: Some(request) };
        let requests = self.requests.as_ref().expect("the request stream is open");
        // Sending fails if the server has ended the stream. Ignore that; tests check the stream's final status instead.
        let _ = requests.send(Ok(request));
    }

    pub(crate) fn create(&self, request: WatchCreateRequest) {
        self.send(RequestUnion::CreateRequest(request));
    }

    pub(crate) fn cancel(&self, watch_id: i64) {
        self.send(RequestUnion::CancelRequest(WatchCancelRequest { watch_id }));
    }

    pub(crate) fn request_progress(&self) {
        self.send(RequestUnion::ProgressRequest(WatchProgressRequest {}));
    }

    pub(crate) fn break_off(&self, status: Status) {
        self.requests.as_ref().unwrap().send(Err(status)).unwrap();
    }

    /// Ends the request stream. The client can still receive responses.
    pub(crate) fn close_requests(&mut self) {
        self.requests = None;
    }

    pub(crate) async fn next(&mut self) -> WatchResponse {
        self.responses.next().await.expect("the stream is open").expect("no stream error")
    }

    /// Waits for the next response, or the final status.
    pub(crate) async fn try_next(&mut self) -> Result<WatchResponse, Status> {
        self.responses.next().await.expect("a status is sent at the end")
    }

    /// Waits for the final status of the stream. No response may come before it.
    pub(crate) async fn end(&mut self) -> Status {
        let status = self.responses.next().await.expect("a status is sent").expect_err("an end");
        assert!(self.responses.next().await.is_none(), "nothing follows a status");
        status
    }

    /// The next response, if it has arrived.
    pub(crate) fn read_one(&mut self) -> Option<WatchResponse> {
        let response = self.responses.next().now_or_never()?;
        Some(response.expect("the stream is open").expect("no stream error"))
    }

    /// Reads responses until no more arrive.
    pub(crate) async fn rest(&mut self) -> Vec<WatchResponse> {
        let mut rest = Vec::new();
        loop {
            settle().await;
            match self.responses.next().now_or_never() {
                Some(Some(response)) => rest.push(response.expect("no stream error")),
                Some(None) | None => return rest,
            }
        }
    }

    /// Reads responses until no more arrive, and returns their watch ids.
    pub(crate) async fn watch_ids(&mut self) -> Vec<i64> {
        self.rest().await.iter().map(|response| response.watch_id).collect()
    }

    /// Reads responses until no more arrive, and returns their events.
    pub(crate) async fn events(&mut self) -> Vec<mvccpb::Event> {
        self.rest().await.into_iter().flat_map(|response| response.events).collect()
    }
}

/// Yields until all other tasks are blocked.
pub(crate) async fn settle() {
    // A task may wake another task, which runs only after a further yield. 20 yields are far more than any such chain
    // in these tests needs.
    for _ in 0..20 {
        tokio::task::yield_now().await;
    }
}

/// A watch request for one key.
pub(crate) fn key(key: &'static str) -> WatchCreateRequest {
    WatchCreateRequest::key(key)
}

pub(crate) fn range(first: &'static str, end: &'static str) -> WatchCreateRequest {
    WatchCreateRequest::between(first, end)
}

pub(crate) fn everything() -> WatchCreateRequest {
    range("\0", "\0")
}

pub(crate) fn from(start_revision: i64, request: WatchCreateRequest) -> WatchCreateRequest {
    WatchCreateRequest { start_revision, ..request }
}

/// Describes an event in short form: `2 a=x` is a put at revision 2, `3 -a` a deletion at revision 3.
fn word(event: &mvccpb::Event) -> String {
    let kv = event.kv.as_ref().expect("an event has a key");
    assert_eq!(event.prev_kv, None, "prev_kv was not requested");
    let (key, value) = (String::from_utf8_lossy(&kv.key), String::from_utf8_lossy(&kv.value));
    match event.r#type() {
        mvccpb::event::EventType::Put => format!("{} {key}={value}", kv.mod_revision),
        mvccpb::event::EventType::Delete => format!("{} -{key}", kv.mod_revision),
    }
}

pub(crate) fn words(events: &[mvccpb::Event]) -> Vec<String> {
    events.iter().map(word).collect()
}

pub(crate) fn revision(response: &WatchResponse) -> i64 {
    response.header.expect("every response has a header").revision
}
