//! A feed: one upstream watch on a member. Each has its own gRPC stream, because progress requests are per stream.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::{
    WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use detcd_runtime::Runtime;
use detcd_transport::{exceeds_budget, lacks_memory};
use futures_util::{StreamExt as _, stream};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::group::{Feed, Subscriber};
use super::inbox::Notification;
use super::{WatchSpec, Watches};
use crate::grpc::codec::{Messages, decode, encode};
use crate::grpc::link::{Connection, Failure, Link, next_message};
use crate::grpc::{memory, methods};

/// Delay before the watchers of a failed feed resume. Prevents a busy loop if a member ends each watch at once.
const RESUME_PAUSE: Duration = Duration::from_millis(50);
/// The same after a response that exceeds the free memory, because the member must prepare it again.
const HUGE_RESPONSE_PAUSE: Duration = Duration::from_secs(10);

pub(super) struct UpstreamWatch {
    link: Arc<Link>,
    _connection: Arc<Connection>,
    requests: mpsc::Sender<Bytes>,
    responses: Messages,
    start_revision: i64,
    /// The member's `created` response; `canceled` is set if it refused the watch.
    pub(super) created: WatchResponse,
}

fn request(request: RequestUnion) -> Bytes {
    encode(&WatchRequest { request_union: Some(request) })
}

impl UpstreamWatch {
    /// `None` if the member has no memory or no connection for another stream now.
    pub(super) async fn open<R: Runtime>(
        watches: &Watches<R>,
        spec: &WatchSpec,
        start_revision: i64,
    ) -> Result<Option<Self>, Status> {
        let WatchSpec { key, range_end, filters, prev_kv, .. } = spec.clone();
        let create = &request(RequestUnion::CreateRequest(WatchCreateRequest {
            key,
            range_end,
            filters,
            prev_kv,
            start_revision,
            // Ask for progress notifications, which advance the revision from which an idle watcher would resume.
            // Without them, a compaction could remove that revision.
            progress_notify: true,
            ..WatchCreateRequest::default()
        }));
        let open = |link: Arc<Link>| async move {
            let (requests, later) = mpsc::channel(1);
            let all = stream::iter([create.clone()]).chain(ReceiverStream::new(later)).boxed();
            let connection = match watches.upstream.reserve(&link).await {
                Err(Failure::Refused(_)) => return Ok(None),
                connection => connection?,
            };
            let reader = match connection.call(methods::WATCH, &spec.caller, all).await {
                Err(Failure::Refused(it)) if it.message() == lacks_memory().message() => {
                    return Ok(None);
                }
                reader => reader?,
            };
            let account = watches.account.clone();
            let mut responses =
                reader.messages(move |bytes| ready(memory::admit_events::<R>(&account, bytes)));
            let created = decode(next_message(&mut responses).await?)?;
            Ok(Some(Self {
                link,
                _connection: connection,
                requests,
                responses,
                start_revision,
                created,
            }))
        };
        watches.upstream.attempt(true, open).await
    }

    /// The member's revision when it created the watch.
    pub(super) fn revision(&self) -> i64 {
        self.created.header.map_or(0, |header| header.revision)
    }

    /// Registers this watch as a feed with `watcher` as its only subscriber, and spawns the task that reads it.
    pub(super) fn feed<R: Runtime>(
        self,
        watches: &Arc<Watches<R>>,
        spec: &WatchSpec,
        (watcher, subscriber): (u64, Subscriber),
        is_resumed: bool,
    ) {
        let (id, next, (progress, asked)) = (watches.serial(), subscriber.next, mpsc::channel(1));
        let (is_current, awaits_progress) = (next > self.revision(), subscriber.awaits_progress);
        let reports_progress = self.start_revision <= self.revision();
        let watchers = [(watcher, subscriber)].into();
        watches.in_group(spec, |group| {
            group.add(id, Feed { next, is_current, reports_progress, progress, watchers });
            // A new watcher that starts in the past keeps its own upstream watch for now. Only that watch can report
            // that the start revision is compacted.
            if is_current || is_resumed {
                group.merge(id);
            }
            if awaits_progress {
                group.request_progress(watcher);
            }
        });
        drop(R::spawn(self.run(watches.clone(), spec.clone(), id, asked)));
    }

    async fn run<R: Runtime>(
        mut self,
        watches: Arc<Watches<R>>,
        spec: WatchSpec,
        id: u64,
        mut asked: mpsc::Receiver<()>,
    ) {
        let end = loop {
            match self.receive(&mut asked).await {
                Ok(None) => return,
                Ok(Some(response)) if response.canceled => break Ok(Arc::new(response)),
                Ok(Some(mut response)) => {
                    watches.namespace.watch_response(&mut response);
                    let saved =
                        watches.in_group(&spec, |group| group.deliver(id, &Arc::new(response)));
                    watches.coalesced_events.inc_by(saved as u64);
                }
                Err(Failure::Refused(status)) if status.message() == exceeds_budget().message() => {
                    watches.in_group(&spec, |group| group.mark_lagging(id));
                    R::sleep(HUGE_RESPONSE_PAUSE).await;
                    break Err(Failure::Lost(String::new()));
                }
                Err(failure) => {
                    R::sleep(RESUME_PAUSE).await;
                    break Err(failure);
                }
            }
        };
        let notification = |next| match &end {
            // A compaction canceled the upstream watch, but spared this watcher's next revision, so it can resume.
            Ok(canceled) if (1..=next).contains(&canceled.compact_revision) => {
                Notification::Detached(next)
            }
            Ok(canceled) => Notification::Canceled(canceled.clone()),
            // The budget had no room for a response. Waiting would have blocked the other feeds on the connection.
            Err(Failure::Refused(status))
                if Error::from_status(status) == Some(Error::RequestTooManyRequests) =>
            {
                Notification::Detached(next)
            }
            Err(Failure::Refused(status)) => Notification::Failed(status.clone()),
            Err(Failure::Lost(_) | Failure::Unsent(_)) => Notification::Detached(next),
        };
        watches.in_group(&spec, |group| group.end(id, notification));
    }

    /// Waits for the member's next response, forwarding progress requests from `asked` meanwhile. Returns `None` once
    /// the feed has no watchers.
    async fn receive(
        &mut self,
        asked: &mut mpsc::Receiver<()>,
    ) -> Result<Option<WatchResponse>, Failure> {
        loop {
            tokio::select! {
                biased;
                () = self.link.abandoned.stopped() => return Err(Failure::Lost(String::new())),
                asked = asked.recv() => {
                    let Some(()) = asked else { return Ok(None) };
                    let progress = RequestUnion::ProgressRequest(WatchProgressRequest {});
                    // If the queue is full, a progress request is already pending.
                    let _ = self.requests.try_send(request(progress));
                }
                response = next_message(&mut self.responses) => {
                    // The copy ends the shared charge, which the queue of a slow client would otherwise keep.
                    return Ok(Some(decode(Bytes::copy_from_slice(&response?))?));
                }
            }
        }
    }
}
