//! Lets the lagging watchers of a stream catch up from the history.

use std::sync::Arc;

use super::history::Batch;
use super::queue::{Delivery, Lagging};
use super::subscription::Subscription;

/// A range of revisions to read from the history, including both ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reading {
    /// The lagging watcher that needs the events.
    pub watch_id: i64,
    pub from: i64,
    pub to: i64,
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

    /// Serves further watchers from the last batch if the queue has room again, unless a compaction has reached it.
    fn feed_kept(&mut self) {
        if let Some((reading, batch)) = self.kept.take_if(|_| self.queue.has_room())
            && reading.from >= self.hub.history().compact_revision()
        {
            self.feed(Reading { to: self.hub.revision(), ..reading }, batch);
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
        let Reading { watch_id, from, to } = reading;
        let through = batch.through;
        assert!(from <= through, "a reading from {from} covers only up to {through}");
        assert!(through <= to, "a reading up to {to} covers {through}");
        let is_sorted = batch.revisions.is_sorted_by_key(|(revision, _)| revision);
        assert!(is_sorted, "the events from {from} to {through} are out of order");
        let limits = self.hub.limits();
        let mut bytes = 0;
        let mut caught_up = Vec::new();
        // Watchers that share this batch use up their turns, until one needs another batch.
        let mut is_in_turn = self.turn == watch_id.wrapping_add(1);
        for lagging in self.queue.lagging_from(watch_id, limits.batch_watchers_max) {
            if !(from..=through).contains(&lagging.next) {
                is_in_turn = false;
                continue;
            }
            if is_in_turn {
                self.turn = lagging.watcher.id.watch.wrapping_add(1);
            }
            if bytes >= limits.queue_bytes_max {
                self.kept = Some((Reading { watch_id: lagging.watcher.id.watch, from, to }, batch));
                break;
            }
            let delivery = select(&batch, &lagging, to);
            bytes += delivery.as_ref().map_or(0, Delivery::bytes);
            caught_up.push((Lagging { next: through + 1, ..lagging }, delivery));
        }
        self.hub.hand_over(caught_up);
        self.retry_progress();
    }
}

/// Selects the events for a watcher. As in etcd, one delivery contains all revisions of the batch.
fn select(batch: &Batch, lagging: &Lagging, revision: i64) -> Option<Delivery> {
    let watcher = Arc::clone(&lagging.watcher);
    let unseen = batch.revisions.iter().filter(|(revision, _)| *revision >= lagging.next);
    let events: Vec<_> = unseen
        .flat_map(|(_, events)| events)
        .filter(|event| watcher.wants(event))
        .cloned()
        .collect();
    (!events.is_empty()).then_some(Delivery { watcher, revision, events })
}
