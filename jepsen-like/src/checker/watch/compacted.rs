//! Events that compaction may have removed. If a transaction changes a key several times, a
//! compaction at the transaction's revision keeps only the last change. So a watch that starts at
//! this revision does not receive the earlier changes (etcd's `keyIndex` keeps the last change of
//! each key at or before the compacted revision).

use super::Due;
use super::recorded::Recorded;
use crate::checker::strict_serializability::Committed;
use crate::history::KvEvent;

/// Whether compaction may have removed this change.
pub(super) fn may_be_gone(recorded: Recorded<'_>, (position, change): Due<'_>) -> bool {
    let revision = change.kv.mod_revision;
    let is_compacted =
        |committed: &Committed<'_>| committed.compactions.may_include(revision, recorded.line.time);
    recorded.committed.filter(|committed| is_compacted(committed)).is_some_and(|committed| {
        let later = committed.state.changes().get(position + 1..).unwrap_or_default();
        let mut same = later.iter().take_while(|later| later.kv.mod_revision == revision);
        same.any(|later| later.kv.key == change.kv.key)
    })
}

pub(super) fn is_it(event: &KvEvent, (_, change): Due<'_>) -> bool {
    change.kind == event.kind && change.kv == event.kv
}
