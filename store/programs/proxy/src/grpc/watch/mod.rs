//! Lets watchers with the same key range, options and auth token share one watch on a member.
//!
//! A *feed* is an upstream watch on a member. Every watcher starts with its own feed, so that the member checks its
//! permissions and determines its start revision. The watcher then moves to a shared feed, if there is one that will
//! deliver all the events it needs.
//!
//! A watcher always knows the next revision that it needs. If its client is too slow or its feed breaks, the watcher is
//! *detached*, and later opens a new feed at this revision. So no event is lost or repeated, and a feed never waits.

mod client_stream;
mod feed;
mod group;
mod inbox;
mod pause;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use detcd_api::Error;
use detcd_budget::{Account, in_own_task};
use detcd_runtime::Runtime;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use prometheus::IntCounter;
use tonic::Status;

use self::client_stream::ClientStream;
use self::group::Group;
use super::caller::Caller;
use super::codec::{Messages, encode};
use super::namespace::Namespace;
use super::upstream::Upstream;
use crate::lock;

/// What watchers must have in common to share an upstream watch.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct WatchSpec {
    key: Bytes,
    range_end: Bytes,
    filters: Vec<i32>,
    prev_kv: bool,
    caller: Caller,
}

pub(super) struct Watches<R: Runtime> {
    upstream: Arc<Upstream<R>>,
    namespace: Namespace,
    coalesced_events: IntCounter,
    fragment_bytes: usize,
    /// Pays for the responses that feeds are receiving.
    account: Account,
    groups: Mutex<BTreeMap<WatchSpec, Group>>,
    serials: AtomicU64,
}

impl<R: Runtime> Watches<R> {
    pub(super) fn new(
        upstream: Arc<Upstream<R>>,
        namespace: Namespace,
        coalesced_events: IntCounter,
        fragment_bytes: usize,
        account: Account,
    ) -> Self {
        Self {
            upstream,
            namespace,
            coalesced_events,
            fragment_bytes,
            account,
            groups: Mutex::default(),
            serials: AtomicU64::default(),
        }
    }

    pub(super) fn serve(
        self: Arc<Self>,
        caller: Caller,
        account: Account,
        requests: Messages,
    ) -> Messages {
        let client = Box::new(ClientStream::new(self, caller, account.clone(), requests));
        stream::try_unfold((client, account), |(mut client, account)| async move {
            let mut step = Box::pin(async move {
                let response = account.until_sent(encode(&client.next().await?));
                Ok::<_, Status>(Some((response, (client, account))))
            });
            match step.as_mut().now_or_never() {
                Some(done) => done,
                // A stalled client would suspend a new upstream watch, whose unread events block the shared connection.
                None => in_own_task::<R, _>(step).await.ok_or(Error::Stopped)?,
            }
        })
        .boxed()
    }

    /// The number of upstream watches saved by coalescing: watchers minus feeds.
    pub(super) fn coalesced(&self) -> usize {
        lock(&self.groups).values().map(Group::coalesced).sum()
    }

    /// Allocates a unique id for a watcher or a feed. Watch ids are unsuitable, because clients reuse them.
    fn serial(&self) -> u64 {
        self.serials.fetch_add(1, Ordering::Relaxed)
    }

    fn in_group<T>(&self, spec: &WatchSpec, change: impl FnOnce(&mut Group) -> T) -> T {
        let mut groups = lock(&self.groups);
        let group = groups.entry(spec.clone()).or_default();
        let result = change(group);
        if group.is_empty() {
            groups.remove(spec);
        }
        result
    }
}
