//! Tests the checker for serializable reads. A read may be stale, but must match the state at its revision. This
//! revision must be applied on the member, and must not be older than the client's previous read.

use jepsen_like::history::{Applied, Event, Request, Response};
use jepsen_like::observation::{Fact, LogId, Observation};

use crate::checkers::support::builder::{
    HistoryBuilder, done, first_value, local_get, put, second_value,
};

const CHECKER: &str = "serializable_read";

fn begin() -> HistoryBuilder {
    let fact = Fact::Started { term: 0, vote: None, last_log: LogId::default(), applied: 0 };
    HistoryBuilder::default()
        .event(Event::Observed(Observation { time: 0, member: 1, fact }))
        .ok(put("k", "1"), done(2))
        .ok(put("k", "2"), done(3))
}

/// Adds one read per answer, all by the same client.
fn by_one_client(
    mut told: HistoryBuilder,
    answers: impl IntoIterator<Item = Response>,
) -> HistoryBuilder {
    for response in answers {
        let op = told.call(local_get("k"));
        if let Some(Event::Invoke { client, .. }) = told.history.events.last_mut() {
            *client = 5;
        }
        told.answer(op, response);
    }
    told
}

#[test]
fn an_old_state_is_legal() {
    begin().ok(local_get("k"), first_value(2)).is_legal();
    by_one_client(begin(), [first_value(2), second_value(3)]).is_legal();
}

#[test]
fn a_session_may_go_back_after_a_restart() {
    let fact = Fact::Started { term: 0, vote: None, last_log: LogId::default(), applied: 0 };
    let restarted = by_one_client(begin(), [second_value(3)]).observed(fact);
    by_one_client(restarted, [first_value(2)]).is_legal();
}

#[test]
fn a_state_before_its_writer_was_called_is_ahead() {
    HistoryBuilder::default().ok(local_get("k"), first_value(2)).ok(put("k", "1"), done(2)).breaks(
        CHECKER,
        "AHEAD",
        &["shows revision 2", "at most 1"],
    );
}

/// A history in which a read returns a revision that its member has not applied yet.
fn before_it_was_applied() -> HistoryBuilder {
    let tap = |time, index, revision| {
        Event::Applied(Applied { time, member: 1, index, term: 1, revision, digest: 0, op: None })
    };
    // The second write has no response, because a member must not acknowledge a write before it has applied it.
    let first = HistoryBuilder::default().ok(put("k", "1"), done(2)).event(tap(2, 1, 2));
    let mut told = first.unknown(put("k", "2")).ok(local_get("k"), second_value(3));
    let late = told.tick() + 5;
    told.event(tap(late, 2, 3))
}

#[test]
fn a_serializable_read_at_an_old_revision_must_match_that_revision() {
    let mut request = local_get("k");
    if let Request::Range(range) = &mut request {
        range.revision = 2;
    }
    begin().ok(request.clone(), first_value(3)).is_legal();
    begin().ok(request, second_value(3)).breaks(CHECKER, "STATE", &["k=1"]);
}

/// For each guarantee, a history that violates it.
pub(crate) fn falsified() -> Vec<(&'static str, HistoryBuilder)> {
    vec![
        ("STATE", begin().ok(local_get("k"), second_value(2))),
        ("AHEAD", before_it_was_applied()),
        ("BACKWARDS", by_one_client(begin(), [second_value(3), first_value(2)])),
    ]
}
