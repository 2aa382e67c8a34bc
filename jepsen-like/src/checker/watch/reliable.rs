//! Reliable: "a sequence of events will never drop any subsequence of events; if there are events
//! ordered in time as a < b < c, then if the watch receives events a and c, it is guaranteed to
//! receive b" (etcd's API guarantees; robustness tests, `validateReliable`).
//!
//! This check runs last. It reports the skipped events that violate no more specific guarantee.

use super::recorded::Recorded;
use super::{Due, Violation};
use crate::history::KvEvent;

const GUARANTEE: &str = "RELIABLE";

/// Creates the violation for a watch that received `event` but never the earlier change `due`.
pub(super) fn misses_one(recorded: Recorded<'_>, event: &KvEvent, (_, due): Due<'_>) -> Violation {
    recorded.breaks_at(GUARANTEE, event, due)
}

/// Creates the violation for a watch that received only part of a revision. `rest` is a missing
/// change.
pub(super) fn misses_the_rest(recorded: Recorded<'_>, (_, rest): Due<'_>) -> Violation {
    let text = format!(
        "the event of {} at revision {} is missing from its revision",
        rest.kv.key, rest.kv.mod_revision
    );
    recorded.breaks(GUARANTEE, &text)
}
