//! Tests that the checker finds violations of strict serializability, and accepts similar legal histories.

use crate::checkers::support::builder::{
    HistoryBuilder, compact, compacted, delete, delete_from, deleted, done, first_value, found,
    get, get_all, get_at, kv, put, put_event, second_value, txn, txn_done,
};
use jepsen_like::history::{
    Applied, Compare, CompareResult, CompareTarget, Event, PutRequest, Refusal, RefusalKind,
    Request, RequestOp, TxnRequest,
};

const CHECKER: &str = "strict_serializability";

fn example() -> HistoryBuilder {
    HistoryBuilder::default()
}

fn first_put() -> HistoryBuilder {
    example().ok(put("k", "1"), done(2))
}

#[test]
fn a_read_of_the_newest_write_is_legal() {
    first_put()
        .ok(get("k"), first_value(2))
        .ok(delete("k"), deleted(3, 1))
        .ok(delete("k"), deleted(3, 0))
        .ok(get("k"), found(3, vec![]))
        .ok(put("k", "2"), done(4))
        .ok(get_at("k", 2), first_value(4))
        .is_legal();
}

#[test]
fn a_read_older_than_a_concurrent_write_is_legal() {
    let mut told = first_put();
    let write = told.call(put("k", "2"));
    let read = told.call(get("k"));
    told.answer(write, done(3));
    told.answer(read, first_value(2));
    told.is_legal();
}

#[test]
fn a_read_older_than_what_a_watch_had_shown_is_stale() {
    example()
        .watch_all(7, 0, 1)
        .unknown(put("k", "1"))
        .events(7, 2, vec![put_event(kv("k", "1", [2, 2, 1]))])
        .ok(get("k"), found(1, vec![]))
        .breaks(CHECKER, "STALE_READ", &["get(k)", "watch 7 had shown revision 2"]);
}

#[test]
fn a_revision_or_value_that_no_write_explains_is_a_phantom() {
    let ghost = found(2, vec![kv("k", "ghost", [2, 2, 1])]);
    let unwritten = example().unknown(put("k", "1")).ok(get("k"), ghost);
    let refused = example().fail(put("k", "1"), RefusalKind::NotServed).unknown(put("k", "2"));
    let refused_but_found = refused.ok(get("k"), first_value(2));
    // An unknown write cannot explain a revision that was seen before its call.
    let called_too_late = example().ok(put("k", "1"), done(3)).unknown(put("j", "2"));
    for (told, words) in [
        (first_put().ok(get("k"), first_value(3)), &["revision 3", "no writer"][..]),
        (unwritten, &["k=ghost", "no operation wrote that value"]),
        (refused_but_found, &["put(k=1)", "refused", "took effect at revision 2"]),
        (called_too_late, &["revision 2", "no operation explains it"]),
    ] {
        told.breaks(CHECKER, "PHANTOM", words);
    }
}

#[test]
fn an_absurd_revision_is_a_phantom_and_takes_no_time() {
    example().ok(put("k", "1"), done(i64::MAX)).ok(get("k"), found(i64::MIN, vec![])).breaks(
        CHECKER,
        "ANSWER",
        &["below the first"],
    );
    example().ok(put("k", "1"), done(i64::MAX)).breaks(
        CHECKER,
        "PHANTOM",
        &["9223372036854775807", "revision 2 has no writer"],
    );
}

#[test]
fn an_unknown_write_may_land_at_any_later_time() {
    example()
        .unknown(put("k", "late"))
        .ok(put("k", "1"), done(2))
        .ok(get("k"), first_value(2))
        .ok(get("k"), found(3, vec![kv("k", "late", [3, 2, 2])]))
        .is_legal();
}

#[test]
fn an_unknown_write_may_never_land() {
    example()
        .unknown(put("k", "never"))
        .ok(put("k", "1"), done(2))
        .ok(get("k"), first_value(2))
        .is_legal();
}

#[test]
fn an_acknowledged_write_that_lands_again_is_a_duplicate() {
    example()
        .unknown(put("j", "2"))
        .ok(put("k", "1"), done(2))
        .ok(get("k"), found(3, vec![kv("k", "1", [3, 2, 2])]))
        .breaks(CHECKER, "DUPLICATE_APPLY", &["put(k=1)", "revisions 2 and 3"]);
}

