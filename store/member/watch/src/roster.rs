//! The watchers of one stream.
//!
//! A client may open 100,000 watchers on one stream. After every message, the stream's task asks questions such as
//! whether any watcher wants progress notifications, so answering must not iterate over all watchers. The exception is
//! [`Roster::take_silent`], which runs only once per notification interval.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;

use super::watcher::Watcher;

/// The watchers of a stream by `watch_id`. Tests use another type for `W` to count accesses.
#[derive(Debug)]
pub(super) struct Roster<W = Arc<Watcher>> {
    watchers: BTreeMap<i64, W>,
    /// Start revision and id of each watcher that has a start revision.
    starts: BTreeSet<(i64, i64)>,
    /// The watchers that want progress notifications. `true` means that the watcher got events since the last
    /// [`Roster::take_silent`].
    notified: BTreeMap<i64, bool>,
    /// The memory of the watchers.
    pub(super) bytes: usize,
}

impl<W> Default for Roster<W> {
    fn default() -> Self {
        Self {
            watchers: BTreeMap::new(),
            starts: BTreeSet::new(),
            notified: BTreeMap::new(),
            bytes: 0,
        }
    }
}

impl<W: Deref<Target = Watcher>> Roster<W> {
    pub(super) fn insert(&mut self, watcher: W) {
        let (id, start, wants_progress) = key(&watcher);
        self.bytes += watcher.memory_bytes();
        let replaced = self.watchers.insert(id, watcher);
        assert!(replaced.is_none(), "watcher {id} is already there");
        if start != 0 {
            self.starts.insert((start, id));
        }
        if wants_progress {
            self.notified.insert(id, false);
        }
    }

    /// Returns whether the watcher existed.
    pub(super) fn remove(&mut self, watch_id: i64) -> bool {
        let Some(watcher) = self.watchers.remove(&watch_id) else { return false };
        let (id, start, _) = key(&watcher);
        self.bytes -= watcher.memory_bytes();
        self.starts.remove(&(start, id));
        self.notified.remove(&id);
        let listed = self.starts.len().max(self.notified.len());
        assert!(listed <= self.watchers.len(), "a removed watcher is still listed");
        true
    }

    pub(super) fn contains(&self, watch_id: i64) -> bool {
        self.watchers.contains_key(&watch_id)
    }

    pub(super) fn len(&self) -> usize {
        self.watchers.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.watchers.is_empty()
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = i64> {
        self.watchers.keys().copied()
    }

    /// The highest start revision of all watchers, or 0 if no watcher has one.
    pub(super) fn latest_start(&self) -> i64 {
        self.starts.last().map_or(0, |(start, _)| *start)
    }

    /// Whether at least one watcher wants progress notifications.
    pub(super) fn wants_progress(&self) -> bool {
        !self.notified.is_empty()
    }

    /// Records that the watcher got events, so that it needs no progress notification in this interval.
    pub(super) fn told(&mut self, watch_id: i64) {
        if let Some(told) = self.notified.get_mut(&watch_id) {
            *told = true;
        }
    }

    /// Returns the ids and start revisions of the watchers that want progress notifications and got no events since the
    /// last call.
    pub(super) fn take_silent(&mut self) -> Vec<(i64, i64)> {
        let mut silent = Vec::new();
        for (id, told) in &mut self.notified {
            if !std::mem::take(told) {
                silent.push((*id, self.watchers[id].interest.start_revision));
            }
        }
        silent
    }
}

fn key(watcher: &Watcher) -> (i64, i64, bool) {
    (watcher.id.watch, watcher.interest.start_revision, watcher.interest.progress_notify)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::rc::Rc;

    use super::*;
    use crate::{Interest, KeyRange, WatcherId};

    /// Counts how often a watcher is accessed.
    struct Counted {
        watcher: Watcher,
        looks: Rc<Cell<u64>>,
    }

    impl Deref for Counted {
        type Target = Watcher;

        fn deref(&self) -> &Watcher {
            self.looks.set(self.looks.get() + 1);
            &self.watcher
        }
    }

    fn watcher(watch: i64, start_revision: i64, progress_notify: bool) -> Watcher {
        let interest = Interest {
            range: KeyRange::Key("k".into()),
            start_revision,
            puts: true,
            deletes: true,
            prev_kv: false,
            progress_notify,
            fragment: false,
        };
        Watcher { id: WatcherId { stream: 0, watch }, interest }
    }

    #[test]
    fn a_stream_looks_at_each_watcher_a_fixed_number_of_times() {
        const COUNT: i64 = 10_000;
        let looks = Rc::new(Cell::new(0));
        let mut roster = Roster::default();
        for id in 0..COUNT {
            roster.insert(Counted { watcher: watcher(id, id, id % 2 == 0), looks: looks.clone() });
            assert!(roster.wants_progress() && roster.contains(id) && !roster.is_empty());
            assert_eq!(roster.latest_start(), id);
            roster.told(id);
        }
        assert!(looks.get() <= 2 * COUNT.unsigned_abs(), "{} looks to insert", looks.get());
        looks.set(0);
        for id in (0..COUNT).rev() {
            assert_eq!(roster.latest_start(), id);
            assert!(roster.remove(id));
        }
        assert!(looks.get() <= 2 * COUNT.unsigned_abs(), "{} looks to remove", looks.get());
        assert!(roster.is_empty() && !roster.wants_progress());
    }

    #[test]
    fn only_watchers_without_recent_events_are_due_a_progress_notification() {
        let mut roster = Roster::default();
        for (id, start, progress_notify) in [(1, 0, true), (2, 7, true), (3, 0, false)] {
            roster.insert(Arc::new(watcher(id, start, progress_notify)));
        }
        roster.told(1);
        roster.told(3);
        roster.told(4);
        assert_eq!(roster.take_silent(), [(2, 7)]);
        assert_eq!(roster.take_silent(), [(1, 0), (2, 7)]);
        assert!(roster.remove(2) && !roster.remove(2));
        assert_eq!(roster.take_silent(), [(1, 0)]);
    }
}
