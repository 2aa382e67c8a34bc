//! Serves one client's watch stream. The response stream drives it, so it pauses if the client stops reading.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchRequest, WatchResponse};
use detcd_budget::{Account, Charge};
use detcd_runtime::Runtime;
use detcd_watch::{NO_WATCHER, Postponed, fragments};
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use tokio::sync::mpsc;
use tonic::Status;

use super::feed::UpstreamWatch;
use super::group::Subscriber;
use super::inbox::{Delivery, Inbox, Notification};
use super::pause::Pause;
use super::{WatchSpec, Watches};
use crate::grpc::caller::Caller;
use crate::grpc::codec::{Messages, decode};
use crate::grpc::memory;

const WATCHERS_MAX: usize = 1 << 16;
const WATCHER_BYTES: usize = 2 << 10;

struct Watcher {
    id: i64,
    spec: WatchSpec,
    fragment: bool,
    progress_notify: bool,
    awaits_progress: bool,
    /// The newest revision in a header that the client has received for this watcher.
    shown: i64,
    _charge: Charge,
}

enum Work {
    Read(Delivery),
    Receive(Result<Bytes, Status>),
    Retry(WatchRequest),
    Resume,
}

pub(super) struct ClientStream<R: Runtime> {
    watches: Arc<Watches<R>>,
    caller: Caller,
    requests: Messages,
    postponed: Postponed,
    before_create: Pause,
    before_resume: Pause,
    inbox: Inbox,
    deliveries: mpsc::UnboundedReceiver<Delivery>,
    /// The watchers by proxy-wide id ("serial"). As on a member, a watcher that a compaction has canceled keeps its
    /// watch id until the client cancels it too.
    watchers: BTreeMap<u64, Watcher>,
    serials: BTreeMap<i64, u64>,
    next_id: i64,
    /// The watchers that need a new upstream watch, as pairs of the key in `watchers` and the revision to resume at.
    detached: VecDeque<(u64, i64)>,
    /// Responses waiting to be sent: a single one, or the fragments of one.
    ready: VecDeque<WatchResponse>,
    ready_charge: Charge,
    /// The wait for memory before a detached watcher resumes.
    room: Option<BoxFuture<'static, ()>>,
    /// The latest header from a member, for the responses that the proxy makes itself.
    header: Option<ResponseHeader>,
    /// The kind of work that was tried last.
    turn: u8,
}

impl<R: Runtime> ClientStream<R> {
    pub(super) fn new(
        watches: Arc<Watches<R>>,
        caller: Caller,
        account: Account,
        requests: Messages,
    ) -> Self {
        let (inbox, deliveries) = Inbox::new(account);
        Self {
            watches,
            caller,
            // A client may half-close the stream and still receive events.
            requests: requests.chain(stream::pending()).boxed(),
            postponed: Postponed::default(),
            before_create: Pause::default(),
            before_resume: Pause::default(),
            inbox,
            deliveries,
            watchers: BTreeMap::new(),
            serials: BTreeMap::new(),
            next_id: 0,
            detached: VecDeque::new(),
            ready: VecDeque::new(),
            ready_charge: Charge::default(),
            room: None,
            header: None,
            turn: 0,
        }
    }

    pub(super) async fn next(&mut self) -> Result<WatchResponse, Status> {
        loop {
            if let Some(response) = self.ready.pop_front() {
                if self.ready.is_empty() {
                    self.ready_charge.set(0);
                }
                return Ok(response);
            }
            self.ready_charge.set(0);
            match poll_fn(|task| self.poll_work(task)).await {
                Work::Read(delivery) => self.read(delivery)?,
                Work::Receive(request) => self.receive(decode(request?)?).await?,
                Work::Retry(request) => self.accept(request).await?,
                Work::Resume => self.resume().await?,
            }
        }
    }

