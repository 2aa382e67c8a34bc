//! Records which keys changed at a revision, according to watches. A watch delivers all events of a revision together.
//! So if a key in the watched range has no event, the key did not change at that revision.

use std::collections::BTreeMap;

use crate::history::{Event, History, KvEvent, WatchId, WatchRecord};
use crate::model::{Change, Span};

#[derive(Debug)]
struct Window<'h> {
    span: Span<'h>,
    events: Vec<&'h KvEvent>,
}

#[derive(Debug, Default)]
pub(super) struct DeliveredRevisions<'h> {
    by_revision: BTreeMap<i64, BTreeMap<WatchId, Window<'h>>>,
}

/// A watch without filters, and the fragments of its unfinished response.
struct Open<'h> {
    span: Span<'h>,
    parts: Vec<&'h KvEvent>,
}

impl<'h> DeliveredRevisions<'h> {
    pub(super) fn new(history: &'h History, wanted: &impl Fn(i64) -> bool) -> Self {
        let mut windows = Self::default();
        let mut watches: BTreeMap<WatchId, Open<'h>> = BTreeMap::new();
        for event in &history.events {
            let Event::Watch(line) = event else { continue };
            match &line.record {
                WatchRecord::Created { key, range_end, filters, .. } => {
                    if filters.is_empty() {
                        let span = Span::new(key, range_end);
                        watches.insert(line.watch, Open { span, parts: Vec::new() });
                    }
                }
                WatchRecord::Events { fragment, events, .. } => {
                    let Some(watch) = watches.get_mut(&line.watch) else { continue };
                    watch.parts.extend(events);
                    if !fragment {
                        windows.add(line.watch, watch, wanted);
                    }
                }
                WatchRecord::Resumed { .. } | WatchRecord::Broken { .. } => {
                    if let Some(watch) = watches.get_mut(&line.watch) {
                        watch.parts.clear();
                    }
                }
                WatchRecord::Progress { .. } | WatchRecord::Canceled { .. } => {}
            }
        }
        windows
    }

    fn add(&mut self, id: WatchId, watch: &mut Open<'h>, wanted: &impl Fn(i64) -> bool) {
        for event in watch.parts.drain(..) {
            if wanted(event.kv.mod_revision) {
                let windows = self.by_revision.entry(event.kv.mod_revision).or_default();
                let empty = Window { span: watch.span, events: Vec::new() };
                windows.entry(id).or_insert(empty).events.push(event);
            }
        }
    }

    /// Returns one of `changes` that a watch should have delivered at this revision but did not.
    pub(super) fn unseen<'c>(&self, revision: i64, changes: &'c [Change]) -> Option<&'c Change> {
        let windows = self.by_revision.get(&revision)?;
        changes.iter().find(|change| windows.values().any(|window| window.lacks(change)))
    }

    /// Whether all watches delivered the changes in this order.
    pub(super) fn have_order(&self, revision: i64, changes: &[Change]) -> bool {
        let Some(windows) = self.by_revision.get(&revision) else { return true };
        windows.values().all(|window| {
            let place =
                |event: &&KvEvent| changes.iter().position(|change| change.kv.key == event.kv.key);
            window.events.iter().map(place).is_sorted()
        })
    }
}

impl Window<'_> {
    fn lacks(&self, change: &Change) -> bool {
        let is_it = |event: &&KvEvent| event.kind == change.kind && event.kv.key == change.kv.key;
        self.span.contains(change.kv.key.as_bytes()) && !self.events.iter().any(is_it)
    }
}
