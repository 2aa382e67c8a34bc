//! Metamorphic tests of the checkers: a legal history must stay legal after edits that preserve its meaning, and edits
//! that make it illegal must be detected.

use jepsen_like::checker::{Options, Verdict, Violation, check, check_beginning};
use jepsen_like::history::{
    Event, History, InfoKind, KvEvent, Micros, Operation, Outcome, Request, Response, WatchRecord,
};
use jepsen_like::model::State;
use proptest::prelude::*;

use crate::checkers::support::generator::{Draw, Shape, generate};

fn first_violation(history: &History) -> Option<Violation> {
    check(history, &Options::default()).violations().next().cloned()
}

fn shapes() -> impl Strategy<Value = Shape> {
    let first = prop_oneof![Just(1), 2..1_000_i64];
    (any::<u64>(), 0..3_u64, any::<bool>(), 2..8_u64, first).prop_map(
        |(seed, watches, taps, unknown_one_in, first)| Shape {
            watches,
            taps,
            unknown_one_in,
            first,
            ..Shape::small(seed)
        },
    )
}

/// Parameters for histories in which watches report every change. Without watches, a write with an unknown outcome
/// could explain a planted error, and the history would still be legal.
fn watched_shapes() -> impl Strategy<Value = Shape> {
    shapes().prop_map(|Shape { seed, first, .. }| Shape { watches: 2, first, ..Shape::small(seed) })
}

#[track_caller]
fn stays_legal(history: &History) {
    let report = check(history, &Options::default());
    let found: Vec<String> = report.violations().map(ToString::to_string).collect();
    assert!(found.is_empty(), "{found:#?}");
    // Require a pass only if watches or members report the changes. Without such reports, the checker must search among
    // many writes with unknown outcomes, and may be inconclusive.
    let proven =
        history.events.iter().any(|event| matches!(event, Event::Watch(_) | Event::Applied(_)));
    let verdict = report.verdict("strict_serializability");
    assert!(!proven || verdict == Some(&Verdict::Pass), "{verdict:?}");
}

pub(super) fn answers(history: &mut History) -> Vec<&mut Response> {
    let answers = history.events.iter_mut().filter_map(|event| match event {
        Event::Ok { response, .. } => Some(response),
        _ => None,
    });
    answers.collect()
}

fn deliveries(history: &mut History) -> Vec<&mut Vec<KvEvent>> {
    let deliveries = history.events.iter_mut().filter_map(|event| match event {
        Event::Watch(line) => match &mut line.record {
            WatchRecord::Events { events, .. } => Some(events),
            _ => None,
        },
        _ => None,
    });
    deliveries.filter(|events| !events.is_empty()).collect()
}

