//! A group of watchers that can share upstream watches ("feeds"), because they have the same key range, options and
//! auth token. This code runs under a lock and never blocks.

use std::collections::BTreeMap;
use std::sync::Arc;

use detcd_api::etcdserverpb::WatchResponse;
use detcd_watch::NO_WATCHER;
use prost::Message as _;
use tokio::sync::mpsc;

use super::inbox::{Inbox, Notification};

/// Maximum number of feeds that `merge` examines, oldest first. `merge` runs for every response, so it must be cheap.
const CANDIDATES_MAX: usize = 16;

#[derive(Default)]
pub(super) struct Group {
    feeds: BTreeMap<u64, Feed>,
    /// Maps each watcher's proxy-wide id (its "serial") to the id of the feed that serves it.
    places: BTreeMap<u64, u64>,
}

pub(super) struct Feed {
    /// The first revision that the feed has not delivered yet.
    pub(super) next: i64,
    /// Whether the feed has caught up with the member; false while it may still be replaying history.
    pub(super) is_current: bool,
    /// Whether the member sends progress notifications for this feed. False while the start revision may be in the
    /// future, because such watches get none.
    pub(super) reports_progress: bool,
    /// Requests a progress notification. Dropping it ends the watch on the member.
    pub(super) progress: mpsc::Sender<()>,
    pub(super) watchers: BTreeMap<u64, Subscriber>,
}

pub(super) struct Subscriber {
    pub(super) inbox: Inbox,
    /// The next revision that this watcher needs; earlier events are queued or sent. Never below `Feed::next`.
    pub(super) next: i64,
    pub(super) progress_notify: bool,
    pub(super) awaits_progress: bool,
}

impl Feed {
    fn request_progress(&self) {
        // If the queue is full, a progress request is already pending.
        let _ = self.progress.try_send(());
    }
}

impl Subscriber {
    /// Queues `response` if this watcher wants it, and advances `next` past `through`, the last revision that the
    /// response covers. Returns false if the inbox is full.
    fn take(
        &mut self,
        serial: u64,
        response: &Arc<WatchResponse>,
        through: i64,
        bytes: usize,
    ) -> bool {
        let is_wanted = if !response.events.is_empty() {
            through >= self.next
        } else if through.saturating_add(1) < self.next {
            // Drop a stale progress notification: a client that resumed from its revision would get events twice.
            false
        } else if response.watch_id == NO_WATCHER {
            std::mem::take(&mut self.awaits_progress)
        } else {
            self.progress_notify
        };
        if is_wanted
            && !self.inbox.offer(serial, Notification::Response(response.clone(), self.next), bytes)
        {
            return false;
        }
        self.next = self.next.max(through.saturating_add(1));
        true
    }
}

impl Group {
    pub(super) fn is_empty(&self) -> bool {
        self.feeds.is_empty()
    }

    pub(super) fn coalesced(&self) -> usize {
        self.places.len() - self.feeds.len()
    }

    pub(super) fn add(&mut self, id: u64, feed: Feed) {
        self.places.extend(feed.watchers.keys().map(|watcher| (*watcher, id)));
        self.feeds.insert(id, feed);
    }

    pub(super) fn leave(&mut self, watcher: u64) {
        if let Some(id) = self.places.remove(&watcher)
            && let Some(feed) = self.feeds.get_mut(&id)
        {
            feed.watchers.remove(&watcher);
            if feed.watchers.is_empty() {
                self.feeds.remove(&id);
            }
        }
    }

    pub(super) fn request_progress(&mut self, watcher: u64) {
        if let Some(feed) = self.places.get(&watcher).and_then(|id| self.feeds.get_mut(id))
            && let Some(subscriber) = feed.watchers.get_mut(&watcher)
        {
            subscriber.awaits_progress = true;
            feed.request_progress();
        }
    }

    /// Fans a response out to the watchers of feed `id`, and detaches those with a full inbox. Returns the number of
    /// event copies that the member did not have to send.
    pub(super) fn deliver(&mut self, id: u64, response: &Arc<WatchResponse>) -> usize {
        let Some(feed) = self.feeds.get_mut(&id) else { return 0 };
        let revision = response.header.map_or(0, |header| header.revision);
        // While history is replayed, a response covers only up to its last event, not up to the header revision.
        let last = response.events.last().and_then(|event| event.kv.as_ref());
        let through = last.map_or(revision, |kv| kv.mod_revision);
        feed.next = feed.next.max(through.saturating_add(1));
        feed.is_current = through >= revision;
        feed.reports_progress = true;
        let (bytes, mut slow) = (response.encoded_len(), Vec::new());
        for (watcher, subscriber) in &mut feed.watchers {
            if !subscriber.take(*watcher, response, through, bytes) {
                subscriber.inbox.send_last(*watcher, Notification::Detached(subscriber.next));
                slow.push(*watcher);
            }
        }
        let saved = (feed.watchers.len() - slow.len()).saturating_sub(1) * response.events.len();
        slow.into_iter().for_each(|watcher| self.leave(watcher));
        self.merge(id);
        saved
    }

    /// Moves the watchers of feed `id` to another feed, if one is suitable. The target must be at the same revision, or
    /// be caught up with the member at an earlier revision. In both cases, the moved watchers miss no event and do not
    /// wait for a history replay.
    pub(super) fn merge(&mut self, id: u64) {
        let Some(mut feed) = self.feeds.remove(&id) else { return };
        let fits = |other: &Feed| {
            let has_all_events =
                other.next == feed.next || (other.is_current && other.next < feed.next);
            has_all_events && (other.reports_progress || !feed.reports_progress)
        };
        let Some((other_id, other)) =
            self.feeds.iter_mut().take(CANDIDATES_MAX).find(|(_, other)| fits(other))
        else {
            self.feeds.insert(id, feed);
            return;
        };
        while let Some((watcher, subscriber)) = feed.watchers.pop_first() {
            if subscriber.awaits_progress {
                other.request_progress();
            }
            self.places.insert(watcher, *other_id);
            other.watchers.insert(watcher, subscriber);
        }
    }

    /// Keeps watchers that need later revisions from moving to feed `id`.
    pub(super) fn mark_lagging(&mut self, id: u64) {
        self.feeds.entry(id).and_modify(|feed| feed.is_current = false);
    }

    /// Removes feed `id`, and sends each of its watchers `notification(subscriber.next)`.
    pub(super) fn end(&mut self, id: u64, notification: impl Fn(i64) -> Notification) {
        for (watcher, subscriber) in
            self.feeds.remove(&id).into_iter().flat_map(|feed| feed.watchers)
        {
            self.places.remove(&watcher);
            subscriber.inbox.send_last(watcher, notification(subscriber.next));
        }
    }
}
