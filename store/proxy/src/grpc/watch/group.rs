//! The feeds and watchers that have the same `Interest`. This code runs under a lock and never blocks.

use std::collections::BTreeMap;
use std::sync::Arc;

use detcd_api::etcdserverpb::WatchResponse;
use detcd_node::watch::NO_WATCHER;
use prost::Message as _;
use tokio::sync::mpsc;

use super::inbox::{Inbox, Note};

/// How many feeds `merge` examines, oldest first. It runs for every response, so it must be cheap.
const CANDIDATES_MAX: usize = 16;

#[derive(Default)]
pub(super) struct Group {
    feeds: BTreeMap<u64, Feed>,
    /// The feed of each watcher.
    places: BTreeMap<u64, u64>,
}

pub(super) struct Feed {
    /// The feed will bring all events from this revision on.
    pub(super) next: i64,
    /// False while the feed may be reading history.
    pub(super) is_current: bool,
    /// False while the feed's start revision may be in the future. Members send no progress for such a watch.
    pub(super) reports_progress: bool,
    /// Requests a progress notification. Dropping it ends the watch on the member.
    pub(super) progress: mpsc::Sender<()>,
    pub(super) watchers: BTreeMap<u64, Subscriber>,
}

pub(super) struct Subscriber {
    pub(super) inbox: Inbox,
    /// All events before this revision are in the inbox or sent. At least the feed's `next`.
    pub(super) next: i64,
    pub(super) progress_notify: bool,
    pub(super) awaits_progress: bool,
}

impl Feed {
    fn request_progress(&self) {
        // A full queue already contains a request.
        let _ = self.progress.try_send(());
    }
}

impl Subscriber {
    /// `through` is the last revision that the response covers. Returns false if the inbox is full.
    fn take(
        &mut self,
        serial: u64,
        response: &Arc<WatchResponse>,
        through: i64,
        bytes: usize,
    ) -> bool {
        let is_wanted = if !response.events.is_empty() {
            through >= self.next
        } else if through + 1 < self.next {
            // This notification is behind the watcher. A client that resumed from it would get events twice.
            false
        } else if response.watch_id == NO_WATCHER {
            std::mem::take(&mut self.awaits_progress)
        } else {
            self.progress_notify
        };
        if is_wanted
            && !self.inbox.offer(serial, Note::Response(response.clone(), self.next), bytes)
        {
            return false;
        }
        self.next = self.next.max(through + 1);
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

    /// Passes on events or a progress notification. Returns the number of events that sharing has saved.
    pub(super) fn deliver(&mut self, id: u64, response: &Arc<WatchResponse>) -> usize {
        let Some(feed) = self.feeds.get_mut(&id) else { return 0 };
        let revision = response.header.map_or(0, |header| header.revision);
        // A response with history can end before the revision in its header.
        let last = response.events.last().and_then(|event| event.kv.as_ref());
        let through = last.map_or(revision, |kv| kv.mod_revision);
        feed.next = feed.next.max(through + 1);
        feed.is_current = through >= revision;
        feed.reports_progress = true;
        let (bytes, mut slow) = (response.encoded_len(), Vec::new());
        for (watcher, subscriber) in &mut feed.watchers {
            if !subscriber.take(*watcher, response, through, bytes) {
                subscriber.inbox.part(*watcher, Note::Detached(subscriber.next));
                slow.push(*watcher);
            }
        }
        let saved = (feed.watchers.len() - slow.len()).saturating_sub(1) * response.events.len();
        slow.into_iter().for_each(|watcher| self.leave(watcher));
        self.merge(id);
        saved
    }

    /// Hands the watchers of a feed to another feed, if one will bring all their events without delay.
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

    /// Removes a feed. `note` gets the next revision of each of its watchers.
    pub(super) fn end(&mut self, id: u64, note: impl Fn(i64) -> Note) {
        for (watcher, subscriber) in
            self.feeds.remove(&id).into_iter().flat_map(|feed| feed.watchers)
        {
            self.places.remove(&watcher);
            subscriber.inbox.part(watcher, note(subscriber.next));
        }
    }
}