/// The highest revision in any response that arrived before `time`.
fn known_before(operations: &[Operation<'_>], time: Micros) -> i64 {
    let revisions = operations.iter().filter_map(|operation| match operation.outcome {
        Outcome::Ok(Response::Compact(_)) => None,
        Outcome::Ok(response) if operation.end? < time => Some(response.header().revision),
        _ => None,
    });
    revisions.max().unwrap_or(1)
}

/// Replaces the answer to one read by the answer at an older revision. Returns false if no read is suitable.
fn make_a_read_stale(history: &mut History, state: &State) -> bool {
    let operations = history.operations();
    let stale = operations.list.iter().find_map(|operation| {
        let Request::Range(range) = operation.request else { return None };
        let Outcome::Ok(_) = operation.outcome else { return None };
        let known = known_before(&operations.list, operation.call);
        let answer = state.answer_at(operation.request, known - 1);
        (range.revision == 0 && known > 1).then(|| Some((operation.op, answer.ok()?)))?
    });
    let Some((read, answer)) = stale else { return false };
    for event in &mut history.events {
        if let Event::Ok { op, response, .. } = event
            && *op == read
        {
            *response = answer;
            return true;
        }
    }
    false
}

/// Exchanges the revisions of two writes, one of which ended before the other began.
fn swap_revisions(history: &mut History) -> bool {
    let operations = history.operations();
    let puts: Vec<&Operation<'_>> = operations
        .list
        .iter()
        .filter(|operation| matches!(operation.outcome, Outcome::Ok(Response::Put(_))))
        .collect();
    let pair = puts.iter().find_map(|first| {
        let after = |second: &&&Operation<'_>| first.end.is_some_and(|end| end < second.call);
        puts.iter().find(after).map(|second| [first.op, second.op])
    });
    let Some(pair) = pair else { return false };
    let mut headers = history.events.iter_mut().filter_map(|event| match event {
        Event::Ok { op, response: Response::Put(put), .. } if pair.contains(op) => {
            Some(&mut put.header)
        }
        _ => None,
    });
    let (Some(a), Some(b)) = (headers.next(), headers.next()) else { return false };
    std::mem::swap(a, b);
    true
}

/// Removes the first `count` operations that `is_chosen`, and returns whether there was one.
pub(super) fn drop_operations(
    history: &mut History,
    count: usize,
    is_chosen: impl Fn(&&Operation<'_>) -> bool,
) -> bool {
    let ops: Vec<_> =
        history.operations().list.iter().filter(is_chosen).take(count).map(|it| it.op).collect();
    history.events.retain(|event| match event {
        Event::Invoke { op, .. }
        | Event::Ok { op, .. }
        | Event::Fail { op, .. }
        | Event::Info { op, .. } => !ops.contains(op),
        _ => true,
    });
    !ops.is_empty()
}

fn made_longer(history: &mut History, by: Micros) {
    for event in &mut history.events {
        match event {
            Event::Invoke { time, .. } => *time = time.saturating_sub(by),
            Event::Ok { time, .. } | Event::Fail { time, .. } => *time += by,
            _ => {}
        }
    }
}

/// In this history, either of two writes with unknown outcomes may have created a revision. The revision is compacted
/// before the second write is called. The checker must accept the compaction, even if it picked the second write.
#[test]
fn a_revision_may_be_the_earlier_of_two_unknown_writes() {
    for (watches, taps) in (0..3).flat_map(|watches| [(watches, false), (watches, true)]) {
        for by in 1..20 {
            let shape = Shape::small(11_937_013_791_560_299_329);
            let (mut history, _) = generate(Shape { watches, taps, unknown_one_in: 6, ..shape });
            made_longer(&mut history, by);
            stays_legal(&history);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn generated_histories_are_legal(shape in shapes()) {
        stays_legal(&generate(shape).0);
    }

    #[test]
    fn longer_operations_stay_legal(shape in shapes(), by in 1..20_u64) {
        let (mut history, _) = generate(shape);
        made_longer(&mut history, by);
        stays_legal(&history);
    }

    #[test]
    fn reads_may_be_dropped(shape in shapes()) {
        let (mut history, _) = generate(shape);
        drop_operations(&mut history, usize::MAX, |it| matches!(it.request, Request::Range(_)) && it.op % 2 == 0);
        stays_legal(&history);
    }

    #[test]
    fn replacing_responses_by_unknown_outcomes_stays_legal(shape in watched_shapes(), which: u64) {
        let (mut history, _) = generate(shape);
        let mut draw = Draw(which);
        for event in &mut history.events {
            if let Event::Ok { time, op, .. } | Event::Fail { time, op, .. } = event
                && draw.one_in(5)
            {
                *event = Event::Info { time: *time, op: *op, error: InfoKind::ConnectionLost.into() };
            }
        }
        stays_legal(&history);
    }

    #[test]
    fn the_beginning_of_a_legal_history_is_legal(shape in shapes(), cut: prop::sample::Index) {
        let (mut history, _) = generate(shape);
        history.events.truncate(cut.index(history.events.len()));
        prop_assert_eq!(check_beginning(&history, &Options::default()), None);
    }

    #[test]
    fn stale_reads_are_found(shape in shapes()) {
        let (mut history, state) = generate(shape);
        prop_assume!(make_a_read_stale(&mut history, &state));
        let found = first_violation(&history).unwrap();
        prop_assert_eq!(found.guarantee, "STALE_READ");
    }

    #[test]
    fn swapped_revisions_are_found(shape in shapes()) {
        let (mut history, _) = generate(shape);
        prop_assume!(swap_revisions(&mut history));
        prop_assert!(first_violation(&history).is_some());
    }

    #[test]
    fn a_write_nobody_called_is_found(shape in watched_shapes()) {
        let (mut history, _) = generate(shape);
        prop_assume!(drop_operations(&mut history, 1, |it| matches!(it.outcome, Outcome::Ok(Response::Put(_)))));
        prop_assert!(first_violation(&history).is_some());
    }

    #[test]
    fn wrong_values_in_answers_are_found(shape in watched_shapes(), which: usize) {
        let (mut history, _) = generate(shape);
        let mut answers = answers(&mut history);
        let mut kvs: Vec<_> = answers
            .iter_mut()
            .filter_map(|response| match response {
                Response::Range(range) => range.kvs.first_mut(),
                Response::Put(put) => put.prev_kv.as_mut(),
                _ => None,
            })
            .collect();
        let count = kvs.len();
        prop_assume!(count > 0);
        match which % 3 {
            0 => kvs[which % count].version += 1,
            1 => kvs[which % count].value = "wrong".into(),
            _ => kvs[which % count].create_revision -= 1,
        }
        prop_assert!(first_violation(&history).is_some());
        prop_assert!(check_beginning(&history, &Options::default()).is_some());
    }

    #[test]
    fn a_key_missing_at_the_end_is_found(shape in watched_shapes()) {
        let (mut history, _) = generate(shape);
        let mut answers = answers(&mut history);
        let Some(Response::Range(last)) = answers.pop() else { panic!("no final read") };
        prop_assume!(last.kvs.pop().is_some());
        last.count -= 1;
        prop_assert!(first_violation(&history).is_some());
    }

    #[test]
    fn dropped_events_are_found(shape in watched_shapes(), which: usize) {
        let (mut history, _) = generate(shape);
        let mut deliveries = deliveries(&mut history);
        let count = deliveries.len();
        prop_assume!(count > 0);
        deliveries[which % count].remove(0);
        prop_assert!(first_violation(&history).is_some());
    }

    #[test]
    fn repeated_events_are_found(shape in watched_shapes(), which: usize) {
        let (mut history, _) = generate(shape);
        let mut deliveries = deliveries(&mut history);
        let count = deliveries.len();
        prop_assume!(count > 0);
        let again = deliveries[which % count].clone();
        deliveries[which % count].extend(again);
        let found = first_violation(&history).unwrap();
        prop_assert_eq!(found.checker, "watch");
    }

    #[test]
    fn reordered_events_are_found(shape in watched_shapes()) {
        let (mut history, _) = generate(shape);
        let mut deliveries = deliveries(&mut history);
        let long = deliveries.iter_mut().find(|events| events.len() > 1);
        prop_assume!(long.is_some());
        long.unwrap().reverse();
        let found = first_violation(&history).unwrap();
        prop_assert_eq!(found.checker, "watch");
    }

    #[test]
    fn wrong_previous_keys_are_found(shape in watched_shapes()) {
        let (mut history, _) = generate(shape);
        let mut deliveries = deliveries(&mut history);
        let mut events = deliveries.iter_mut().flat_map(|events| events.iter_mut());
        let previous = events.find_map(|event| event.prev_kv.as_mut());
        prop_assume!(previous.is_some());
        previous.unwrap().mod_revision -= 1;
        let found = first_violation(&history).unwrap();
        prop_assert_eq!(found.guarantee, "PREV_KV");
    }

    #[test]
    fn no_history_makes_a_checker_panic(shape in shapes(), damage in prop::collection::vec(any::<u64>(), 1..8)) {
        let (mut history, _) = generate(shape);
        for draw in damage {
            break_anyhow(&mut history, &mut Draw(draw));
        }
        check(&history, &Options { search_steps_max: 1000, ..Options::default() });
    }
}

/// Makes a random edit to a history.
fn break_anyhow(history: &mut History, draw: &mut Draw) {
    let count = history.events.len() as u64;
    let (a, b) = (draw.below(count) as usize, draw.below(count) as usize);
    let extremes = [i64::MIN, -1, 0, 1, i64::MAX];
    let extreme = extremes[draw.below(5) as usize];
    match draw.below(5) {
        0 => history.events.swap(a, b),
        1 => {
            history.events.remove(a);
        }
        2 => {
            let event = history.events[a].clone();
            history.events.insert(b, event);
        }
        _ => match &mut history.events[a] {
            Event::Ok { response: Response::Put(put), .. } => put.header.revision = extreme,
            Event::Ok { response: Response::Range(range), .. } => range.header.revision = extreme,
            Event::Ok { response: Response::Txn(txn), .. } => txn.header.revision = extreme,
            Event::Invoke { time, .. } => *time = extreme as u64,
            Event::Applied(tap) => tap.revision = extreme,
            Event::Watch(line) => match &mut line.record {
                WatchRecord::Events { revision, events, .. } => {
                    *revision = extreme;
                    events.iter_mut().for_each(|event| event.kv.mod_revision = extreme);
                }
                WatchRecord::Resumed { start_revision, revision } => {
                    (*start_revision, *revision) = (extreme, extreme);
                }
                WatchRecord::Progress { revision } => *revision = extreme,
                _ => {}
            },
            _ => {}
        },
    }
}
