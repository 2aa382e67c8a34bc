//! Checks that an event's kind, value, revisions, version and lease match the committed log. etcd's robustness tests
//! check part of this in `validateIsCreate`.

use super::recorded::Recorded;
use super::{Checked, Due, compacted};
use crate::history::KvEvent;

pub(super) fn check(recorded: Recorded<'_>, event: &KvEvent, due: Due<'_>) -> Checked {
    if compacted::is_it(event, due) {
        return Ok(());
    }
    let (_, change) = due;
    let text =
        format!("got {:?} {}, but it was {:?} {}", event.kind, event.kv, change.kind, change.kv);
    Err(recorded.breaks("FIELDS", &text))
}
