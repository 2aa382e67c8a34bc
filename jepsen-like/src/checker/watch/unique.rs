//! Unique: "an event will never appear on a watch twice" (etcd's API guarantees; robustness tests,
//! `validateUnique`), including after a resume.
//!
//! A transaction may both put and delete a key, because etcd's duplicate-key check ignores deletions of open-ended
//! ranges. One key then has several events at one revision. Only a comparison with the committed log can distinguish
//! these events from duplicates.

use super::received::Received;
use super::recorded::Recorded;
use super::{Checked, Due};
use crate::history::KvEvent;

pub(super) fn check(
    received: &Received,
    recorded: Recorded<'_>,
    event: &KvEvent,
    due: Option<Due<'_>>,
) -> Checked {
    let (key, revision) = (&event.kv.key, event.kv.mod_revision);
    let is_due = |(_, change): Due<'_>| change.kind == event.kind && change.kv == event.kv;
    let again = received.has_of_last(event) && !recorded.is_online && !due.is_some_and(is_due);
    if again || (revision < received.last && recorded.earlier_has(event)) {
        let text = format!("got the event of {key} at revision {revision} twice");
        return Err(recorded.breaks("UNIQUE", &text));
    }
    Ok(())
}
