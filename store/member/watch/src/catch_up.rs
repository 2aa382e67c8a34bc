//! Lets the lagging watchers of a stream catch up from the history.

use std::collections::BTreeSet;
use std::sync::Arc;

use detcd_machine::Event;

use super::history::Batch;
use super::queue::{Delivery, Lagging};
use super::range::KeyRange;
use super::subscription::Subscription;

/// A range of revisions to read from the history, including both ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reading {
    /// The lagging watcher that needs the events.
    pub watch_id: i64,
    pub from: i64,
    pub to: i64,
}

/// The watchers for which a batch has all events.
#[derive(Debug)]
pub(super) enum Scope {
    AllKeys,
    Ranges(BTreeSet<KeyRange>),
}

impl Scope {
    fn covers(&self, range: &KeyRange) -> bool {
        match self {
            Self::AllKeys => true,
            Self::Ranges(ranges) => ranges.contains(range),
        }
    }
}

impl Subscription {
    /// Chooses the next read for a lagging watcher. Returns `None` if no watcher lags or the queue is full. Watchers
    /// whose next revision is compacted are cancelled here.
    pub fn next_reading(&mut self) -> Option<Reading> {
        self.feed_kept();
        while self.queue.has_room() {
            let Lagging { watcher, next } = self.queue.lagging_from(self.turn, 1).pop()?;
            let watch_id = watcher.id.watch;
            self.turn = watch_id.wrapping_add(1);
            let compact_revision = self.hub.history().compact_revision();
            if next >= compact_revision {
                return Some(Reading { watch_id, from: next, to: self.hub.revision() });
            }
            self.end_compacted(watch_id, compact_revision);
        }
        None
    }

    /// The distinct ranges of the watchers that can share a reading, in the order of their turns.
    pub(super) fn ranges_near(&self, Reading { watch_id, from, .. }: Reading) -> Vec<KeyRange> {
        let (limits, mut known) = (self.hub.limits(), BTreeSet::new());
        let is_near =
            |next| usize::try_from(next - from).is_ok_and(|it| it < limits.batch_revisions_max);
        let lagging = self.queue.lagging_from(watch_id, limits.batch_watchers_max);
        let ranges =
            lagging.iter().filter(|it| is_near(it.next)).map(|it| &it.watcher.interest.range);
        ranges.filter(|range| known.insert(*range)).cloned().collect()
    }

    /// Serves further watchers from the last batch if the queue has room again, unless a compaction has reached it.
    fn feed_kept(&mut self) {
        if let Some((reading, batch, scope)) = self.kept.take_if(|_| self.queue.has_room())
            && reading.from >= self.hub.history().compact_revision()
        {
            self.feed_within(Reading { to: self.hub.revision(), ..reading }, batch, scope);
        }
    }

    /// Handles a read that failed because of a compaction: ends all lagging watchers whose next revision is compacted.
    pub fn feed_compacted(&mut self, reading: Reading, compact_revision: i64) {
        let from = reading.from;
        assert!(
            from < compact_revision,
            "revision {from} is refused for a compaction at {compact_revision}"
        );
        for lagging in self.queue.lagging_from(0, usize::MAX) {
            if lagging.next < compact_revision {
                self.end_compacted(lagging.watcher.id.watch, compact_revision);
            }
        }
    }

    /// Queues the past events in `batch` for the lagging watchers that need them, up to `batch_watchers_max` watchers
    /// and `queue_bytes_max` bytes. The watcher for which the batch was read comes first, so that at least this watcher
    /// advances. If the bytes do not suffice for all watchers, the batch is kept for the others.
    pub fn feed(&mut self, reading: Reading, batch: Batch) {
        self.feed_within(reading, batch, Scope::AllKeys);
    }

    pub(super) fn feed_within(&mut self, reading: Reading, batch: Batch, scope: Scope) {
        let Reading { watch_id, from, to } = reading;
        let through = batch.through;
        assert!(from <= through, "a reading from {from} covers only up to {through}");
        assert!(through <= to, "a reading up to {to} covers {through}");
        let is_sorted = batch.revisions.is_sorted_by_key(|(revision, _)| revision);
        assert!(is_sorted, "the events from {from} to {through} are out of order");
        let limits = self.hub.limits();
        let (events, mut bytes) = (EventsByKey::new(&batch), 0);
        let mut caught_up = Vec::new();
        // Watchers that share this batch use up their turns, until one needs another batch.
        let mut is_in_turn = self.turn == watch_id.wrapping_add(1);
        for lagging in self.queue.lagging_from(watch_id, limits.batch_watchers_max) {
            if !(from..=through).contains(&lagging.next)
                || !scope.covers(&lagging.watcher.interest.range)
            {
                is_in_turn = false;
                continue;
            }
            if is_in_turn {
                self.turn = lagging.watcher.id.watch.wrapping_add(1);
            }
            if bytes >= limits.queue_bytes_max {
                self.kept =
                    Some((Reading { watch_id: lagging.watcher.id.watch, from, to }, batch, scope));
                break;
            }
            let delivery = events.select(&lagging, to);
            bytes += delivery.as_ref().map_or(0, Delivery::bytes);
            caught_up.push((Lagging { next: through + 1, ..lagging }, delivery));
        }
        self.hub.hand_over(caught_up);
        self.retry_progress();
    }
}

/// The events of a batch, each with its position and its revision. A watcher finds its own without a look at the others.
struct EventsByKey<'a>(Vec<(usize, (i64, &'a Event))>);

impl<'a> EventsByKey<'a> {
    fn new(batch: &'a Batch) -> Self {
        let events =
            batch.revisions.iter().flat_map(|(at, events)| events.iter().map(|it| (*at, it)));
        let mut events = Vec::from_iter(events.enumerate());
        events.sort_by_key(|(_, (_, event))| &event.kv.key);
        Self(events)
    }

    /// As in etcd, one delivery contains all revisions of the batch.
    fn select(&self, Lagging { watcher, next }: &Lagging, revision: i64) -> Option<Delivery> {
        let range = &watcher.interest.range;
        let later = &self.0[self.0.partition_point(|(_, (_, it))| it.kv.key < range.start())..];
        let inside = &later[..later.partition_point(|(_, (_, it))| range.contains(&it.kv.key))];
        let unseen =
            inside.iter().filter(|(_, (at, it))| at >= next && watcher.wants_kind(it.kind));
        let mut unseen = Vec::from_iter(unseen);
        unseen.sort_unstable_by_key(|(position, _)| *position);
        let events = Vec::from_iter(unseen.iter().map(|(_, (_, event))| (*event).clone()));
        (!events.is_empty()).then(|| Delivery { watcher: Arc::clone(watcher), revision, events })
    }
}
