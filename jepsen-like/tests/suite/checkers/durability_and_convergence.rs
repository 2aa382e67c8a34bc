//! Tests the checkers that look at the end of a run: durability, convergence and validity.

use jepsen_like::checker::{Minimum, Options, Verdict, check};
use jepsen_like::history::{Applied, Event, History};
use jepsen_like::observation::{Fact, Observation};

use crate::checkers::support::builder::{
    HistoryBuilder, done, first_value, get, put, second_value,
};

fn begin() -> HistoryBuilder {
    HistoryBuilder::two_puts().healed()
}

fn tap(member: u64, index: u64, revision: i64, digest: u64) -> Event {
    Event::Applied(Applied { time: 90, member, index, term: 1, revision, digest, op: None })
}

#[test]
fn acknowledged_writes_are_there_at_the_end() {
    begin().ok(get("k"), second_value(3)).is_legal();
    begin().event(tap(1, 7, 3, 0)).is_legal();
}

#[test]
fn an_acknowledged_write_that_no_read_finds_is_lost() {
    begin().ok(get("k"), first_value(2)).breaks(
        "durability",
        "LOST",
        &["put(k=2) by operation 2", "acknowledged with revision 3", "found only revision 2"],
    );
    begin().ok(get("k"), first_value(3)).breaks(
        "durability",
        "LOST",
        &["get(k)", "differs from what was acknowledged", "k=2"],
    );
}

#[test]
fn durability_is_inconclusive_if_faults_never_end() {
    let report = HistoryBuilder::default().ok(put("k", "1"), done(2)).check();
    assert!(matches!(report.verdict("durability"), Some(Verdict::Inconclusive { .. })));
}

#[test]
fn members_with_different_states_are_reported() {
    begin().event(tap(1, 7, 3, 5)).event(tap(2, 7, 3, 5)).is_legal();
    for (revision, digest, words) in [(3, 6, "digest"), (4, 5, "revision 3 and revision 4")] {
        let told = begin().event(tap(1, 7, 3, 5)).event(tap(2, 7, revision, digest));
        told.breaks("convergence", "SAME_STATE", &["members 1 and 2", "index 7", words]);
    }
}

#[test]
fn a_revision_that_goes_back_is_reported() {
    begin().event(tap(1, 7, 3, 5)).event(tap(1, 8, 3, 6)).is_legal();
    begin().event(tap(1, 6, 2, 4)).event(tap(2, 7, 3, 5)).is_legal();
    let words = ["index 6 left member 2 at revision 4", "index 7 member 1 at revision 3"];
    // The violation must be found whichever member reports first.
    let (before, after) = (tap(2, 6, 4, 4), tap(1, 7, 3, 5));
    for [first, second] in [[before.clone(), after.clone()], [after, before]] {
        begin().event(first).event(second).breaks("convergence", "MONOTONIC_REVISION", &words);
    }
    // The decrease from index 4 to index 9 must be found, although no member reported the indexes between them.
    begin().event(tap(1, 4, 3, 4)).event(tap(1, 9, 2, 5)).breaks(
        "convergence",
        "MONOTONIC_REVISION",
        &["index 4", "index 9"],
    );
}

/// Member 2 is one entry behind, 30 seconds after the faults have ended.
fn behind() -> HistoryBuilder {
    begin().event(tap(1, 7, 3, 5)).event(tap(2, 6, 3, 4)).wait(30_000_000)
}

#[test]
fn members_that_stay_behind_after_healing_are_reported() {
    let told = behind().observed(Fact::Voted { term: 1, candidate: 1 });
    let time = told.history.events.last().unwrap().time();
    told.clone().breaks(
        "convergence",
        "SAME_END",
        &["member 2 has applied only index 6", "member 1 index 7"],
    );
    let stopped = Event::Observed(Observation { time, member: 2, fact: Fact::Stopped });
    told.event(stopped).is_legal();
}

#[test]
fn a_run_without_answers_is_inconclusive_never_a_pass() {
    let report = check(&History::default(), &Options::default());
    assert_eq!(report.violations().count(), 0);
    let verdict = report.verdict("validity");
    assert!(matches!(verdict, Some(Verdict::Inconclusive { .. })), "{verdict:?}");
}

#[test]
fn a_missed_minimum_is_inconclusive_and_named_in_the_reason() {
    let minimum = Minimum { watch_events: 1, ..Minimum::default() };
    let options = Options { minimum, ..Options::default() };
    let report = check(&begin().history, &options);
    match report.verdict("validity") {
        Some(Verdict::Inconclusive { reason }) => {
            assert!(reason.contains("0 watch events"), "{reason}")
        }
        other => panic!("{other:?}"),
    }
}

/// A history in which an acknowledged write is lost.
pub(crate) fn lost() -> HistoryBuilder {
    begin().event(tap(1, 7, 2, 0))
}

/// For each convergence guarantee, a history that violates it.
pub(crate) fn diverged() -> Vec<(&'static str, HistoryBuilder)> {
    let back = begin().event(tap(1, 7, 3, 5)).event(tap(1, 8, 2, 6)).event(tap(1, 9, 3, 7));
    vec![
        ("SAME_STATE", begin().event(tap(1, 7, 3, 5)).event(tap(2, 7, 3, 6))),
        ("MONOTONIC_REVISION", back),
        ("SAME_END", behind().ok(get("k"), second_value(3))),
    ]
}
