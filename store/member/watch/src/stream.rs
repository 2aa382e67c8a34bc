//! Serves one client stream: passes messages between the client and its [`Subscription`].
//!
//! One task serves a stream. The subscription makes all decisions, and this module does all the waiting.

use std::collections::BTreeMap;
use std::future::pending;
use std::pin::pin;

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::{WatchCreateRequest, WatchRequest};
use detcd_budget::{Account, Charge, in_own_task};
use detcd_runtime::Runtime;
use detcd_runtime::stop::Stop;
use futures_util::future::{BoxFuture, Either, select};
use futures_util::{FutureExt, Stream, StreamExt};
use prost::Message;
use tokio::sync::mpsc;
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};

use super::catch_up::Reading;
use super::history::HistoryError;
use super::history_read;
use super::hub::Permit;
use super::postponed::Postponed;
use super::range::KeyRange;
use super::response_stream::Sent;
use super::sender::Sender;
use super::service::WatchService;
use super::subscription::Subscription;
use super::watcher::Interest;

/// The task stops reading requests while this many control messages (those without events) are queued.
const CONTROL_COUNT_MAX: usize = 16;

/// How often the permission for a new watcher is checked if permissions keep changing meanwhile.
const CHECKS_MAX: usize = 8;

/// The admission of a stream covers a first watcher of this size.
const COVERED_BYTES: usize = 4 << 10;

/// Serves one Watch stream: passes requests to its `Subscription` and sends the responses.
pub(super) struct WatchStream<R> {
    service: WatchService<R>,
    metadata: MetadataMap,
    subscription: Subscription,
    account: Account,
    watchers: Charge,
    /// The memory of the batch that the subscription keeps.
    kept: Charge,
    /// The revisions that wait for free memory, each with a size that it exceeds.
    oversized: BTreeMap<i64, usize>,
    /// Whether any watcher has asked for previous values.
    wants_previous: bool,
    /// Runs while watchers are suspended. Yields the number of the last change of permissions before it began.
    grace_period: Option<BoxFuture<'static, u64>>,
    /// The stream ends for this reason when its queue is empty.
    refusal: Option<Error>,
    postponed: Postponed,
}

type Responses = mpsc::Sender<Sent>;

/// A completed read of the history.
type Read = (Reading, Result<history_read::Read, HistoryError>);

impl<R: Runtime> WatchStream<R> {
    pub(super) fn new(service: WatchService<R>, account: Account, metadata: MetadataMap) -> Self {
        let subscription = service.hub.subscribe();
        subscription.queue.charge_to(account.events(0));
        Self {
            service,
            metadata,
            subscription,
            watchers: account.watchers(),
            kept: Charge::default(),
            oversized: BTreeMap::new(),
            wants_previous: false,
            grace_period: None,
            refusal: None,
            postponed: Postponed::default(),
            account,
        }
    }

