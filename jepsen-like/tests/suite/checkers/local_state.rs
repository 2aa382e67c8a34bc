//! Tests the checker that compares responses and snapshots with the member's applied state.

use jepsen_like::checker::Verdict;
use jepsen_like::history::{Applied, Event, MaintenanceRecord, RangeRequest, RefusalKind, Request};
use jepsen_like::observation::Fact;

use crate::checkers::support::builder::{
    HistoryBuilder, compact, compacted, done, first_value, kv, put,
};

fn applied(mut example: HistoryBuilder, revision: i64) -> HistoryBuilder {
    let (time, index) = (example.tick(), revision.unsigned_abs());
    let tap = Applied { time, member: 1, index, term: 1, revision, digest: index, op: None };
    example.event(Event::Applied(tap))
}

/// A put that the member applies and then acknowledges.
fn written(mut example: HistoryBuilder, value: &str, revision: i64) -> HistoryBuilder {
    let op = example.call(put("k", value));
    let mut example = applied(example, revision);
    example.answer(op, done(revision));
    example
}

fn local_read(revision: i64) -> Request {
    let key = "k".into();
    Request::Range(RangeRequest { key, revision, serializable: true, ..RangeRequest::default() })
}

fn first_write() -> HistoryBuilder {
    written(HistoryBuilder::default(), "1", 2)
}

fn snapshot_of_first_write(example: HistoryBuilder) -> HistoryBuilder {
    example.upkeep(MaintenanceRecord::Snapshot { revision: 2, kvs: vec![kv("k", "1", [2, 2, 1])] })
}

#[test]
fn a_snapshot_may_lack_a_write_that_the_member_has_lost_in_a_restart() {
    snapshot_of_first_write(first_write()).is_legal();
    snapshot_of_first_write(applied(written(first_write(), "2", 3), 2)).is_legal();
}

#[test]
fn a_new_member_may_answer_at_the_address_of_a_stopped_one() {
    let report = first_write().observed(Fact::Stopped).ok(put("k", "2"), done(3)).check();
    assert_eq!(report.verdict("local_state"), Some(&Verdict::Pass));
}

#[test]
fn a_local_read_must_respect_the_compaction_of_its_member_until_a_restart() {
    let compacted = || written(first_write(), "2", 3).ok(compact(3), compacted(3));
    let read =
        |example: HistoryBuilder| example.ok(local_read(2), first_value(3)).broken("local_state");
    assert_eq!(read(compacted()), Some("LOCAL_READ"));
    assert_eq!(read(applied(compacted().observed(Fact::Stopped), 3)), None);
}

#[test]
fn a_local_read_may_refuse_a_revision_that_its_member_lacks() {
    first_write().fail(local_read(3), RefusalKind::FutureRevision).is_legal();
}

/// For each guarantee, a history that violates it.
pub(crate) fn falsified() -> Vec<(&'static str, HistoryBuilder)> {
    vec![
        ("APPLIED_FIRST", applied(first_write().ok(put("k", "2"), done(3)), 3)),
        ("LOCAL_READ", first_write().fail(local_read(2), RefusalKind::FutureRevision)),
        ("FRESH_SNAPSHOT", snapshot_of_first_write(written(first_write(), "2", 3))),
    ]
}
