//! Tests that the checker finds violations of the watch guarantees, and accepts similar legal histories.

use jepsen_like::history::{KvEvent, WatchFilter, WatchRecord};

use crate::checkers::support::builder::{
    HistoryBuilder, compact, compacted, created, delete, delete_event, delete_from, deleted, done,
    kv, put, put_event, txn, txn_done,
};

const CHECKER: &str = "watch";

/// A history with one watch of all keys. Revisions 2 and 4 put `a`, revision 3 puts `b`, and revision 5 deletes `a`.
fn begin() -> HistoryBuilder {
    HistoryBuilder::default()
        .watch_all(1, 0, 1)
        .ok(put("a", "1"), done(2))
        .ok(put("b", "2"), done(3))
        .ok(put("a", "3"), done(4))
        .ok(delete("a"), deleted(5, 1))
}

fn a2() -> KvEvent {
    put_event(kv("a", "1", [2, 2, 1]))
}

fn b3() -> KvEvent {
    put_event(kv("b", "2", [3, 3, 1]))
}

fn a4() -> KvEvent {
    put_event(kv("a", "3", [4, 2, 2]))
}

fn a5() -> KvEvent {
    delete_event("a", 5)
}

fn resumed(start_revision: i64) -> WatchRecord {
    WatchRecord::Resumed { start_revision, revision: 5 }
}

fn broken() -> WatchRecord {
    WatchRecord::Broken { reason: "reset".to_owned() }
}

fn progress(revision: i64) -> WatchRecord {
    WatchRecord::Progress { revision }
}

fn canceled(compact_revision: i64) -> WatchRecord {
    WatchRecord::Canceled { compact_revision, reason: String::new(), asked: false }
}

#[test]
fn every_event_once_in_order_is_legal() {
    begin()
        .events(1, 5, vec![a2(), b3()])
        .watch(1, progress(3))
        .watch(1, broken())
        .watch(1, resumed(4))
        .events(1, 5, vec![a4(), a5()])
        .watch(1, progress(5))
        .is_legal();
}

#[test]
fn a_resume_that_steps_over_an_event_is_reported() {
    let resumed_at = |start| {
        let told = begin().events(1, 5, vec![a2()]).watch(1, broken());
        told.watch(1, resumed(start)).events(1, 5, vec![a4(), a5()])
    };
    resumed_at(4).breaks(CHECKER, "RESUMABLE", &["resumed at revision 4", "b at revision 3"]);
    resumed_at(3).breaks(CHECKER, "RESUMABLE", &["b at revision 3 was due"]);
}

#[test]
fn a_wrong_delivery_is_reported_with_its_event_or_revision() {
    let events = |events| begin().events(1, 5, events);
    let interrupted = events(vec![a2(), b3()]).watch(1, broken()).watch(1, resumed(4));
    let caught_up = events(vec![a2(), b3(), a4(), a5()]).watch(1, progress(5));
    let header_below_events = begin().events(1, 1, vec![a2()]);
    let never_committed = put_event(kv("c", "9", [3, 3, 1]));
    let ahead = HistoryBuilder::default().watch_all(1, 0, 1).watch(1, progress(2));
    let unconfirmed = HistoryBuilder::default().ok(put("a", "1"), done(2));
    let unrequested_prev_kv = KvEvent { prev_kv: Some(kv("a", "1", [2, 2, 1])), ..a4() };
    for (told, guarantee, words) in [
        (interrupted.events(1, 5, vec![b3(), a4()]), "UNIQUE", &["b at revision 3 twice"][..]),
        (caught_up.watch(1, progress(4)), "BOOKMARKABLE", &["from revision 5 to 4"]),
        (header_below_events, "BOOKMARKABLE", &["revision 2 under a header of revision 1"]),
        (events(vec![delete_event("a", 2)]), "FIELDS", &["got Delete", "was Put"]),
        (apart(begin()), "FIELDS", &["watch 2", "a=other", "a=1"]),
        (events(vec![a2(), never_committed]), "PHANTOM", &["c at revision 3", "nothing committed"]),
        (ahead.ok(put("a", "1"), done(2)), "PHANTOM", &["told of revision 2", "at most 1"]),
        (unconfirmed.events(1, 2, vec![a2()]), "CREATED_FIRST", &["before the confirmation"]),
        (events(vec![a2(), b3(), unrequested_prev_kv]), "PREV_KV", &["was nothing"]),
        (both().events(1, 2, vec![b2()]), "RELIABLE", &["a at revision 2 is missing"]),
    ] {
        told.breaks(CHECKER, guarantee, words);
    }
}

