//! Finds the watchers of a key without checking all watchers.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use detcd_machine::Event;

use super::interval_tree::IntervalTree;
use super::range::KeyRange;
use super::watcher::{Watcher, WatcherId};

/// The most events that are matched with all watchers at once.
pub(super) const MATCHED_EVENTS_MAX: usize = 256;

/// A watcher that gets revisions when they are published.
#[derive(Debug)]
pub(super) struct Synced {
    pub(super) watcher: Arc<Watcher>,
    /// Events of earlier revisions are not sent to the watcher.
    pub(super) from: i64,
}

type Bucket = BTreeMap<WatcherId, Synced>;

/// The events of one revision, grouped by the watchers that want them, in the order of their ids.
pub(super) type Matches = Vec<(WatcherId, (Arc<Watcher>, Vec<Event>))>;

/// The synced watchers, indexed by key range.
#[derive(Debug, Default)]
pub(super) struct Index {
    keys: BTreeMap<Bytes, Bucket>,
    spans: IntervalTree<Bucket>,
    watchers: BTreeMap<WatcherId, Arc<Watcher>>,
}

impl Index {
    pub(super) fn insert(&mut self, synced: Synced) {
        let (id, watcher) = (synced.watcher.id, Arc::clone(&synced.watcher));
        let replaced = match &watcher.interest.range {
            KeyRange::Key(key) => self.keys.entry(key.clone()).or_default().insert(id, synced),
            KeyRange::Span(span) => self.spans.entry(span).insert(id, synced),
        };
        self.watchers.insert(id, watcher);
        assert!(replaced.is_none(), "watcher {id:?} is synced twice");
    }

    pub(super) fn remove(&mut self, id: WatcherId) -> Option<Synced> {
        assert!(self.keys.len() <= self.watchers.len(), "the index keeps a key without watchers");
        let watcher = self.watchers.remove(&id)?;
        match &watcher.interest.range {
            KeyRange::Key(key) => {
                let bucket = self.keys.get_mut(key)?;
                let synced = bucket.remove(&id);
                if bucket.is_empty() {
                    self.keys.remove(key);
                }
                synced
            }
            KeyRange::Span(span) => {
                let bucket = self.spans.get_mut(span)?;
                let synced = bucket.remove(&id);
                if bucket.is_empty() {
                    self.spans.remove(span);
                }
                synced
            }
        }
    }

    pub(super) fn take(&mut self) -> Vec<Synced> {
        let ids: Vec<_> = self.watchers.keys().copied().collect();
        ids.into_iter().filter_map(|id| self.remove(id)).collect()
    }

    pub(super) fn watchers(&self) -> impl Iterator<Item = Arc<Watcher>> {
        self.watchers.values().cloned()
    }

    pub(super) fn len(&self) -> usize {
        self.watchers.len()
    }

    /// Finds the watchers that want events of `revision`, and the events that each of them wants.
    pub(super) fn matches(&self, revision: i64, events: &[Event]) -> Matches {
        let mut wanted: Vec<(WatcherId, &Arc<Watcher>, &Event)> = Vec::new();
        let mut buckets: Vec<&Bucket> = Vec::new();
        for event in events {
            buckets.extend(self.keys.get(&event.kv.key));
            self.spans.around(&event.kv.key, &mut |bucket| buckets.push(bucket));
            for (id, synced) in buckets.drain(..).flatten() {
                if revision >= synced.from && synced.watcher.wants_kind(event.kind) {
                    wanted.push((*id, &synced.watcher, event));
                }
            }
        }
        // The sort must be stable, so that the events of a watcher keep their order.
        wanted.sort_by_key(|(id, ..)| *id);
        let mut matches = Matches::new();
        for same_watcher in wanted.chunk_by(|one, next| one.0 == next.0) {
            let (id, watcher, _) = same_watcher[0];
            let events = same_watcher.iter().map(|&(_, _, event)| event.clone()).collect();
            matches.push((id, (Arc::clone(watcher), events)));
        }
        matches
    }

    /// Like [`Self::matches`], but returns only the part of `events` in which each watcher's events lie.
    pub(super) fn spans(
        &self,
        revision: i64,
        events: &[Event],
    ) -> Vec<(Arc<Watcher>, Range<usize>)> {
        let mut spans = BTreeMap::new();
        for (start, chunk) in
            (0..).step_by(MATCHED_EVENTS_MAX).zip(events.chunks(MATCHED_EVENTS_MAX))
        {
            for (id, (watcher, _)) in self.matches(revision, chunk) {
                spans.entry(id).or_insert((watcher, start..start)).1.end = start + chunk.len();
            }
        }
        spans.into_values().collect()
    }
}
