//! Sends all calls to one endpoint at a time, with failover to the next.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use detcd_budget::Account;
use detcd_client::failover::Failover;
use detcd_config::Url;
use detcd_runtime::Runtime;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use openraft_rt::Instant as _;
use prost::Message;
use tokio::sync::Semaphore;
use tonic::Status;

use super::caller::Caller;
use super::codec::{Messages, decode, encode};
use super::link::{Connection, Connector, Failure, Link};
use super::memory::ResultRoom;
use super::pool::too_many_streams;
use super::{endpoint_health, memory, methods};

/// etcd's client takes this exact message to mean that the request was never sent, and retries even writes.
const NO_CONNECTION: &str = "there is no connection available";
/// Minimum pause between two dial rounds. A round tries each endpoint once.
const ROUND_PAUSE: Duration = Duration::from_millis(100);
/// Timeout for the proxy's own requests; longer than the members' default request timeout of 7 seconds.
const ASK_LIMIT: Duration = Duration::from_secs(10);
/// A read waits this long for the room of its response, as on a member.
const RESULT_PATIENCE: Duration = Duration::from_secs(120);
/// Maximum number of concurrent `Upstream::stream` calls, each of which opens its own connection.
const STREAMS_MAX: usize = 4096;

pub(super) struct Upstream<R: Runtime> {
    pub(super) connector: Connector,
    failover: Failover<R, Url, Arc<Link>>,
    streams: Arc<Semaphore>,
}

impl<R: Runtime> Upstream<R> {
    pub(super) fn new(endpoints: Vec<Url>, connector: Connector) -> Self {
        Self {
            connector,
            failover: Failover::new(endpoints, Some(ROUND_PAUSE)),
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
        }
    }

    pub(super) fn endpoints(&self) -> Vec<Url> {
        self.failover.endpoints()
    }

    pub(super) fn set_endpoints(&self, urls: Vec<Url>) {
        for url in self.failover.set_endpoints(urls) {
            tracing::info!(%url, "added endpoint");
        }
    }

    pub(super) async fn link(&self) -> Result<Arc<Link>, Status> {
        let linked =
            self.failover.connection(|link| !link.abandoned.is_stopped(), |url| self.dial(url));
        linked.await.map_err(|_| Status::unavailable(NO_CONNECTION))
    }

    async fn dial(&self, url: Url) -> Result<Arc<Link>, String> {
        let linked = self.connector.link::<R>(url).await;
        match &linked {
            Ok(link) => tracing::info!(url = %link.url, "using endpoint"),
            Err(problem) if self.failover.is_unreachable() => tracing::debug!("{problem}"),
            Err(problem) => tracing::warn!("{problem}"),
        }
        linked.map(Arc::new)
    }

    async fn connect_again(
        &self,
        link: &Arc<Link>,
        window_bytes: u32,
    ) -> Result<Connection, Failure> {
        let problem = match self.connector.connect::<R>(&link.url, window_bytes).await {
            Ok(connection) => return Ok(connection),
            Err(problem) => problem,
        };
        // The member may just be at its connection limit. Abandon the shared link only if a probe fails too.
        Err(match endpoint_health::probe::<R>(link.clone()).await {
            Ok(()) => Failure::Refused(Status::unavailable(problem)),
            Err(_) => Failure::Unsent(problem),
        })
    }

    /// Returns a connection for a watch, a lock or a campaign. Keep it until the call ends.
    pub(super) async fn reserve(&self, link: &Arc<Link>) -> Result<Arc<Connection>, Failure> {
        let connect = self.connect_again(link, memory::WINDOW_BYTES).boxed();
        tokio::select! {
            biased;
            // Otherwise each waiting call would dial the failed member in turn.
            () = link.abandoned.stopped() => Err(Failure::Unsent(format!("{} has failed", link.url))),
            reserved = link.lasting.reserve(connect) => reserved,
        }
    }

