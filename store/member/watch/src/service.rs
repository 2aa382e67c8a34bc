//! The gRPC watch service, and what it needs from the member.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::watch_server::Watch;
use detcd_api::etcdserverpb::{ResponseHeader, WatchRequest};
use detcd_budget::Account;
use detcd_runtime::Runtime;
use detcd_runtime::stop::Stop;
use futures_util::Stream;
use futures_util::future::BoxFuture;
use tokio::sync::mpsc;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status, Streaming};

use super::hub::Hub;
use super::response_stream::ResponseStream;
use super::stream::{WatchStream, requires_leader};

/// Capacity of the channel that carries groups of responses from a stream's task to its connection.
const GROUP_COUNT_MAX: usize = 8;

const PROGRESS_NOTIFY_INTERVAL_MIN: Duration = Duration::from_millis(100);

pub trait Member: Send + Sync + 'static {
    /// Returns a response header for this member. The caller overwrites the revision for each response.
    fn header(&self) -> ResponseHeader;

    /// The size at which a response is split into fragments. A reload can change it.
    fn fragment_bytes_max(&self) -> usize;

    /// Whether the member currently knows a leader.
    fn has_leader(&self) -> bool;

    /// Completes when the member has had no leader for three election timeouts.
    fn leader_lost(&self) -> BoxFuture<'static, ()>;

    /// Checks whether the caller may read these keys. `range_end` must be exactly what the client sent: a single zero
    /// byte means all keys from `key` on.
    fn permits(
        &self,
        metadata: &MetadataMap,
        key: Bytes,
        range_end: Bytes,
    ) -> BoxFuture<'static, Result<(), Error>>;

    /// The caller's user, whose permissions [`Hub::revoke`] checks later.
    fn user(&self, _metadata: &MetadataMap) -> BoxFuture<'static, Option<String>> {
        Box::pin(std::future::ready(None))
    }

    /// A watcher waits at least this long for the return of its permission, and at most twice as long.
    fn grace_period(&self) -> Duration {
        Duration::from_secs(30)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// A watcher gets a progress notification after this time without events. The minimum is 100 ms. Up to 10
    /// percent is added at random, so that the member does not notify many clients at the same moment.
    pub progress_notify_interval: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self { progress_notify_interval: Duration::from_secs(600) }
    }
}

impl Options {
    /// The progress notification interval with up to 10 percent of random jitter added.
    pub(super) fn interval<R: Runtime>(&self) -> Duration {
        let interval = self.progress_notify_interval.max(PROGRESS_NOTIFY_INTERVAL_MIN);
        let tenth = u64::try_from(interval.as_nanos() / 10).unwrap_or(u64::MAX);
        interval.saturating_add(Duration::from_nanos(R::random_u64() % tenth))
    }
}

pub struct WatchService<R> {
    pub hub: Hub,
    pub member: Arc<dyn Member>,
    pub options: Options,
    pub stop: Stop,
    runtime: PhantomData<fn() -> R>,
}

impl<R> Clone for WatchService<R> {
    fn clone(&self) -> Self {
        Self {
            hub: self.hub.clone(),
            member: Arc::clone(&self.member),
            options: self.options,
            stop: self.stop.clone(),
            runtime: PhantomData,
        }
    }
}

impl<R: Runtime> WatchService<R> {
    /// All streams end when `stop` is triggered.
    pub fn new(hub: Hub, member: Arc<dyn Member>, options: Options, stop: Stop) -> Self {
        Self { hub, member, options, stop, runtime: PhantomData }
    }

    /// Serves one watch stream. Dropping the returned stream of responses ends its watchers.
    pub fn open(
        &self,
        metadata: MetadataMap,
        requests: impl Stream<Item = Result<WatchRequest, Status>> + Send + Unpin + 'static,
    ) -> Result<ResponseStream, Status> {
        self.open_for(Account::default(), metadata, requests)
    }

    /// Like [`Self::open`], within the memory of a client.
    pub fn open_for(
        &self,
        account: Account,
        metadata: MetadataMap,
        mut requests: impl Stream<Item = Result<WatchRequest, Status>> + Send + Unpin + 'static,
    ) -> Result<ResponseStream, Status> {
        if requires_leader(&metadata) && !self.member.has_leader() {
            return Err(Error::NoLeader.into());
        }
        let (responses, receiver) = mpsc::channel(GROUP_COUNT_MAX + 1);
        // This slot is reserved for the final status, which must reach the client even if the channel is full.
        let last_word = responses.clone().try_reserve_owned().expect("the channel is new");
        let mut stream = WatchStream::new(self.clone(), account, metadata);
        // The task ends when the client disconnects or the member stops.
        drop(R::spawn(async move {
            // `run` only borrows its arguments, because the task would reserve memory for each move of them.
            if let Err(status) = stream.run(&mut requests, &responses).await {
                last_word.send(Err(status));
            }
        }));
        Ok(ResponseStream::new(receiver))
    }
}

#[tonic::async_trait]
impl<R: Runtime> Watch for WatchService<R> {
    type WatchStream = ResponseStream;

    async fn watch(
        &self,
        request: Request<Streaming<WatchRequest>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let (metadata, mut extensions, requests) = request.into_parts();
        self.open_for(extensions.remove().unwrap_or_default(), metadata, requests)
            .map(Response::new)
    }
}