    /// Serves the stream until the client disconnects, an error occurs or the member stops. If the client requires a
    /// leader, the stream also ends when the leader is lost. A client may end its request stream and still receive
    /// responses.
    pub(super) async fn run(
        &mut self,
        requests: &mut (impl Stream<Item = Result<WatchRequest, Status>> + Send + Unpin),
        responses: &Responses,
    ) -> Result<(), Status> {
        let stop = self.service.stop.clone();
        let mut ends = pin!(ends(responses, &stop, self.leader_lost()));
        let mut reading: Option<BoxFuture<'static, Read>> = None;
        let mut tick: Option<BoxFuture<'static, ()>> = None;
        let mut room: Option<BoxFuture<'static, ()>> = None;
        let mut requests_open = true;
        loop {
            self.follow_permissions(0)?;
            if reading.is_none() {
                reading = self.subscription.next_reading().map(|next| self.read(next));
            }
            self.watchers.set(self.subscription.watcher_bytes());
            if self.subscription.kept.is_none() {
                self.kept.set(0);
            }
            if !self.oversized.is_empty() && self.subscription.queue.lagging_count() == 0 {
                self.oversized.clear();
            }
            if tick.is_none() && self.subscription.wants_ticks() {
                tick = Some(Box::pin(R::sleep(self.service.options.interval::<R>())));
            }
            if room.is_none() && !self.postponed.is_empty() {
                room = Some(self.account.clone().room_for_watcher().boxed());
            }
            let accepts = requests_open
                && self.refusal.is_none()
                && !self.postponed.is_full()
                && self.subscription.control_count() < CONTROL_COUNT_MAX;
            let sends = !self.subscription.is_quiet();
            // Branches are polled in order. The busiest come last, so that they do not starve the others.
            tokio::select! {
                biased;
                end = &mut ends => return end,
                () = finished(&mut tick) => {
                    tick = None;
                    self.subscription.tick();
                }
                overdue = finished(&mut self.grace_period) => {
                    self.grace_period = None;
                    self.follow_permissions(overdue)?;
                }
                () = finished(&mut room) => {
                    room = None;
                    let request = self.postponed.pop_front().expect("a request has waited for the room");
                    self.accept(request).await;
                }
                request = requests.next(), if accepts => match request {
                    Some(Ok(request)) if self.must_wait(&request) => self.postponed.push_back(request, &self.account),
                    Some(request) => self.accept(request.map_err(broken)?).await,
                    None => requests_open = false,
                },
                read = finished(&mut reading) => {
                    reading = None;
                    self.feed(read)?;
                }
                permit = responses.reserve(), if sends => {
                    let Ok(permit) = permit else { return Ok(()) };
                    // A wait that is not polled would hold up the connection's other streams.
                    room = None;
                    let sender = Sender { service: &self.service, account: &self.account, responses };
                    let sending = pin!(sender.send(&mut self.subscription, permit));
                    match select(sending, &mut ends).await {
                        Either::Left((sent, _)) => sent?,
                        Either::Right((end, _)) => return end,
                    }
                }
                () = self.subscription.changed() => {}
            }
        }
    }

    /// Reacts to the watchers that the applier has suspended or resumed.
    fn follow_permissions(&mut self, overdue: u64) -> Result<(), Status> {
        self.subscription.retry_progress();
        if self.subscription.queue.suspended_count() == 0 {
            (self.grace_period, self.refusal) = (None, None);
        } else if self.refusal.is_none() {
            self.refusal = self.subscription.review_suspended(overdue).err();
            self.grace_period.get_or_insert_with(|| {
                let change = self.service.hub.revocations();
                R::sleep(self.service.member.grace_period()).map(move |()| change).boxed()
            });
        }
        match self.refusal.filter(|_| self.subscription.is_quiet()) {
            // Go's client and jetcd resume their watches after this code.
            Some(reason) => {
                Err(Status::unavailable(format!("{reason}; log in again, and resume the watch")))
            }
            None => Ok(()),
        }
    }

