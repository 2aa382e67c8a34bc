//! Checks for phantom events. Every event must be in the committed log, and must not arrive before the write that
//! caused it was called ("All accessible data is also durable data": etcd's API guarantees, durability).

use super::recorded::Recorded;
use super::{Checked, Due, Violation};
use crate::history::KvEvent;

const GUARANTEE: &str = "PHANTOM";

/// Checks that the watch did not report a revision before the write that created it was called.
pub(super) fn could_be_committed(recorded: Recorded<'_>, revision: i64) -> Checked {
    let Some(committed) = recorded.committed else { return Ok(()) };
    let possible = committed.possible_by(recorded.line.time);
    if revision <= possible {
        return Ok(());
    }
    let text =
        format!("told of revision {revision}, but at most {possible} can have been committed");
    Err(recorded.breaks(GUARANTEE, &text))
}

/// Reports `PHANTOM` if `event` is not in the committed log, or if the watch expects no further change. On success,
/// returns `due`, the next expected change.
pub(super) fn is_of_the_log<'a>(
    recorded: Recorded<'_>,
    event: &KvEvent,
    due: Option<Due<'a>>,
) -> Result<Due<'a>, Violation> {
    let (key, revision) = (&event.kv.key, event.kv.mod_revision);
    let known =
        recorded.committed.map_or(&[][..], |committed| committed.state.changes_at(revision));
    due.filter(|_| known.iter().any(|change| change.kv.key == *key)).ok_or_else(|| {
        let text =
            format!("got an event of {key} at revision {revision}, which nothing committed made");
        recorded.breaks(GUARANTEE, &text)
    })
}
