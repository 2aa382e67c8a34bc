//! Distributes applied revisions to watchers.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};

use detcd_api::Error;
use detcd_machine::Event;
use detcd_telemetry::meter::counter;
use prometheus::IntCounter;

use super::history::History;
use super::index::{Index, MATCHED_EVENTS_MAX, Synced};
use super::queue::{Delivery, Lagging, Output, Queue, Suspended};
use super::range::KeyRange;
use super::subscription::{NO_WATCHER, Subscription};
use super::sync::{Mutex, MutexGuard};
use super::watcher::{Watcher, WatcherId};

/// Memory limits of watches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Size limit of a stream's queue in bytes. While the queue is full, the stream's watchers get no new events; they
    /// catch up from the history later.
    pub queue_bytes_max: usize,
    /// Maximum number of revisions per read of the history.
    pub batch_revisions_max: usize,
    /// Maximum size of a read of the history in bytes.
    pub batch_bytes_max: usize,
    /// Maximum number of lagging watchers served by one read.
    pub batch_watchers_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            queue_bytes_max: 1 << 20,
            batch_revisions_max: 1000,
            batch_bytes_max: 1 << 20,
            batch_watchers_max: 512,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counts {
    pub streams: usize,
    /// Number of watchers that are up to date and get each revision when it is published.
    pub synced: usize,
    /// Number of lagging and suspended watchers, which are served from the history.
    pub unsynced: usize,
}

/// A watcher and its progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WatcherStatus {
    pub watcher: Arc<Watcher>,
    /// The next revision that a lagging watcher needs; `None` if the watcher is synced.
    pub lags_at: Option<i64>,
}

/// Passes each published revision to the watchers of its keys. Clones share the hub.
///
/// One lock serializes four things: publishing a revision, marking a lagging watcher as synced, ending a watcher, and
/// queueing a progress notification. It is held only for steps in memory, never during an await. Each stream's queue
/// also has a lock; a task that needs both takes the hub's lock first.
#[derive(Clone)]
pub struct Hub {
    shared: Arc<Shared>,
}

struct Shared {
    sent_events: IntCounter,
    history: Arc<dyn History>,
    limits: Limits,
    state: Mutex<State>,
}

struct State {
    revision: i64,
    /// The synced watchers. All their events up to `revision` are in their queues.
    index: Index,
    /// The suspended watchers whose queues hold all their events up to `revision`.
    held: Index,
    queues: BTreeMap<u64, Arc<Queue>>,
    /// The users of the streams that have one.
    users: BTreeMap<u64, User>,
    /// Counts the calls of [`Hub::revoke`] and [`Hub::log_out`].
    revocations: u64,
    next_stream: u64,
}

struct User {
    name: String,
    /// The name may now belong to someone else, so the stream's login no longer counts.
    is_logged_out: bool,
}

/// The result of a permission check for a new watcher.
pub(super) struct Permit {
    pub(super) user: Option<String>,
    /// The value of [`Hub::revocations`] before the check.
    pub(super) revocations: u64,
}

