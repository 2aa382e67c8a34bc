//! Coalesces concurrent keep-alive requests for the same lease.
//!
//! Each request is answered by a renewal that was sent after the request arrived. So the lease lives at least as long
//! as it would without the proxy.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use detcd_runtime::Runtime;
use futures_util::StreamExt as _;
use tokio::sync::oneshot;
use tonic::Status;

use super::caller::Caller;
use super::codec::{Messages, decode, encode};
use super::methods;
use super::upstream::Upstream;
use crate::lock;

/// Maximum number of unanswered requests that the proxy reads from one stream.
const UNANSWERED_MAX: usize = 1024;
/// Upper limit for the pause between two renewals of a lease.
const PAUSE_MAX: Duration = Duration::from_millis(500);

type Key = (Caller, i64);
type Waiters = Vec<oneshot::Sender<Result<Bytes, Status>>>;

pub(super) struct Renewals<R: Runtime> {
    upstream: Arc<Upstream<R>>,
    /// The requests that wait for the next renewal. One `renew` task runs for each entry.
    waiting: Mutex<BTreeMap<Key, Waiters>>,
}

impl<R: Runtime> Renewals<R> {
    pub(super) fn new(upstream: Arc<Upstream<R>>) -> Self {
        Self { upstream, waiting: Mutex::default() }
    }

    pub(super) fn serve(self: Arc<Self>, caller: Caller, requests: Messages) -> Messages {
        requests
            .map(move |request| self.clone().answer(caller.clone(), request))
            .buffered(UNANSWERED_MAX)
            .boxed()
    }

    async fn answer(
        self: Arc<Self>,
        caller: Caller,
        request: Result<Bytes, Status>,
    ) -> Result<Bytes, Status> {
        let LeaseKeepAliveRequest { id } = decode(request?)?;
        let (waiter, answer) = oneshot::channel();
        let begin = |key: &Key| {
            drop(R::spawn(self.clone().renew(key.clone())));
            Vec::new()
        };
        lock(&self.waiting).entry((caller, id)).or_insert_with_key(begin).push(waiter);
        answer.await.map_err(|_| Error::Stopped)?
    }

    async fn renew(self: Arc<Self>, key: Key) {
        let request = LeaseKeepAliveRequest { id: key.1 };
        while let Some(waiters) = self.take(&key) {
            let answer: Result<LeaseKeepAliveResponse, _> =
                self.upstream.ask(methods::LEASE_KEEP_ALIVE, &key.0, &request).await;
            let ttl = answer.as_ref().map_or(0, |answer| answer.ttl.try_into().unwrap_or(0));
            let answer = answer.map(|answer| encode(&answer));
            for waiter in waiters {
                // The client may be gone.
                let _ = waiter.send(answer.clone());
            }
            R::sleep(PAUSE_MAX.min(Duration::from_secs(ttl) / 20)).await;
        }
    }

    /// Takes the waiters for `key`. If there are none, removes the entry and returns `None`, ending its `renew` task.
    fn take(&self, key: &Key) -> Option<Waiters> {
        let mut waiting = lock(&self.waiting);
        let waiters = waiting.remove(key).filter(|waiters| !waiters.is_empty())?;
        waiting.insert(key.clone(), Vec::new());
        Some(waiters)
    }
}
