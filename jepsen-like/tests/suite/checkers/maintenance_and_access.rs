//! Tests the checkers for hashes, snapshots, alarms and access control.

use jepsen_like::history::{
    AccessLine, AccessRecord, AlarmKind, Event, History, KeyValue, MaintenanceRecord, Micros,
    Refusal, RefusalKind,
};

use crate::checkers::support::builder::{HistoryBuilder, delete, done, kv, put};

fn snapshot(revision: i64, kvs: Vec<KeyValue>) -> HistoryBuilder {
    HistoryBuilder::two_puts().upkeep(MaintenanceRecord::Snapshot { revision, kvs })
}

#[test]
fn a_snapshot_holds_what_was_committed_at_its_revision() {
    snapshot(2, vec![kv("k", "1", [2, 2, 1])]).is_legal();
    let breaks = |kvs, words: &[&str]| snapshot(3, kvs).breaks("snapshots", "SAME_STATE", words);
    breaks(vec![kv("k", "1", [2, 2, 1])], &["member 1 at revision 3", "k=1"]);
    breaks(vec![], &["lacks k"]);
    breaks(vec![kv("k", "2", [3, 2, 2]), kv("l", "0", [3, 3, 1])], &["l, which was not there"]);
    snapshot(4, vec![]).breaks("snapshots", "SAME_STATE", &["ahead", "revision 3"]);
}

/// A history with two different hashes for the same revision.
pub(crate) fn hashes() -> HistoryBuilder {
    let hash = |hash| MaintenanceRecord::Hash { revision: 3, compacted: -1, hash };
    HistoryBuilder::two_puts().upkeep(hash(6)).upkeep(hash(7))
}

/// A history in which a snapshot claims the newest revision but contains an older state.
pub(crate) fn snapshots() -> HistoryBuilder {
    snapshot(3, vec![kv("k", "1", [2, 2, 1])])
}

/// For each alarm guarantee, a history that violates it.
pub(crate) fn alarms() -> Vec<(&'static str, HistoryBuilder)> {
    let active = MaintenanceRecord::Alarms { active: vec![AlarmKind::NoSpace] };
    let written = HistoryBuilder::two_puts().upkeep(active).ok(put("k", "3"), done(4));
    vec![
        ("REFUSED_WHILE_ACTIVE", written),
        ("ALLOWED_IS_DONE", HistoryBuilder::two_puts().fail(delete("k"), RefusalKind::NoSpace)),
    ]
}

/// For each access control guarantee, a history that violates it.
pub(crate) fn access() -> Vec<(&'static str, History)> {
    let line = |time: Micros, record| Event::Access(AccessLine { time, record });
    let user = |op| line(0, AccessRecord::As { op, user: 1 });
    let admitted = HistoryBuilder::two_puts().event(user(2));
    let mut denied = HistoryBuilder::two_puts();
    let (from, to) = (denied.tick(), denied.tick());
    let mut denied = denied
        .event(line(from, AccessRecord::Change { change: 1, user: 1, permits: true }))
        .event(line(to, AccessRecord::Done { change: 1 }));
    let op = denied.call(put("k", "3"));
    let (time, kind) = (denied.tick(), RefusalKind::NotServed);
    let error = Refusal { kind, text: "etcdserver: permission denied".to_owned() };
    let denied = denied.event(user(op)).event(Event::Fail { time, op, error });
    vec![("NOT_ADMITTED_UNPERMITTED", admitted.history), ("NOT_DENIED_PERMITTED", denied.history)]
}
