//! Atomic: "a list of events is guaranteed to encompass complete revisions; updates in the same revision over multiple
//! keys will not be split over several lists of events" (etcd's API guarantees; robustness tests, `validateAtomic`). If
//! a member splits a large response, its fragments together count as one list (`fragment` of `WatchResponse`).

use super::recorded::Recorded;
use super::{Checked, Due};

/// Reports `ATOMIC` if the events of one revision were split over several responses. `rest` is an event that this
/// response lacks; the check looks for it in later responses.
pub(super) fn check(recorded: Recorded<'_>, (_, rest): Due<'_>) -> Checked {
    if !recorded.later_has(rest) {
        return Ok(());
    }
    let text = format!(
        "the event of {} at revision {} came in another answer than the first of that revision",
        rest.kv.key, rest.kv.mod_revision
    );
    Err(recorded.breaks("ATOMIC", &text))
}
