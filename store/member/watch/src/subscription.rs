//! Manages the watchers of one client stream, and decides what the client gets next.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use detcd_api::Error;

use super::catch_up::{Reading, Scope};
use super::history::Batch;
use super::hub::{Hub, Permit, Promise};
use super::queue::{Output, Queue};
use super::roster::Roster;
use super::watcher::{Interest, Watcher, WatcherId};

/// The `watch_id` of a response that refuses a watcher, or that applies to all watchers of the stream.
pub const NO_WATCHER: i64 = -1;

/// Maximum number of watch ids that stay reserved after a compaction cancelled their watchers
/// ([`Subscription::ended`]). Beyond that, the lowest id becomes free.
const ENDED_COUNT_MAX: usize = 1 << 16;

/// The watchers of one client stream and their queued messages. Dropping the subscription ends the watchers.
pub struct Subscription {
    pub(super) hub: Hub,
    stream: u64,
    pub(super) queue: Arc<Queue>,
    watchers: Roster,
    /// Ids of watchers that were cancelled because of a compaction. As in etcd, such an id becomes free only when the
    /// client cancels the watcher.
    ended: BTreeSet<i64>,
    /// Where the server starts to search for a free id.
    next_id: i64,
    /// The id at which the round-robin search for the next lagging watcher starts.
    pub(super) turn: i64,
    /// A batch that filled the queue before all watchers had it. The reading names the next watcher that needs it.
    pub(super) kept: Option<(Reading, Batch, Scope)>,
    /// The client would resume no watcher before this revision.
    pub(super) earliest_start: i64,
    /// Whether a requested progress notification is deferred because a watcher lags.
    progress_awaited: bool,
    /// The reason of each queued [`Output::Canceled`]; `None` if the client has asked for it.
    cancel_reasons: VecDeque<Option<Error>>,
}

impl Subscription {
    pub(super) fn new(hub: Hub, stream: u64, queue: Arc<Queue>) -> Self {
        Self {
            hub,
            stream,
            queue,
            watchers: Roster::default(),
            ended: BTreeSet::new(),
            next_id: 0,
            turn: 0,
            kept: None,
            earliest_start: i64::MAX,
            progress_awaited: false,
            cancel_reasons: VecDeque::new(),
        }
    }

    pub(super) fn watcher_count(&self) -> usize {
        self.watchers.len()
    }

    pub(super) fn watcher_bytes(&self) -> usize {
        self.watchers.bytes
    }

    /// Adds a watcher and returns its id. If `watch_id` is 0, the server chooses the next free id.
    pub fn create(&mut self, watch_id: i64, interest: Interest) -> Result<i64, Error> {
        self.create_with(watch_id, interest, None)
    }

    pub(super) fn create_with(
        &mut self,
        watch_id: i64,
        interest: Interest,
        permit: Option<Permit>,
    ) -> Result<i64, Error> {
        let watch_id = if watch_id == 0 { self.choose_id() } else { watch_id };
        if self.knows(watch_id) {
            return Err(Error::DuplicateWatchId);
        }
        let id = WatcherId { stream: self.stream, watch: watch_id };
        let start = Some(interest.start_revision).filter(|start| *start != 0);
        self.earliest_start = self.earliest_start.min(start.unwrap_or_else(|| self.hub.revision()));
        let watcher = Arc::new(Watcher { id, interest });
        self.hub.start(Arc::clone(&watcher), permit)?;
        self.watchers.insert(watcher);
        Ok(watch_id)
    }

    /// Whether the id is taken.
    pub(super) fn knows(&self, watch_id: i64) -> bool {
        self.watchers.contains(watch_id) || self.ended.contains(&watch_id)
    }

    fn choose_id(&mut self) -> i64 {
        while self.knows(self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        self.next_id - 1
    }

    pub fn refuse(&mut self, reason: String) {
        self.queue.push(Output::Refused { revision: self.hub.revision(), reason });
    }

    /// Cancels a watcher and frees its id, even if a compaction has already ended the watcher. An unknown id gets no
    /// response.
    pub fn cancel(&mut self, watch_id: i64) {
        self.cancel_for(watch_id, None);
    }

    pub(super) fn cancel_for(&mut self, watch_id: i64, reason: Option<Error>) {
        if self.watchers.remove(watch_id) || self.ended.remove(&watch_id) {
            self.cancel_reasons.push_back(reason);
            self.hub.cancel(WatcherId { stream: self.stream, watch: watch_id });
            self.retry_progress();
        }
    }

    /// Queues a progress notification for the whole stream, immediately or as soon as no watcher lags. A stream
    /// without watchers gets no response.
    pub fn request_progress(&mut self) {
        self.progress_awaited = true;
        self.retry_progress();
    }

    pub(super) fn retry_progress(&mut self) {
        if self.watchers.is_empty() {
            self.progress_awaited = false;
        }
        if self.progress_awaited {
            let latest_start = self.watchers.latest_start();
            let promise = self.hub.promise(&self.queue, NO_WATCHER, latest_start);
            self.progress_awaited = promise == Promise::Later;
        }
    }

    /// Queues progress notifications for the watchers that want them and got no events since the last tick,
    /// unless the queue is full.
    pub fn tick(&mut self) {
        for (watch_id, start) in self.watchers.take_silent() {
            if self.queue.has_room() {
                self.hub.promise(&self.queue, watch_id, start);
            }
        }
    }

    /// Whether any watcher wants periodic progress notifications, so that [`Subscription::tick`] must be called.
    pub fn wants_ticks(&self) -> bool {
        self.watchers.wants_progress()
    }

    pub fn pop(&mut self) -> Option<Output> {
        Some(self.pop_with_reason()?.0)
    }

    /// Also returns the reason if the message ends a watcher that has lost its permission.
    pub(super) fn pop_with_reason(&mut self) -> Option<(Output, Option<Error>)> {
        let (output, mut reason) = (self.queue.pop()?, None);
        match &output {
            Output::Events(delivery) => self.watchers.told(delivery.watcher.id.watch),
            Output::Canceled { .. } => reason = self.cancel_reasons.pop_front().flatten(),
            _ => {}
        }
        Some((output, reason))
    }

    /// Whether the queue is empty.
    pub fn is_quiet(&self) -> bool {
        self.queue.is_empty()
    }

    /// Number of queued messages without events.
    pub fn control_count(&self) -> usize {
        self.queue.control_count()
    }

    /// Waits until a message is queued or a watcher starts to lag.
    pub async fn changed(&self) {
        self.queue.changed.notified().await;
    }

    pub(super) fn end_compacted(&mut self, watch_id: i64, compact_revision: i64) {
        let id = WatcherId { stream: self.stream, watch: watch_id };
        if !self.hub.end_compacted(id, compact_revision) {
            return;
        }
        self.watchers.remove(watch_id);
        self.ended.insert(watch_id);
        if self.ended.len() > ENDED_COUNT_MAX {
            self.ended.pop_first();
        }
        self.retry_progress();
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.hub.unsubscribe(self.stream, self.watchers.ids());
    }
}