    fn leader_lost(&self) -> BoxFuture<'static, ()> {
        match requires_leader(&self.metadata) {
            true => self.service.member.leader_lost(),
            false => Box::pin(pending()),
        }
    }

    fn must_wait(&self, request: &WatchRequest) -> bool {
        // The first watcher never waits, because the proxy cannot serve its other watchers meanwhile.
        let is_covered =
            || self.subscription.watcher_count() == 0 && request.encoded_len() <= COVERED_BYTES;
        let is_new = matches!(request.request_union, Some(RequestUnion::CreateRequest(_)));
        self.postponed.must_follow(request, |id| self.subscription.knows(id))
            || is_new && !is_covered() && self.account.admit_stream(0).is_err()
    }

    async fn accept(&mut self, request: WatchRequest) {
        match request.request_union {
            Some(RequestUnion::CreateRequest(request)) => {
                if let Err(reason) = self.create(&request).await {
                    self.subscription.refuse(reason);
                }
            }
            Some(RequestUnion::CancelRequest(request)) => {
                self.subscription.cancel(request.watch_id);
            }
            Some(RequestUnion::ProgressRequest(_)) => self.subscription.request_progress(),
            // Unknown request types are ignored, as in etcd.
            None => {}
        }
    }

    /// Creates a watcher, or returns the reason for refusing it. The checks have the same order as in etcd.
    async fn create(&mut self, request: &WatchCreateRequest) -> Result<(), String> {
        if request.start_revision < 0 {
            return Err(Error::Compacted.to_string());
        }
        self.wants_previous |= request.prev_kv;
        for _ in 0..CHECKS_MAX {
            let permit = self.permit(request).await.map_err(Error::with_code_in_text)?;
            if let Some(user) = &permit.user {
                self.account.set_user(user);
            }
            let range = KeyRange::from_wire(&request.key, &request.range_end)
                .ok_or_else(|| Error::EmptyWatcherRange.to_string())?;
            let interest = Interest::new(request, range);
            match self.subscription.create_with(request.watch_id, interest, Some(permit)) {
                Err(Error::AuthOldRevision) => {}
                created => return created.map(|_| ()).map_err(|error| error.to_string()),
            }
        }
        Err(Error::AuthOldRevision.with_code_in_text())
    }

    async fn permit(&mut self, request: &WatchCreateRequest) -> Result<Permit, Error> {
        let key = match request.key.is_empty() {
            true => Bytes::from_static(&[0]),
            false => request.key.clone(),
        };
        let revocations = self.service.hub.revocations();
        let user = self.service.member.user(&self.metadata).await;
        self.service.member.permits(&self.metadata, key, request.range_end.clone()).await?;
        Ok(Permit { user, revocations })
    }

    fn read(&self, reading: Reading) -> BoxFuture<'static, Read> {
        let (hub, account) = (self.service.hub.clone(), self.account.clone());
        let exceeded = self.oversized.get(&reading.from).copied();
        let read = in_own_task::<R, _>(history_read::read::<R>(
            hub,
            account,
            reading,
            self.subscription.ranges_near(reading),
            exceeded,
            self.wants_previous,
        ));
        Box::pin(async move { (reading, read.await.unwrap_or(Err(HistoryError::Stopped))) })
    }

    fn feed(&mut self, (reading, read): Read) -> Result<(), Status> {
        self.oversized.remove(&reading.from);
        match read {
            Ok(history_read::Read::Exceeds(bytes)) => {
                self.oversized.insert(reading.from, bytes);
            }
            Ok(history_read::Read::Batch(batch, scope, charge)) => {
                self.subscription.feed_within(reading, batch, scope);
                self.kept = charge;
            }
            Err(HistoryError::Compacted { compact_revision }) => {
                self.subscription.feed_compacted(reading, compact_revision);
            }
            Err(HistoryError::Stopped) => return Err(Error::Stopped.into()),
        }
        Ok(())
    }
}

/// Whether the client wants its stream to end when there is no leader.
pub(super) fn requires_leader(metadata: &MetadataMap) -> bool {
    metadata.get("hasleader").is_some_and(|value| value == "true")
}

/// Waits until the client disconnects, the member stops or the leader is lost.
async fn ends(
    responses: &Responses,
    stop: &Stop,
    leader_lost: BoxFuture<'static, ()>,
) -> Result<(), Status> {
    tokio::select! {
        biased;
        () = responses.closed() => Ok(()),
        () = stop.stopped() => Err(Error::Stopped.into()),
        () = leader_lost => Err(Error::NoLeader.into()),
    }
}

/// Converts an error of the request stream to the final status of the watch stream.
fn broken(status: Status) -> Status {
    match status.code() {
        Code::Cancelled => Error::WatchCanceled.into(),
        _ => status,
    }
}

/// Waits for the future, or forever if there is none. The caller must then set it to `None`, because a completed future
/// must not be polled again.
async fn finished<T>(future: &mut Option<BoxFuture<'static, T>>) -> T {
    match future {
        Some(future) => future.await,
        None => pending().await,
    }
}