impl Hub {
    /// Starts at the current revision of the history.
    pub fn new(history: Arc<dyn History>, limits: Limits) -> Self {
        let state = State {
            revision: history.revision(),
            index: Index::default(),
            held: Index::default(),
            queues: BTreeMap::new(),
            users: BTreeMap::new(),
            revocations: 0,
            next_stream: 0,
        };
        let help = "Events sent to watchers.";
        let sent_events = counter("etcd_debugging_mvcc_events_total", help);
        let state = Mutex::new(state);
        Self { shared: Arc::new(Shared { sent_events, history, limits, state }) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // Only a failed assertion poisons the lock. A second panic, in a destructor, would hide its message.
        self.shared.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn revision(&self) -> i64 {
        self.state().revision
    }

    pub fn counts(&self) -> Counts {
        let state = self.state();
        let unsynced = state
            .queues
            .values()
            .map(|queue| queue.lagging_count() + queue.suspended_count())
            .sum();
        Counts { streams: state.queues.len(), synced: state.index.len(), unsynced }
    }

    pub(super) fn pending_events(&self) -> usize {
        let queues: Vec<_> = self.state().queues.values().cloned().collect();
        queues.iter().map(|queue| queue.event_count()).sum()
    }

    pub fn watchers(&self) -> Vec<WatcherStatus> {
        let state = self.state();
        let synced = state.index.watchers().map(|watcher| WatcherStatus { watcher, lags_at: None });
        let lagging = state.queues.values().flat_map(|queue| queue.lagging_from(0, usize::MAX));
        let suspended = state.queues.values().flat_map(|queue| queue.suspended());
        let lagging = lagging
            .chain(suspended.map(|it| it.position))
            .map(|lagging| WatcherStatus { watcher: lagging.watcher, lags_at: Some(lagging.next) });
        let mut all: Vec<WatcherStatus> = synced.chain(lagging).collect();
        all.sort_by_key(|watching| watching.watcher.id);
        all
    }

    /// Size of the events in all queues. Each queue may exceed its limit by one revision.
    pub fn queued_bytes(&self) -> usize {
        self.state().queues.values().map(|queue| queue.bytes()).sum()
    }

    pub fn history(&self) -> &Arc<dyn History> {
        &self.shared.history
    }

    pub(super) fn sent_events(&self) -> &IntCounter {
        &self.shared.sent_events
    }

    pub(super) fn limits(&self) -> Limits {
        self.shared.limits
    }

    /// Publishes the next applied revision. The applier calls it after the history contains the revision and before
    /// any client gets a response. It never waits, and its cost depends only on the watchers of the changed keys.
    pub fn publish(&self, revision: i64, events: &[Event]) {
        let mut state = self.state();
        let last = state.revision;
        assert!(revision == last + 1, "revision {revision} is published after {last}");
        let foreign = events.iter().map(|event| event.kv.mod_revision).find(|own| *own != revision);
        assert!(foreign.is_none(), "an event of {foreign:?} is published as one of {revision}");
        state.revision = revision;
        if state.held.len() > 0 {
            state.hold(revision, events);
        }
        if events.len() <= MATCHED_EVENTS_MAX {
            for (_, (watcher, events)) in state.index.matches(revision, events) {
                state.offer(Delivery { watcher, revision, events });
            }
            return;
        }
        // Only the watchers with room in the budget keep their lists of events.
        for (watcher, span) in state.index.spans(revision, events) {
            let events = events[span].iter().filter(|it| watcher.wants(it)).cloned().collect();
            state.offer(Delivery { watcher, revision, events });
        }
    }

    /// Jumps to `revision` after a snapshot replaced the state. The revisions in between were never published, so
    /// synced watchers start to lag and read them from the history (etcd #15271). Watchers that already lag keep their
    /// next revision (etcd #9281).
    pub fn reset(&self, revision: i64) {
        let mut state = self.state();
        let last = state.revision;
        assert!(revision >= last, "the state went back from revision {last} to {revision}");
        state.revision = revision;
        for watcher in Vec::from_iter(state.held.watchers()) {
            state.take_held(watcher.id);
        }
        for synced in state.index.take() {
            let next = synced.from.max(last + 1);
            state.resume(synced.watcher, next);
        }
    }

    /// Suspends the watchers for whose user and keys `check` fails, and resumes the others. The applier calls this
    /// after a change of permissions, and before it publishes a later revision.
    pub fn revoke(&self, check: impl Fn(Option<&str>, &KeyRange) -> Result<(), Error>) {
        let mut state = self.state();
        state.revocations += 1;
        let refusal = |state: &State, watcher: &Watcher| {
            let (user, range) = (state.users.get(&watcher.id.stream), &watcher.interest.range);
            let needs_login =
                user.is_some_and(|it| it.is_logged_out) && check(None, range).is_err();
            let refusal = check(user.map(|it| &*it.name), range).err();
            refusal.or(needs_login.then_some(Error::InvalidAuthToken))
        };
        for suspended in Vec::from_iter(state.queues.values().flat_map(|queue| queue.suspended())) {
            let id = suspended.position.watcher.id;
            if let Some(reason) = refusal(&state, &suspended.position.watcher) {
                state.queue(id).suspend(Suspended { reason, ..suspended });
            } else {
                state.unsuspend(suspended.position);
            }
        }
        let lagging = state.queues.values().flat_map(|queue| queue.lagging_from(0, usize::MAX));
        let active = state.index.watchers().chain(lagging.map(|lagging| lagging.watcher));
        let refused = active.filter_map(|watcher| Some((watcher.id, refusal(&state, &watcher)?)));
        for (id, reason) in refused.collect::<Vec<_>>() {
            let position = state.take(id).expect("the watcher is synced or lags");
            if position.next > state.revision {
                let watcher = Arc::clone(&position.watcher);
                state.held.insert(Synced { watcher, from: position.next });
            }
            state.queue(id).suspend(Suspended { position, reason, since: state.revocations });
        }
    }

    /// From the next [`Self::revoke`] on, the open streams of these users may read only what everybody may read.
    pub fn log_out(&self, is_gone: impl Fn(&str) -> bool) {
        let mut state = self.state();
        state.revocations += 1;
        for user in state.users.values_mut() {
            user.is_logged_out |= is_gone(&user.name);
        }
    }

    pub(super) fn revocations(&self) -> u64 {
        self.state().revocations
    }

    pub fn subscribe(&self) -> Subscription {
        let mut state = self.state();
        let stream = state.next_stream;
        state.next_stream += 1;
        let queue = Arc::new(Queue::new(self.shared.limits.queue_bytes_max));
        state.queues.insert(stream, Arc::clone(&queue));
        Subscription::new(self.clone(), stream, queue)
    }

    pub(super) fn unsubscribe(&self, stream: u64, watch_ids: impl Iterator<Item = i64>) {
        let mut state = self.state();
        state.queues.remove(&stream);
        state.users.remove(&stream);
        assert!(state.users.len() <= state.queues.len(), "a closed stream still has a user");
        for watch in watch_ids {
            state.index.remove(WatcherId { stream, watch });
            state.held.remove(WatcherId { stream, watch });
        }
    }

    /// Registers a watcher. Its `created` response is queued before any of its events. Fails if permissions have
    /// changed since `permit` was given, because [`Self::revoke`] did not see the watcher then.
    pub(super) fn start(&self, watcher: Arc<Watcher>, permit: Option<Permit>) -> Result<(), Error> {
        let mut state = self.state();
        if let Some(Permit { user, revocations }) = permit {
            if revocations != state.revocations {
                return Err(Error::AuthOldRevision);
            }
            let user = user.map(|name| User { name, is_logged_out: false });
            state.users.extend(user.map(|user| (watcher.id.stream, user)));
        }
        let (revision, watch_id) = (state.revision, watcher.id.watch);
        state.queue(watcher.id).push(Output::Created { watch_id, revision });
        let start = watcher.interest.start_revision;
        state.resume(watcher, if start == 0 { revision + 1 } else { start });
        Ok(())
    }

    /// Cancels a watcher. Its `canceled` response is queued after all its other messages.
    pub(super) fn cancel(&self, id: WatcherId) {
        let mut state = self.state();
        let revision = state.revision;
        state.take(id);
        state.take_held(id);
        state.queue(id).unsuspend(id.watch);
        state.queue(id).push(Output::Canceled { watch_id: id.watch, revision });
    }

    /// Ends a lagging watcher whose next revision is compacted. Returns false if the applier has just suspended it.
    pub(super) fn end_compacted(&self, id: WatcherId, compact_revision: i64) -> bool {
        let state = self.state();
        let was_lagging = state.queue(id).unlag(id.watch).is_some();
        if was_lagging {
            state.queue(id).push(Output::Compacted { watch_id: id.watch, compact_revision });
        }
        was_lagging
    }

    /// Queues a progress notification for `watch_id`, or for the whole stream if that is [`NO_WATCHER`]. `latest_start`
    /// is the highest start revision of the watchers concerned. The notification is queued after the events that it
    /// covers (etcd #15220).
    pub(super) fn promise(&self, queue: &Queue, watch_id: i64, latest_start: i64) -> Promise {
        let state = self.state();
        let revision = state.revision;
        let lags = match watch_id {
            NO_WATCHER => queue.lagging_count() + queue.suspended_count() > 0,
            watch_id => queue.is_lagging(watch_id) || queue.is_suspended(watch_id),
        };
        if lags {
            return Promise::Later;
        }
        if latest_start > revision {
            return Promise::Never;
        }
        queue.push(Output::Progress { watch_id, revision });
        Promise::Given
    }

    /// Tells each suspended watcher up to which revision it has all events. As in etcd, no notification has a lower
    /// revision than a `created` response before it.
    pub(super) fn promise_to_suspended(&self, queue: &Queue) {
        let _state = self.state();
        for Suspended { position: Lagging { watcher, next }, .. } in queue.suspended() {
            if next > watcher.interest.start_revision.max(queue.created_at()) {
                queue.push(Output::Progress { watch_id: watcher.id.watch, revision: next - 1 });
            }
        }
    }

    /// Queues past events for lagging watchers, and marks the watchers that have caught up as synced. Both happen under
    /// the hub's lock, so that a watcher cannot miss a revision that is published in between (etcd #17529).
    pub(super) fn hand_over(&self, caught_up: Vec<(Lagging, Option<Delivery>)>) {
        let mut state = self.state();
        for (lagging, delivery) in caught_up {
            let queue = Arc::clone(state.queue(lagging.watcher.id));
            if queue.is_suspended(lagging.watcher.id.watch) {
                continue;
            }
            let known = queue.unlag(lagging.watcher.id.watch);
            assert!(
                known.is_some_and(|known| known.next < lagging.next),
                "watcher {:?} got past events that it does not need",
                lagging.watcher.id
            );
            if let Some(delivery) = delivery {
                queue.push_past(delivery);
            }
            state.resume(lagging.watcher, lagging.next);
        }
    }
}

/// The result of a progress request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Promise {
    Given,
    /// A watcher lags or is suspended, so the notification must wait.
    Later,
    /// A watcher starts at a future revision. etcd does not answer then.
    Never,
}

impl State {
    fn queue(&self, id: WatcherId) -> &Arc<Queue> {
        self.queues.get(&id.stream).expect("a stream is known as long as it has watchers")
    }

