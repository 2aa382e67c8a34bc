//! Checks the `prev_kv` of events (`prev_kv` of `WatchCreateRequest`; robustness tests, `validatePrevKV`). If the watch
//! asked for it, each event must carry the key's previous state, unless that state is compacted. If the watch did not
//! ask for it, no event may carry it.

use super::received::Received;
use super::recorded::Recorded;
use super::{Checked, Due};
use crate::history::{KeyValue, KvEvent};

pub(super) fn check(
    received: &Received,
    recorded: Recorded<'_>,
    event: &KvEvent,
    (position, _): Due<'_>,
) -> Checked {
    let Some(committed) = recorded.committed else { return Ok(()) };
    if !received.prev_kv && event.prev_kv.is_none() {
        return Ok(());
    }
    let right = committed.state.before(position).filter(|_| received.prev_kv);
    let given = event.prev_kv.as_ref();
    if right == given {
        return Ok(());
    }
    let revision = event.kv.mod_revision;
    let compacted = committed.compactions.possible_by(recorded.line.time) >= revision;
    if given.is_none() && compacted {
        return Ok(());
    }
    let show = |kv: Option<&KeyValue>| kv.map_or("nothing".to_owned(), ToString::to_string);
    let text = format!(
        "the event of {} at revision {revision} has {} as the key before it, which was {}",
        event.kv.key,
        show(given),
        show(right)
    );
    Err(recorded.breaks("PREV_KV", &text))
}
