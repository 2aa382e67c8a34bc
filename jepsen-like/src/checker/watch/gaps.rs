//! Detects gaps in a watch: committed changes that the watch skipped.
//!
//! A skipped event can violate several guarantees. The more specific guarantees, such as `ORDERED` and `RESUMABLE`, are
//! checked first. `RELIABLE` is reported if none of them applies.

use super::received::Received;
use super::recorded::Recorded;
use super::{Checked, Due, Violation, atomic, ordered, phantom, reliable, resumable, txn_order};
use crate::history::KvEvent;

/// Checks that the watch skipped nothing before `event`: the event must have the key and revision of `due`, the next
/// expected change. Returns that change.
pub(super) fn none_before_event<'a>(
    received: &Received,
    recorded: Recorded<'_>,
    event: &KvEvent,
    due: Option<Due<'a>>,
) -> Result<Due<'a>, Violation> {
    let is_event = |(_, change): &Due<'_>| {
        change.kv.mod_revision == event.kv.mod_revision && change.kv.key == event.kv.key
    };
    if let Some(change) = due.filter(is_event) {
        return Ok(change);
    }
    let due = phantom::is_of_the_log(recorded, event, due)?;
    txn_order::check(recorded, event, due)?;
    ordered::leaves_nothing_for_later(recorded, event, due)?;
    resumable::first_is_the_first_due(received, recorded, event, due)?;
    Err(reliable::misses_one(recorded, event, due))
}

/// Checks that a response contains all events of its last revision. `due` is the next change that
/// the watch must receive after `events`.
pub(super) fn none_in_last_revision(
    received: &Received,
    recorded: Recorded<'_>,
    events: &[KvEvent],
    due: Option<Due<'_>>,
) -> Checked {
    match due {
        Some(rest) if !events.is_empty() && rest.1.kv.mod_revision == received.last => {
            atomic::check(recorded, rest)?;
            Err(reliable::misses_the_rest(recorded, rest))
        }
        Some(_) | None => Ok(()),
    }
}
