//! Tests the checker of Raft's invariants on a simulated run. Members must report every kind of event (`Fact`) that the
//! invariants need, and the checker must detect a single falsified event.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use jepsen_like::checker::{Verdict, raft};
use jepsen_like::history::{Event, History, MemberId};
use jepsen_like::observation::{Fact, LogId, Observation, Role, Vote};
use scenarios::run::judge;

use crate::support::{plan_of, run_plan};

/// A follower misses more entries than the log keeps, a leader is isolated, all members restart after a power loss, and
/// the membership changes.
const SCRIPT: &str = "\
members 3
snapshot-count 20
clients 3
pace 10ms
duration 12s
at 1s remember follower as slow
at 1s cut slow from all
at 3s heal
at 4s remember leader as old
at 4s cut old from followers
at 6s heal
at 7s power-loss all
at 7500ms restart all
at 9s remove-member follower
";

fn history() -> &'static History {
    static HISTORY: OnceLock<History> = OnceLock::new();
    HISTORY.get_or_init(|| run_plan(&plan_of(SCRIPT), 7).history)
}

fn facts() -> impl DoubleEndedIterator<Item = (usize, MemberId, &'static Fact)> {
    history().events.iter().enumerate().filter_map(|(at, event)| match event {
        Event::Observed(seen) => Some((at, seen.member, &seen.fact)),
        _ => None,
    })
}

/// The last fact that matches `is_meant`, with its event index and member.
fn last(is_meant: impl Fn(&Fact) -> bool) -> (usize, MemberId, Fact) {
    let (at, member, fact) =
        facts().rfind(|(_, _, fact)| is_meant(fact)).expect("the history has such a fact");
    (at, member, fact.clone())
}

/// Replaces the history's event at index `at` with `facts`, and returns the name of the guarantee that the checker
/// reports as broken.
fn broken(at: usize, facts: Vec<Fact>) -> &'static str {
    let mut events = history().events.clone();
    let Event::Observed(seen) = events[at].clone() else { panic!("no observation") };
    let falsified =
        facts.into_iter().map(|fact| Event::Observed(Observation { fact, ..seen.clone() }));
    events.splice(at..=at, falsified);
    match raft::check(&History::from(events)) {
        Verdict::Violation(violation) => violation.guarantee,
        other => panic!("the checker found no violation: {other:?}"),
    }
}

fn before(last: LogId, by: u64) -> LogId {
    LogId { index: last.index - by, ..last }
}

fn behind(last: LogId, by: u64) -> LogId {
    LogId { index: last.index + by, ..last }
}

#[test]
fn a_run_reports_every_fact_that_the_invariants_need() {
    assert_eq!(raft::check(history()), Verdict::Pass);
    let kind = |fact: &Fact| match fact {
        Fact::Started { vote: None, .. } => "started",
        Fact::Started { vote: Some(_), .. } => "started with a vote",
        Fact::Stopped => "stopped",
        Fact::Role { role: Role::Leader, .. } => "leads",
        Fact::Role { role: Role::Candidate, .. } => "stands for election",
        Fact::Role { .. } => "follows",
        Fact::Voted { .. } => "voted",
        Fact::Acknowledged { .. } => "acknowledged",
        Fact::Appended { .. } => "appended",
        Fact::Truncated { .. } => "truncated",
        Fact::Durable { .. } => "durable",
        Fact::Committed { .. } => "committed",
        Fact::Applied { .. } => "applied",
        Fact::Snapshot { installed: false, .. } => "snapshot built",
        Fact::Snapshot { installed: true, .. } => "snapshot installed",
        Fact::Purged { .. } => "purged",
        Fact::Membership { voters, .. } if voters.len() > 1 => "joint membership",
        Fact::Membership { .. } => "membership",
        Fact::ReadBegun => "read begun",
        Fact::ReadGranted { .. } => "read granted",
        Fact::ReadAsked => "read asked",
        Fact::ReadAnswered { .. } => "read answered",
        // These facts appear only if a disk lies about fsyncs or is damaged.
        Fact::AtRisk { .. } | Fact::Damaged => "of no sound disk",
    };
    let mut told: BTreeSet<&str> = facts().map(|(_, _, fact)| kind(fact)).collect();
    // Whether a log is truncated in this run depends on timing. Other tests cover truncation with handwritten
    // histories.
    told.remove("truncated");
    let expected = [
        "started",
        "started with a vote",
        "stopped",
        "leads",
        "stands for election",
        "follows",
        "voted",
        "acknowledged",
        "appended",
        "durable",
        "committed",
        "applied",
        "snapshot built",
        "snapshot installed",
        "purged",
        "joint membership",
        "membership",
        "read begun",
        "read granted",
        "read asked",
        "read answered",
    ];
    assert_eq!(told, expected.into_iter().collect());
}

#[test]
fn commits_are_reported_independently_of_applied_entries() {
    let is_apart = |(_, member, fact): &(usize, MemberId, &Fact)| {
        let Fact::Committed { last } = fact else { return false };
        !facts().any(|(_, other, fact)| {
            other == *member && matches!(fact, Fact::Applied { entry, .. } if entry == last)
        })
    };
    let commits = facts().filter(|(_, _, fact)| matches!(fact, Fact::Committed { .. })).count();
    let applied = facts().filter(|(_, _, fact)| matches!(fact, Fact::Applied { .. })).count();
    assert!(commits < applied, "{commits} commits, {applied} applied");
    assert!(facts().filter(is_apart).count() < commits, "what is committed is applied");
}