#[test]
fn an_event_that_is_filtered_out_is_reported() {
    let only = |filter| {
        let created = created("a", "", 1, false, vec![filter], 2);
        HistoryBuilder::default().ok(put("a", "1"), done(2)).watch(1, created)
    };
    only(WatchFilter::NoDelete).events(1, 2, vec![a2()]).is_legal();
    only(WatchFilter::NoPut).events(1, 2, vec![a2()]).breaks(CHECKER, "FILTER", &["does not want"]);
    only(WatchFilter::NoDelete).ok(put("b", "2"), done(3)).events(1, 3, vec![a2(), b3()]).breaks(
        CHECKER,
        "FILTER",
        &["Put of b at revision 3"],
    );
}

fn created_with_prev_kv() -> WatchRecord {
    created("a", "", 4, true, Vec::new(), 5)
}

fn with_prev_kv(prev_kv: Option<jepsen_like::history::KeyValue>) -> HistoryBuilder {
    let event = KvEvent { prev_kv, ..a4() };
    begin().watch(2, created_with_prev_kv()).events(2, 5, vec![event])
}

#[test]
fn prev_kv_must_match_the_previous_state() {
    with_prev_kv(Some(kv("a", "1", [2, 2, 1]))).is_legal();
    with_prev_kv(Some(kv("a", "3", [4, 2, 2]))).breaks(
        CHECKER,
        "PREV_KV",
        &["a at revision 4", "a=3 (mod 4", "which was a=1 (mod 2"],
    );
    with_prev_kv(None).breaks(CHECKER, "PREV_KV", &["has nothing as the key before it"]);
}

#[test]
fn prev_kv_may_be_missing_after_compaction() {
    let event = KvEvent { prev_kv: None, ..a4() };
    begin()
        .ok(compact(4), compacted(5))
        .watch(2, created_with_prev_kv())
        .events(2, 5, vec![event])
        .is_legal();
}

#[test]
fn compaction_may_cancel_only_watches_that_need_compacted_revisions() {
    let at = |start: i64| begin().ok(compact(4), compacted(5)).watch_all(2, start, 5);
    at(3).watch(2, canceled(4)).is_legal();
    at(4).watch(2, canceled(4)).breaks(
        CHECKER,
        "CANCEL",
        &["compaction of revision 4", "needs only revision 4"],
    );
    at(3).watch(2, canceled(5)).breaks(CHECKER, "CANCEL", &["revision 5", "at most 4"]);
    at(3).watch(2, canceled(0)).breaks(CHECKER, "CANCEL", &["without a valid reason"]);
    let ended = |reason: &str| {
        let reason = reason.to_owned();
        at(3).watch(2, WatchRecord::Canceled { compact_revision: 0, reason, asked: false })
    };
    ended("etcdserver: permission denied").is_legal();
    ended("the watcher is slow").breaks(CHECKER, "CANCEL", &["without a valid reason"]);
}

#[test]
fn an_event_after_cancellation_is_a_violation() {
    let end = WatchRecord::Canceled { compact_revision: 0, reason: String::new(), asked: true };
    begin().watch(1, end.clone()).is_legal();
    begin().watch(1, end).events(1, 5, vec![a2()]).breaks(CHECKER, "CANCEL", &["after the end"]);
}

/// A history in which one transaction, at revision 2, puts `b` and then `a`.
fn both() -> HistoryBuilder {
    let response = txn_done(2, true, vec![done(2), done(2)]);
    HistoryBuilder::default().watch_all(1, 0, 1).ok(txn([put("b", "1"), put("a", "1")]), response)
}

fn b2() -> KvEvent {
    put_event(kv("b", "1", [2, 2, 1]))
}

#[test]
fn a_revision_in_one_answer_or_its_parts_is_legal() {
    let part = |fragment, event| WatchRecord::Events { revision: 2, fragment, events: vec![event] };
    both().events(1, 2, vec![b2(), a2()]).is_legal();
    both().watch(1, part(true, b2())).watch(1, part(false, a2())).is_legal();
}

#[test]
fn events_older_than_the_grace_period_must_be_delivered() {
    let told = begin().events(1, 5, vec![a2(), b3()]).healed();
    let later = |told: HistoryBuilder| told.wait(30_000_000).ok(put("z", "9"), done(6));
    later(told.clone().events(1, 5, vec![a4(), a5()])).is_legal();
    later(told).breaks(CHECKER, "LIVENESS", &["a at revision 4", "had not come"]);
}

/// Two watches report different events for the same change.
fn apart(told: HistoryBuilder) -> HistoryBuilder {
    let other = put_event(kv("a", "other", [2, 2, 1]));
    told.watch_all(2, 2, 5).events(1, 5, vec![a2()]).events(2, 5, vec![other])
}