    fn offer(&mut self, delivery: Delivery) {
        let id = delivery.watcher.id;
        if !self.queue(id).offer(delivery) {
            self.index.remove(id);
        }
    }

    fn hold(&mut self, revision: i64, events: &[Event]) {
        for (watcher, span) in self.held.spans(revision, events) {
            let events = events[span].iter().filter(|it| watcher.wants(it)).cloned().collect();
            let id = watcher.id;
            if !self.queue(id).hold(Delivery { watcher, revision, events }) {
                self.take_held(id);
            }
        }
    }

    /// Stops holding events for a watcher. `None` if it needs the history instead.
    fn take_held(&mut self, id: WatcherId) -> Option<Vec<Delivery>> {
        self.held.remove(id).map(|_| self.queue(id).take_held(id.watch))
    }

    fn unsuspend(&mut self, Lagging { watcher, mut next }: Lagging) {
        let (id, revision) = (watcher.id, self.revision);
        self.queue(id).unsuspend(id.watch);
        if let Some(held) = self.take_held(id) {
            held.into_iter().for_each(|it| self.queue(id).push_past(Delivery { revision, ..it }));
            next = next.max(revision + 1);
        }
        self.resume(watcher, next);
    }

    /// Removes a synced or lagging watcher, and returns where it would have to resume.
    fn take(&mut self, id: WatcherId) -> Option<Lagging> {
        let Some(Synced { watcher, from }) = self.index.remove(id) else {
            return self.queue(id).unlag(id.watch);
        };
        Some(Lagging { watcher, next: from.max(self.revision + 1) })
    }

    /// Resumes a watcher at revision `next`: as synced if `next` is not published yet, otherwise as lagging.
    fn resume(&mut self, watcher: Arc<Watcher>, next: i64) {
        if next > self.revision {
            let id = watcher.id;
            assert!(!self.queue(id).is_lagging(id.watch), "watcher {id:?} is synced and lags");
            self.index.insert(Synced { watcher, from: next });
        } else {
            self.queue(watcher.id).lag(watcher, next);
        }
    }
}
