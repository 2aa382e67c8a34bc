//! Finds the row that each change replaces, for counts that follow the history.

use std::collections::BTreeMap;

use bytes::Bytes;
use detcd_machine::{Event, EventKind, Revision};
use detcd_watch::Batch;

/// The events of the selected keys, each with the row that it replaces as `prev`.
///
/// A watcher gets the row from before the whole transaction instead. The two differ if a transaction puts a key and
/// then deletes it, which a range without an end allows. No revision of `batch` may be compacted.
pub(super) fn changes(batch: Batch, is_selected: impl Fn(&Bytes) -> bool) -> Vec<Event> {
    let mut changes = Vec::new();
    for (main, events) in batch.revisions {
        let mut written = BTreeMap::new();
        for (sub, event) in (0..).zip(events).filter(|(_, event)| is_selected(&event.kv.key)) {
            let prev = written.remove(&event.kv.key).or(event.prev);
            if event.kind == EventKind::Put {
                written.insert(event.kv.key.clone(), Revision { main, sub });
            }
            changes.push(Event { prev, ..event });
        }
    }
    changes
}
