//! Agreement: all watches report the same content for the same change, whichever member serves them
//! (etcd's robustness tests merge and compare the events of all clients: `mergeWatchEventHistory`).

use std::collections::{BTreeMap, HashMap};

use super::{Violation, violation};
use crate::history::{Blob, KvEvent, KvEventKind, WatchId, WatchLine, WatchRecord};

/// Checks that all watches received the same key-value for the same key, revision and event type.
pub(super) fn check(watches: &BTreeMap<WatchId, Vec<&WatchLine>>) -> Option<Violation> {
    let mut first: HashMap<(i64, &Blob, KvEventKind), (&KvEvent, WatchId)> = HashMap::new();
    for line in watches.values().flatten() {
        let WatchRecord::Events { events, .. } = &line.record else { continue };
        for event in events {
            let change = (event.kv.mod_revision, &event.kv.key, event.kind);
            let (other, watch) = *first.entry(change).or_insert((event, line.watch));
            if other.kv != event.kv {
                let text = format!("got {}, but watch {watch} got {}", event.kv, other.kv);
                return Some(violation("AGREEMENT", line, &text));
            }
        }
    }
    None
}