#[test]
fn candidates_are_tried_until_the_answers_agree() {
    // Three writes have unknown outcomes, and two of them took effect. The search guesses wrong at first and must
    // backtrack.
    example()
        .unknown(put("a", "1"))
        .unknown(put("b", "2"))
        .unknown(put("a", "3"))
        .ok(put("c", "4"), done(4))
        .ok(put("a", "5"), done(5))
        .ok(get("a"), found(5, vec![kv("a", "5", [5, 2, 2])]))
        .ok(put("b", "6"), done(6))
        .ok(get("b"), found(6, vec![kv("b", "6", [6, 3, 2])]))
        .is_legal();
}

#[test]
fn answers_that_no_candidate_explains_are_reported() {
    example()
        .unknown(put("a", "1"))
        .unknown(put("b", "2"))
        .ok(put("c", "4"), done(3))
        .ok(put("a", "5"), done(4))
        .ok(get("a"), found(4, vec![kv("a", "5", [4, 2, 7])]))
        .breaks(CHECKER, "ANSWER", &["get(a)", "kvs should be", "version 7"]);
}

#[test]
fn an_answer_with_a_wrong_field_or_of_another_kind_is_reported() {
    let wrong_version = found(2, vec![kv("k", "1", [2, 2, 2])]);
    for (told, words) in [
        (first_put().ok(get("k"), wrong_version), &["kvs should be", "version 1", "version 2"][..]),
        (example().ok(get("k"), done(2)), &["another kind"]),
        (example().ok(get_all(), deleted(1, 0)), &["another kind"]),
    ] {
        told.breaks(CHECKER, "ANSWER", words);
    }
}

fn cas(key: &str, modified: i64, value: &str) -> Request {
    let Request::Put(then) = put(key, value) else { unreachable!() };
    let Request::Range(otherwise) = get(key) else { unreachable!() };
    Request::Txn(TxnRequest {
        compare: vec![Compare {
            key: key.into(),
            range_end: "".into(),
            result: CompareResult::Equal,
            target: CompareTarget::Mod(modified),
        }],
        success: vec![RequestOp::Put(then)],
        failure: vec![RequestOp::Range(otherwise)],
    })
}

#[test]
fn a_lost_update_is_reported() {
    let begin = || first_put().ok(cas("k", 2, "2"), txn_done(3, true, vec![done(3)]));
    begin().ok(cas("k", 2, "3"), txn_done(3, false, vec![second_value(3)])).is_legal();
    begin().ok(cas("k", 2, "3"), txn_done(4, true, vec![done(4)])).breaks(
        CHECKER,
        "ANSWER",
        &["txn(", "it must change nothing"],
    );
}

#[test]
fn a_compaction_forbids_older_reads_once_it_is_acknowledged() {
    let begin = || HistoryBuilder::two_puts().ok(compact(3), compacted(3));
    begin()
        .fail(get_at("k", 2), RefusalKind::Compacted)
        .ok(get_at("k", 3), second_value(3))
        .fail(compact(3), RefusalKind::Compacted)
        .fail(compact(4), RefusalKind::FutureRevision)
        .is_legal();
    begin().ok(get_at("k", 2), first_value(3)).breaks(
        CHECKER,
        "COMPACTED_READ",
        &["read revision 2", "revision 3 had been compacted"],
    );
    begin().ok(compact(2), compacted(3)).breaks(
        CHECKER,
        "REFUSAL",
        &["compact(2)", "revision 3 had been compacted before"],
    );
}

#[test]
fn only_a_request_near_the_limit_may_be_refused_for_its_size() {
    let refused = |bytes, text: &str| {
        let error = Refusal { kind: RefusalKind::Invalid, text: text.to_owned() };
        first_put().fail(put("k", &"v".repeat(bytes)), error)
    };
    let too_large = "etcdserver: request is too large";
    refused(3 << 19, too_large).is_legal();
    refused(1 << 20, too_large).breaks(CHECKER, "REFUSAL", &["was refused as invalid"]);
    refused(3 << 19, "etcdserver: key is not provided").breaks(CHECKER, "REFUSAL", &["invalid"]);
}

#[test]
fn errors_must_have_been_right_at_some_moment() {
    first_put().fail(get_at("k", 9), RefusalKind::FutureRevision).is_legal();
    let wrong = [
        (get_at("k", 2), RefusalKind::FutureRevision, "revision 2 was known before"),
        (get_at("k", 1), RefusalKind::Compacted, "no compaction beyond -1"),
        (put("k", "2"), RefusalKind::Invalid, "was refused as invalid"),
        (put("k", "2"), RefusalKind::LeaseNotFound, "lease"),
        (put("k", "2"), RefusalKind::KeyNotFound, "keeps nothing"),
    ];
    for (request, kind, words) in wrong {
        first_put().fail(request, kind).breaks(CHECKER, "REFUSAL", &[words]);
    }
}