#[test]
fn an_index_out_of_order_is_noticed_in_a_run() {
    let (at, _, fact) = last(|fact| matches!(fact, Fact::Committed { .. }));
    let Fact::Committed { last: end } = fact.clone() else { unreachable!() };
    assert_eq!(broken(at, vec![Fact::Committed { last: behind(end, 1_000) }]), "STATE_ORDERING");
    let back = Fact::Committed { last: before(end, 1) };
    assert_eq!(broken(at, vec![fact, back]), "MONOTONIC_COMMIT");

    let (at, _, fact) = last(|fact| matches!(fact, Fact::Applied { .. }));
    let Fact::Applied { entry, digest } = fact.clone() else { unreachable!() };
    let early = Fact::Applied { entry: behind(entry, 1_000), digest };
    assert_eq!(broken(at, vec![early]), "STATE_ORDERING");
    assert_eq!(broken(at, vec![fact.clone(), fact]), "MONOTONIC_APPLIED");

    let (at, _, fact) = last(|fact| matches!(fact, Fact::Purged { .. }));
    let Fact::Purged { last: end } = fact else { unreachable!() };
    assert_eq!(broken(at, vec![Fact::Purged { last: behind(end, 1_000) }]), "STATE_ORDERING");
}

#[test]
fn a_snapshot_out_of_order_is_noticed_in_a_run() {
    let is_built = |fact: &Fact| matches!(fact, Fact::Snapshot { installed: false, .. });
    let (at, _, fact) = last(is_built);
    let Fact::Snapshot { last: end, .. } = fact.clone() else { unreachable!() };
    let older = Fact::Snapshot { last: before(end, 1), installed: false };
    assert_eq!(broken(at, vec![fact, older]), "MONOTONIC_SNAPSHOT");
    // Falsifies the first snapshot instead of the last. The checker detects this violation only when the member applies
    // another entry, which may not happen after the last snapshot.
    let (at, ..) = facts().find(|(_, _, fact)| is_built(fact)).expect("one is built");
    let newer = Fact::Snapshot { last: behind(end, 1_000), installed: false };
    assert_eq!(broken(at, vec![newer]), "STATE_ORDERING");
}

#[test]
fn a_start_with_an_older_vote_or_state_is_noticed_in_a_run() {
    let (at, _, fact) = last(|fact| matches!(fact, Fact::Started { vote: Some(_), .. }));
    let Fact::Started { term, vote: Some(vote), last_log, applied } = fact else { unreachable!() };
    let vote = Some(vote);
    let older = Fact::Started { term: term - 1, vote, last_log, applied };
    assert_eq!(broken(at, vec![older]), "MONOTONIC_TERM");
    let other = Some(Vote { candidate: 9, is_committed: false });
    let changed = Fact::Started { term, vote: other, last_log, applied };
    assert_eq!(broken(at, vec![changed]), "MONOTONIC_VOTE");
    let stale = Fact::Started { term, vote, last_log, applied: 1 };
    assert_eq!(broken(at, vec![stale]), "MONOTONIC_SNAPSHOT");
}

#[test]
fn a_read_of_too_old_an_index_is_noticed_in_a_run() {
    let (at, _, fact) = last(|fact| matches!(fact, Fact::ReadGranted { .. }));
    let Fact::ReadGranted { last: read } = fact else { unreachable!() };
    let of_before = Fact::ReadGranted { last: LogId { term: read.term - 1, ..read } };
    assert_eq!(broken(at, vec![of_before]), "READ_INDEX");
    let older = Fact::ReadGranted { last: before(read, 100) };
    assert_eq!(broken(at, vec![older]), "READ_INDEX");
    let (at, _, fact) = last(|fact| matches!(fact, Fact::ReadAnswered { .. }));
    let Fact::ReadAnswered { last: read } = fact else { unreachable!() };
    let older = Fact::ReadAnswered { last: before(read, 100) };
    assert_eq!(broken(at, vec![older]), "READ_INDEX");
}

#[test]
fn bytes_that_are_not_durable_are_noticed_in_a_run() {
    let (at, _, fact) = last(|fact| matches!(fact, Fact::Durable { .. }));
    let Fact::Durable { last: end } = fact.clone() else { unreachable!() };
    let at_risk = Fact::AtRisk { last: end, file: "wal".to_owned(), from: 0 };
    assert_eq!(broken(at, vec![at_risk, fact]), "DURABLE_BYTES");
}

#[test]
fn a_run_that_a_panic_cuts_off_keeps_its_violation_of_raft() {
    let plan = plan_of("duration 1s\nquick-end yes");
    let mut ran = run_plan(&plan, 7);
    ran.is_cut_off = true;
    assert_eq!(judge(&plan, &ran).findings, []);
    let time = ran.history.events.last().unwrap().time();
    let leads = |member| {
        let fact = Fact::Role { role: Role::Leader, term: 99 };
        Event::Observed(Observation { time, member, fact })
    };
    ran.history.events.extend([1, 2].map(leads));
    let findings = judge(&plan, &ran).findings;
    assert!(findings[0].checker.starts_with("raft "), "{findings:?}");
}
