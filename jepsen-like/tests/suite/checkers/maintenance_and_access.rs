//! Tests the checkers for hashes, snapshots, alarms and access control.

use jepsen_like::checker::Verdict;
use jepsen_like::history::{
    AccessLine, AccessRecord, AlarmKind, Event, History, KeyValue, MaintenanceLine,
    MaintenanceRecord, MemberId, Micros, Refusal, RefusalKind,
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

#[test]
fn hashes_of_the_same_revision_range_must_match() {
    let told = |hashes: &[(MemberId, i64, i64, u32)]| {
        let mut told = HistoryBuilder::default();
        for &(member, compacted, revision, hash) in hashes {
            let time = told.tick();
            let record = MaintenanceRecord::Hash { revision, compacted, hash };
            let line = MaintenanceLine { time, called: time, member, record };
            told.history.push(Event::Upkeep(line));
        }
        told
    };
    let report = told(&[(1, -1, 9, 5), (2, -1, 9, 5), (1, 4, 9, 6), (3, -1, 8, 7)]).check();
    assert_eq!(report.verdict("hashes"), Some(&Verdict::Pass));
    let words = ["member 1", "member 3", "revision 9", "00000006", "00000007"];
    told(&[(1, 4, 9, 6), (2, -1, 9, 5), (3, 4, 9, 7)]).breaks("hashes", "SAME_HASH", &words);
}

#[test]
fn nothing_is_written_while_the_alarm_is_active() {
    let kind = AlarmKind::NoSpace;
    let upkeep =
        |called, time, record| Event::Upkeep(MaintenanceLine { time, called, member: 1, record });
    let listed = |active| upkeep(10, 20, MaintenanceRecord::Alarms { active });
    let disarmed =
        |called, time, done| upkeep(called, time, MaintenanceRecord::Disarmed { kind, done });
    for (events, put_at, expected) in [
        (vec![listed(vec![kind])], 30, Some("REFUSED_WHILE_ACTIVE")),
        (vec![listed(vec![kind])], 15, None),
        (vec![listed(vec![])], 30, None),
        (vec![listed(vec![kind]), disarmed(25, 27, true)], 30, None),
        (vec![listed(vec![kind]), disarmed(25, 27, true)], 22, Some("REFUSED_WHILE_ACTIVE")),
        // The request to disarm the alarm got no response. It may have taken effect after the alarm was listed, so the
        // write is legal.
        (vec![disarmed(1, 5, false), listed(vec![kind])], 30, None),
        (vec![disarmed(1, 5, true), listed(vec![kind])], 30, Some("REFUSED_WHILE_ACTIVE")),
    ] {
        let told = events.into_iter().fold(HistoryBuilder::default(), HistoryBuilder::event);
        let told = told.wait(put_at - 1).ok(put("k", "1"), done(2));
        assert_eq!(told.broken("alarms"), expected, "{:?}", told.history);
    }
}

#[test]
fn a_nospace_alarm_must_not_refuse_deletions() {
    let refused = |kind: RefusalKind| HistoryBuilder::default().fail(delete("k"), kind);
    assert_eq!(refused(RefusalKind::NoSpace).broken("alarms"), Some("ALLOWED_IS_DONE"));
    assert_eq!(refused(RefusalKind::Corrupt).broken("alarms"), None);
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