#[test]
fn only_a_serializable_transaction_may_refuse_a_known_revision_as_future() {
    let read = |serializable| {
        let Request::Range(mut range) = get_at("k", 2) else { unreachable!() };
        range.serializable = serializable;
        first_put().fail(txn([Request::Range(range)]), RefusalKind::FutureRevision)
    };
    read(true).is_legal();
    read(false).breaks(CHECKER, "REFUSAL", &["future revision"]);
}

/// A put of `k` that keeps its value.
fn keep() -> Request {
    Request::Put(PutRequest { key: "k".into(), ignore_value: true, ..PutRequest::default() })
}

#[test]
fn ignore_value_may_fail_after_a_deletion_in_the_same_transaction() {
    // A transaction deletes an open-ended range, and then puts a key of this range with `ignore_value`. The key no
    // longer exists, so "key not found" is legal (found by the `swarm` simulation, seed 6011863).
    let both = txn([delete_from("a"), keep()]);
    first_put().fail(both, RefusalKind::KeyNotFound).is_legal();
}

#[test]
fn ignore_value_may_fail_only_if_the_key_was_missing() {
    example().fail(keep(), RefusalKind::KeyNotFound).is_legal();
    first_put().fail(keep(), RefusalKind::KeyNotFound).breaks(
        CHECKER,
        "REFUSAL",
        &["missing key that was there"],
    );
    first_put()
        .ok(keep(), done(3))
        .ok(get("k"), found(3, vec![kv("k", "1", [3, 2, 2])]))
        .is_legal();
}

#[test]
fn applied_entries_identify_the_writer_of_a_revision() {
    let tap = Applied { time: 50, member: 1, index: 9, term: 1, revision: 2, digest: 0, op: None };
    let tap = |op| Event::Applied(Applied { op: Some(op), ..tap });
    let begin =
        || example().unknown(put("a", "1")).unknown(put("b", "2")).ok(get("c"), found(2, vec![]));
    begin().event(tap(1)).ok(get("b"), found(2, vec![])).is_legal();
    begin().event(tap(1)).ok(get("a"), found(2, vec![])).breaks(
        CHECKER,
        "ANSWER",
        &["get(a)", "kvs should be [a=1"],
    );
    example().ok(put("a", "1"), done(2)).event(tap(7)).breaks(
        CHECKER,
        "UNIQUE",
        &["member 1 applied operation 7", "put(a=1) by operation 1"],
    );
}

#[test]
fn keys_may_vanish_with_their_lease() {
    let leased = PutRequest { key: "k".into(), value: "1".into(), lease: 77, ..Default::default() };
    example().ok(Request::Put(leased), done(2)).ok(get("k"), found(3, vec![])).is_legal();
    first_put().ok(get("k"), found(3, vec![])).breaks(CHECKER, "PHANTOM", &["revision 3"]);
}

#[test]
fn an_answer_to_an_invalid_request_is_reported() {
    example().ok(put("", "1"), done(2)).breaks(CHECKER, "REFUSAL", &["key is not provided"]);
}

/// For each guarantee, a history that violates it.
pub(crate) fn falsified() -> Vec<(&'static str, HistoryBuilder)> {
    let begin = HistoryBuilder::two_puts;
    let mut answered_twice = begin();
    answered_twice.answer(2, done(3));
    let goes_back = example().ok(put("k", "1"), done(3)).ok(put("k", "2"), done(2));
    let twice = || example().unknown(put("k", "1")).unknown(put("j", "2"));
    vec![
        ("WELL_FORMED", answered_twice),
        ("UNIQUE", example().ok(put("a", "1"), done(2)).ok(put("b", "2"), done(2))),
        ("PHANTOM", begin().ok(get("k"), first_value(4))),
        (
            "DUPLICATE_APPLY",
            twice()
                .ok(get("k"), first_value(2))
                .ok(get("k"), found(3, vec![kv("k", "1", [3, 2, 2])])),
        ),
        ("STALE_READ", begin().ok(get("k"), first_value(2))),
        ("REAL_TIME", goes_back),
        ("ANSWER", begin().ok(get("k"), first_value(3))),
        ("REFUSAL", begin().fail(get_at("k", 2), RefusalKind::FutureRevision)),
        ("COMPACTED_READ", begin().ok(compact(3), compacted(3)).ok(get_at("k", 2), first_value(3))),
    ]
}