/// A history in which one transaction, at revision 2, puts `a` and then deletes all keys.
fn put_and_delete() -> HistoryBuilder {
    let request = txn([put("a", "1"), delete_from("\0")]);
    let response = txn_done(2, true, vec![done(2), deleted(2, 1)]);
    HistoryBuilder::default().watch_all(1, 0, 1).ok(request, response)
}

#[test]
fn a_transaction_may_put_a_key_and_delete_it() {
    let gone = delete_event("a", 2);
    put_and_delete().events(1, 2, vec![a2(), gone.clone()]).is_legal();
    put_and_delete().events(1, 2, vec![a2(), gone.clone(), gone.clone()]).breaks(
        CHECKER,
        "UNIQUE",
        &["a at revision 2 twice"],
    );
    put_and_delete().events(1, 2, vec![gone]).breaks(CHECKER, "FIELDS", &["a"]);
}

#[test]
fn a_put_deleted_by_its_own_transaction_may_be_missing_after_compaction() {
    // Revision 2 puts and deletes `a`, and is then compacted. A watch that starts at revision 2 may miss the put, but
    // must get the deletion (found by the `swarm` simulation, seed 9704081).
    let gone = || delete_event("a", 2);
    let compact_then = |start| put_and_delete().ok(compact(2), compacted(2)).watch_all(2, start, 2);
    compact_then(2).events(2, 2, vec![gone()]).is_legal();
    compact_then(2).events(2, 2, vec![a2(), gone()]).is_legal();
    let whole_is_missing = compact_then(2).ok(put("z", "9"), done(3));
    let z3 = put_event(kv("z", "9", [3, 3, 1]));
    whole_is_missing.events(2, 3, vec![z3]).breaks(CHECKER, "RESUMABLE", &["a at revision 2"]);
    let other = put_event(kv("a", "2", [2, 2, 1]));
    compact_then(2).events(2, 2, vec![other, gone()]).breaks(CHECKER, "FIELDS", &["a=2"]);
}

#[test]
fn an_event_that_compaction_may_remove_can_still_follow_a_progress_notification() {
    let told = put_and_delete().ok(compact(2), compacted(2)).watch(1, progress(1));
    told.events(1, 2, vec![a2(), delete_event("a", 2)]).is_legal();
}

#[test]
fn progress_may_skip_an_event_removed_by_compaction() {
    let created = created("a", "", 2, false, vec![WatchFilter::NoDelete], 2);
    put_and_delete()
        .ok(compact(2), compacted(2))
        .watch(2, created.clone())
        .watch(2, progress(2))
        .is_legal();
    put_and_delete().watch(2, created).watch(2, progress(2)).breaks(
        CHECKER,
        "BOOKMARKABLE",
        &["progress to revision 2"],
    );
}

/// For each guarantee, a history that violates it.
pub(crate) fn falsified() -> Vec<(&'static str, HistoryBuilder)> {
    let started_late = || HistoryBuilder::default().ok(put("a", "1"), done(2)).watch_all(1, 0, 2);
    let events = |events| begin().events(1, 5, events);
    vec![
        ("CREATED_FIRST", begin().watch_all(1, 0, 5)),
        ("FILTER", started_late().events(1, 2, vec![a2()])),
        ("ORDERED", events(vec![a2()]).events(1, 5, vec![a4()]).events(1, 5, vec![b3()])),
        ("UNIQUE", events(vec![a2(), b3()]).events(1, 5, vec![b3()])),
        ("ATOMIC", both().events(1, 2, vec![b2()]).events(1, 2, vec![a2()])),
        ("TXN_ORDER", both().events(1, 2, vec![a2(), b2()])),
        ("RELIABLE", events(vec![a2(), a4()])),
        ("RESUMABLE", events(vec![b3()])),
        ("BOOKMARKABLE", events(vec![a2()]).watch(1, progress(3))),
        ("PREV_KV", with_prev_kv(None)),
        ("FIELDS", events(vec![put_event(kv("a", "1", [2, 2, 9]))])),
        ("PHANTOM", events(vec![a2(), delete_event("c", 3)])),
        ("CANCEL", begin().watch(1, canceled(0))),
        ("LIVENESS", events(vec![a2(), b3()]).healed().wait(30_000_000).ok(put("z", "9"), done(6))),
        // No writes explain the jump to revision 99, so the checker cannot reconstruct the log. It must then find the
        // mismatch by comparing the two watches with each other.
        ("AGREEMENT", apart(begin()).ok(put("z", "9"), done(99))),
    ]
}