    /// The kinds of work take turns, so that none starves the others.
    fn poll_work(&mut self, task: &mut Context<'_>) -> Poll<Work> {
        let may_resume = !self.before_resume.lasts(task);
        let may_create = !self.before_create.lasts(task) && !self.is_resume_refused();
        for _ in 0..4 {
            self.turn = (self.turn + 1) % 4;
            let work = match self.turn {
                0 => self.deliveries.poll_recv(task).map(|delivery| delivery.map(Work::Read)),
                1 if !self.postponed.is_full() => {
                    self.requests.poll_next_unpin(task).map(|request| request.map(Work::Receive))
                }
                2 if may_resume => self.poll_resume(task),
                3 if may_create => Poll::Ready(self.postponed.pop_front().map(Work::Retry)),
                _ => Poll::Pending,
            };
            if let Poll::Ready(Some(work)) = work {
                return Poll::Ready(work);
            }
        }
        Poll::Pending
    }

    /// A detached watcher gets the member's memory before a new one, because a compaction could end it.
    fn is_resume_refused(&self) -> bool {
        self.before_resume.has_begun() && !self.detached.is_empty()
    }

    fn poll_resume(&mut self, task: &mut Context<'_>) -> Poll<Option<Work>> {
        if self.detached.is_empty() || !self.inbox.has_room() {
            return Poll::Ready(None);
        }
        let wait = || Box::pin(memory::room_to_resume::<R>(self.inbox.account.clone())) as _;
        ready!(self.room.get_or_insert_with(wait).as_mut().poll(task));
        self.room = None;
        Poll::Ready(Some(Work::Resume))
    }

    async fn receive(&mut self, request: WatchRequest) -> Result<(), Status> {
        let is_new = matches!(request.request_union, Some(RequestUnion::CreateRequest(_)));
        if self.postponed.must_follow(&request, |id| self.serials.contains_key(&id))
            || is_new && self.is_resume_refused()
        {
            self.postponed.push_back(request, &self.inbox.account);
            return Ok(());
        }
        self.accept(request).await
    }