    /// Runs `call`, failing over to the next endpoint if the link breaks. Unless `is_repeatable`, retries only after
    /// `Failure::Unsent`, so that the call executes at most once.
    pub(super) async fn attempt<T, F>(
        &self,
        is_repeatable: bool,
        call: impl Fn(Arc<Link>) -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let mut repeats = self.failover.endpoint_count();
        loop {
            let link = self.link().await?;
            let answer = tokio::select! {
                biased;
                answer = call(link.clone()) => answer,
                () = link.abandoned.stopped(), if is_repeatable => {
                    Err(Failure::Lost(format!("{} has failed", link.url)))
                }
            };
            let failure = match answer {
                Ok(answer) => return Ok(answer),
                Err(Failure::Refused(status)) => return Err(status),
                Err(failure) => failure,
            };
            link.abandoned.stop();
            if repeats == 0 || !(is_repeatable || matches!(failure, Failure::Unsent(_))) {
                return Err(failure.into());
            }
            repeats -= 1;
        }
    }

    pub(super) async fn unary(
        &self,
        path: &'static str,
        caller: &Caller,
        account: &Account,
        request: &Bytes,
    ) -> Result<Bytes, Status> {
        if methods::is_repeatable(path) {
            return self.read(path, caller, account, request.clone()).await;
        }
        let call = |link: Arc<Link>| async move {
            let account = account.clone();
            let admit = move |bytes| memory::admit_written::<R>(&account, bytes);
            let reserved = match path {
                methods::LOCK | methods::CAMPAIGN => Some(self.reserve(&link).await?),
                _ => None,
            };
            let connection = reserved.as_deref().unwrap_or(&link.calls);
            connection.unary(path, caller, admit, request.clone()).await
        };
        self.attempt(false, call).await
    }

    /// Like [`Self::unary`], for a call that may be executed twice. If its response has no room, the call waits for
    /// that room and starts over.
    pub(super) async fn read(
        &self,
        path: &'static str,
        caller: &Caller,
        account: &Account,
        request: Bytes,
    ) -> Result<Bytes, Status> {
        let (room, request) = (&ResultRoom::of(account), &request);
        let call = |link: Arc<Link>| async move {
            let room = room.clone();
            link.calls.unary(path, caller, move |bytes| room.admit(bytes), request.clone()).await
        };
        let deadline = R::Instant::now() + RESULT_PATIENCE;
        loop {
            let answer = self.attempt(true, call).await;
            if answer.is_ok()
                || !matches!(
                    R::timeout_at(deadline, room.reserve_refused::<R>().boxed()).await,
                    Ok(Some(()))
                )
                || R::Instant::now() >= deadline
            {
                return answer;
            }
        }
    }

    /// Sends one of the proxy's own requests, with a time limit.
    pub(super) async fn ask<T: Message + Default>(
        &self,
        path: &'static str,
        caller: &Caller,
        request: &impl Message,
    ) -> Result<T, Status> {
        let (request, unlimited) = (encode(request), Account::default());
        let answer =
            R::timeout(ASK_LIMIT, self.unary(path, caller, &unlimited, &request).boxed()).await;
        decode(answer.map_err(|_| detcd_api::Error::Timeout)??)
    }

    /// Forwards a server-streaming call on a dedicated connection. On a shared one, a slow client's unread responses
    /// would fill the flow-control window.
    pub(super) async fn stream(
        &self,
        path: &'static str,
        caller: &Caller,
        account: &Account,
        request: &Bytes,
    ) -> Result<Messages, Status> {
        let place = self.streams.clone().try_acquire_owned().map_err(|_| too_many_streams())?;
        let window_bytes = match path {
            methods::OBSERVE => memory::OBSERVE_WINDOW_BYTES,
            _ => memory::WINDOW_BYTES,
        };
        let call = |link: Arc<Link>| async move {
            let own = self.connect_again(&link, window_bytes).await?;
            let responses = own.call(path, caller, stream::iter([request.clone()]).boxed()).await?;
            Ok((responses, own))
        };
        let (responses, connection) = self.attempt(true, call).await?;
        let account = account.clone();
        let responses =
            responses.messages(move |bytes| memory::reserve::<R>(account.clone(), bytes).map(Ok));
        Ok(Box::pin(responses.map(move |response| {
            let _held = (&place, &connection);
            response.map_err(|status| Failure::from(status).into())
        })))
    }
}