    async fn accept(&mut self, request: WatchRequest) -> Result<(), Status> {
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => match self.create(create.clone()).await? {
                Some(created) => self.ready.push_back(created),
                None => {
                    self.postponed.push_front(create.into(), &self.inbox.account);
                    self.before_create.begin::<R>();
                }
            },
            Some(RequestUnion::CancelRequest(cancel)) => self.cancel(cancel.watch_id),
            Some(RequestUnion::ProgressRequest(_)) => {
                for (serial, watcher) in &mut self.watchers {
                    watcher.awaits_progress = true;
                    self.watches.in_group(&watcher.spec, |group| group.request_progress(*serial));
                }
            }
            None => {}
        }
        Ok(())
    }

    /// `None` if the proxy or the member has no memory for the watcher now.
    async fn create(
        &mut self,
        mut create: WatchCreateRequest,
    ) -> Result<Option<WatchResponse>, Status> {
        if create.watch_id != 0 && self.serials.contains_key(&create.watch_id) {
            return Ok(Some(self.refusal(Error::DuplicateWatchId.message())));
        }
        if self.watchers.len() >= WATCHERS_MAX {
            return Ok(Some(self.refusal("the stream has too many watchers; open another one")));
        }
        self.watches.namespace.watch_request(&mut create);
        let WatchCreateRequest {
            key,
            range_end,
            filters,
            prev_kv,
            fragment,
            progress_notify,
            start_revision,
            watch_id,
        } = create;
        let bytes = WATCHER_BYTES + key.len() + range_end.len();
        let Ok(charge) = self.inbox.account.admit_stream(bytes) else { return Ok(None) };
        let spec = WatchSpec { key, range_end, filters, prev_kv, caller: self.caller.clone() };
        let source = UpstreamWatch::open(&self.watches, &spec, start_revision).await?;
        let Some(source) = source else { return Ok(None) };
        if source.created.canceled {
            return Ok(Some(source.created));
        }
        self.header = source.created.header;
        let id = if watch_id == 0 { self.free_id() } else { watch_id };
        let next =
            if start_revision == 0 { source.revision().saturating_add(1) } else { start_revision };
        let serial = self.watches.serial();
        self.serials.insert(id, serial);
        self.watchers.insert(
            serial,
            Watcher {
                id,
                spec,
                fragment,
                progress_notify,
                awaits_progress: false,
                shown: source.revision(),
                _charge: charge,
            },
        );
        self.before_create = Pause::default();
        self.attach(serial, next, source, false);
        Ok(Some(WatchResponse { created: true, ..self.about(id) }))
    }

    fn free_id(&mut self) -> i64 {
        while self.serials.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        self.next_id - 1
    }

    async fn resume(&mut self) -> Result<(), Status> {
        let Some((serial, next)) = self.detached.pop_front() else { return Ok(()) };
        let Some(watcher) = self.watchers.get(&serial) else { return Ok(()) };
        let Some(source) = UpstreamWatch::open(&self.watches, &watcher.spec, next).await? else {
            self.detached.push_front((serial, next));
            self.before_resume.begin::<R>();
            return Ok(());
        };
        if source.created.canceled {
            // Usually the token has expired. After `Unavailable`, clients log in again and resume their watches.
            return Err(Status::unavailable(format!(
                "cannot resume a watch: {}",
                source.created.cancel_reason
            )));
        }
        self.before_resume = Pause::default();
        self.attach(serial, next, source, true);
        Ok(())
    }

    fn attach(&self, serial: u64, next: i64, source: UpstreamWatch, is_resumed: bool) {
        let Watcher { ref spec, progress_notify, awaits_progress, .. } = self.watchers[&serial];
        let subscriber =
            Subscriber { inbox: self.inbox.clone(), next, progress_notify, awaits_progress };
        source.feed(&self.watches, spec, (serial, subscriber), is_resumed);
    }

    /// Cancels the watcher with this watch id. As in etcd, an unknown id gets no response.
    fn cancel(&mut self, id: i64) {
        if let Some(serial) = self.serials.remove(&id)
            && let Some(watcher) = self.watchers.remove(&serial)
        {
            self.watches.in_group(&watcher.spec, |group| group.leave(serial));
            self.ready.push_back(WatchResponse { canceled: true, ..self.about(id) });
        }
    }

    fn read(&mut self, delivery: Delivery) -> Result<(), Status> {
        self.ready_charge = delivery.charge;
        let is_alone = self.watchers.len() == 1;
        let Some(watcher) = self.watchers.get_mut(&delivery.watcher) else { return Ok(()) };
        match delivery.notification {
            Notification::Failed(status) => return Err(status),
            Notification::Detached(next) => self.detached.push_back((delivery.watcher, next)),
            Notification::Canceled(response) => {
                let watch_id = watcher.id;
                // The watcher has lost its permission. Clients do not cancel such a watcher themselves.
                if response.compact_revision == 0 {
                    self.serials.remove(&watch_id);
                    self.watchers.remove(&delivery.watcher);
                }
                self.ready.push_back(WatchResponse { watch_id, ..Arc::unwrap_or_clone(response) });
            }
            Notification::Response(response, from) => {
                let mut response = Arc::unwrap_or_clone(response);
                response
                    .events
                    .retain(|event| event.kv.as_ref().is_some_and(|kv| kv.mod_revision >= from));
                let is_requested_progress = response.watch_id == NO_WATCHER;
                let revision = response.header.map_or(0, |header| header.revision);
                // After a failover, the member may lag. Progress must not go back.
                if response.events.is_empty() && revision < watcher.shown {
                    return Ok(());
                }
                watcher.shown = watcher.shown.max(revision);
                watcher.awaits_progress &= !is_requested_progress;
                // A progress notification with the id `NO_WATCHER` vouches for all watchers of the stream. Other
                // watchers may use upstream watches that lag behind, so keep that id only if there is just one watcher.
                if !(is_requested_progress && is_alone) {
                    response.watch_id = watcher.id;
                }
                self.header = response.header;
                match watcher.fragment {
                    true => self.ready.extend(fragments(response, self.watches.fragment_bytes)),
                    false => self.ready.push_back(response),
                }
            }
        }
        Ok(())
    }

    fn about(&self, watch_id: i64) -> WatchResponse {
        WatchResponse { header: self.header, watch_id, ..WatchResponse::default() }
    }

    fn refusal(&self, reason: &str) -> WatchResponse {
        WatchResponse {
            created: true,
            canceled: true,
            cancel_reason: reason.to_owned(),
            ..self.about(NO_WATCHER)
        }
    }
}

impl<R: Runtime> Drop for ClientStream<R> {
    fn drop(&mut self) {
        for (serial, watcher) in &self.watchers {
            self.watches.in_group(&watcher.spec, |group| group.leave(*serial));
        }
    }
}
