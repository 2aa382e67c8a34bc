//! Tests that the checker finds violations of Raft's invariants, and accepts similar legal histories.

use jepsen_like::checker::raft::Invariants;
use jepsen_like::history::{Event, MemberId};
use jepsen_like::observation::{Fact, LogId, Observation, Role, Vote};

use crate::checkers::support::builder::HistoryBuilder;

pub(super) fn told(facts: &[(MemberId, Fact)]) -> HistoryBuilder {
    facts.iter().zip(1..).fold(HistoryBuilder::default(), |example, ((member, fact), time)| {
        example.event(Event::Observed(Observation { time, member: *member, fact: fact.clone() }))
    })
}

fn breaks(facts: &[(MemberId, Fact)], guarantee: &str, words: &[&str]) {
    told(facts).breaks("raft", guarantee, words);
}

fn id(term: u64, index: u64) -> LogId {
    LogId { term, index }
}

pub(super) fn leads(term: u64) -> Fact {
    Fact::Role { role: Role::Leader, term }
}

fn follows(term: u64) -> Fact {
    Fact::Role { role: Role::Follower, term }
}

fn applied(term: u64, index: u64, digest: u64) -> Fact {
    Fact::Applied { entry: id(term, index), digest }
}

fn committed(term: u64, index: u64) -> Fact {
    Fact::Committed { last: id(term, index) }
}

fn durable(term: u64, index: u64) -> Fact {
    Fact::Durable { last: id(term, index) }
}

pub(super) fn voted(term: u64, candidate: MemberId) -> Fact {
    Fact::Voted { term, candidate }
}

fn acknowledged(term: u64, leader: MemberId) -> Fact {
    Fact::Acknowledged { term, leader }
}

fn starts(term: u64, candidate: MemberId, is_committed: bool, applied: u64) -> Fact {
    let vote = Some(Vote { candidate, is_committed });
    Fact::Started { term, vote, last_log: id(0, 0), applied }
}

/// A start without a vote and without applied entries.
fn restarts(term: u64, last_log: LogId) -> Fact {
    Fact::Started { term, vote: None, last_log, applied: 0 }
}

fn snapshot(index: u64, installed: bool) -> Fact {
    Fact::Snapshot { last: id(1, index), installed }
}

fn three() -> Fact {
    Fact::Membership { index: 0, voters: vec![vec![1, 2, 3]], learners: vec![] }
}

#[test]
fn a_correct_raft_history_is_legal() {
    told(&[
        (1, restarts(0, id(0, 0))),
        (1, three()),
        (1, voted(1, 1)),
        (2, voted(1, 1)),
        (1, acknowledged(1, 1)),
        (1, leads(1)),
        (2, acknowledged(1, 1)),
        (2, follows(1)),
        (1, Fact::Appended { from: id(1, 1), last: id(1, 3) }),
        (1, durable(1, 3)),
        (2, durable(1, 3)),
        (3, durable(0, 0)),
        (1, committed(1, 3)),
        (1, applied(1, 1, 11)),
        (2, applied(1, 1, 11)),
        (1, applied(1, 2, 12)),
        (1, Fact::Snapshot { last: id(1, 2), installed: false }),
        (1, Fact::Purged { last: id(1, 2) }),
        (3, Fact::Snapshot { last: id(1, 2), installed: true }),
        (3, Fact::Appended { from: id(1, 3), last: id(1, 3) }),
        (3, committed(1, 3)),
        (3, applied(1, 3, 13)),
        (1, Fact::Stopped),
        (1, Fact::Started { term: 1, vote: None, last_log: id(1, 3), applied: 2 }),
        (1, committed(1, 3)),
        (1, applied(1, 3, 13)),
        (2, leads(2)),
    ])
    .is_legal();
}

#[test]
fn two_votes_in_a_term_are_reported() {
    let facts = [voted(2, 1), Fact::Stopped, restarts(2, id(0, 0)), voted(2, 3)];
    breaks(&facts.map(|fact| (1, fact)), "VOTE_ONCE", &["term 2", "member 1 and for member 3"]);
}

#[test]
fn a_candidate_that_voted_for_somebody_else_is_reported() {
    let stands = |term| Fact::Role { role: Role::Candidate, term };
    told(&[(1, voted(2, 1)), (1, stands(2)), (1, leads(2))]).is_legal();
    told(&[(1, stands(2)), (1, Fact::Stopped), (1, voted(2, 3))]).is_legal();
    told(&[(1, voted(2, 3)), (1, stands(3))]).is_legal();
    breaks(
        &[(1, voted(2, 3)), (1, stands(2))],
        "VOTE_ONCE",
        &["stands for election in term 2", "voted for member 3"],
    );
}

#[test]
fn a_term_that_goes_back_is_reported() {
    breaks(&[(1, follows(4)), (1, follows(3))], "MONOTONIC_TERM", &["from 4 to 3"]);
    breaks(&[(1, voted(2, 3)), (1, restarts(1, id(0, 0)))], "MONOTONIC_TERM", &["from 2 to 1"]);
}

#[test]
fn a_late_role_report_is_not_a_term_regression() {
    told(&[(1, leads(2)), (1, voted(3, 2)), (1, follows(2)), (1, follows(3))]).is_legal();
    let restart = restarts(2, id(0, 0));
    // A member may report its role in a term before that term is durable, so it may restart in an older term.
    told(&[(1, follows(3)), (1, restart.clone()), (1, follows(2))]).is_legal();
    breaks(&[(1, restart), (1, follows(1))], "MONOTONIC_TERM", &["from 2 to 1"]);
}

#[test]
fn a_vote_that_goes_back_is_reported() {
    let legal = |before, after| told(&[(1, before), (1, Fact::Stopped), (1, after)]).is_legal();
    legal(voted(2, 3), starts(2, 3, false, 0));
    told(&[(2, voted(2, 2)), (1, voted(2, 3)), (1, starts(2, 2, true, 0))]).is_legal();
    legal(voted(2, 3), starts(3, 0, false, 0));
    legal(acknowledged(2, 3), voted(3, 1));
    let breaks = |before, after, words: &[&str]| {
        breaks(&[(1, before), (1, Fact::Stopped), (1, after)], "MONOTONIC_VOTE", words);
    };
    breaks(voted(2, 3), starts(2, 1, false, 0), &["from member 3 in term 2 to member 1 in term 2"]);
    breaks(acknowledged(2, 3), starts(2, 3, false, 0), &["leader of term 2 to member 3 in term 2"]);
    breaks(acknowledged(2, 3), voted(2, 3), &["to member 3 in term 2"]);
    breaks(acknowledged(2, 3), acknowledged(2, 1), &["to member 1 as the leader"]);
    // A member may forget its vote if its disk was damaged or lost.
    told(&[(1, voted(2, 3)), (1, Fact::Damaged), (1, starts(1, 1, false, 0))]).is_legal();
}

#[test]
fn two_leaders_whom_others_acknowledge_are_reported() {
    let facts = [(1, acknowledged(3, 1)), (2, acknowledged(3, 2))];
    breaks(&facts, "ELECTION_SAFETY", &["it leads term 3", "member 1"]);
}

#[test]
fn a_snapshot_that_goes_back_is_reported() {
    let life = |facts: &[Fact]| -> Vec<(MemberId, Fact)> {
        let before = [applied(1, 9, 0), snapshot(7, false), Fact::Stopped];
        before.iter().chain(facts).map(|fact| (1, fact.clone())).collect()
    };
    told(&life(&[starts(0, 1, false, 7), snapshot(9, true)])).is_legal();
    told(&life(&[Fact::Damaged, starts(0, 1, false, 6)])).is_legal();
    let older = [starts(0, 1, false, 6)];
    breaks(&life(&older), "MONOTONIC_SNAPSHOT", &["state of index 6", "snapshot of index 7"]);
    let built = [starts(0, 1, false, 9), snapshot(8, false)];
    breaks(&life(&built), "MONOTONIC_SNAPSHOT", &["from index 9 to 8"]);
    let installed = [starts(0, 1, false, 9), snapshot(8, true)];
    breaks(&life(&installed), "MONOTONIC_SNAPSHOT", &["from index 9 to 8"]);
}

#[test]
fn a_read_by_a_leader_that_was_superseded_is_reported() {
    let granted = |term, index| Fact::ReadGranted { last: id(term, index) };
    let old = || (1, committed(2, 5));
    let begun = || (1, Fact::ReadBegun);
    told(&[old(), begun(), (1, granted(2, 5))]).is_legal();
    // The read is legal: the new leader was elected after the read-index round began, so a quorum may have confirmed
    // the old leader before the election.
    told(&[old(), begun(), (2, committed(3, 6)), (1, granted(2, 5))]).is_legal();
    breaks(
        &[old(), (2, committed(3, 6)), begun(), (1, granted(2, 5))],
        "READ_INDEX",
        &["leader of term 2", "index 5", "member 2 knew index 6 of term 3"],
    );
    breaks(
        &[old(), (2, committed(2, 6)), begun(), (1, granted(2, 5))],
        "READ_INDEX",
        &["index 5", "index 6 of term 2"],
    );
    // Member 1 begins one read as leader, is deposed, and begins another as follower. The history is legal, because
    // each read index must cover only the commits before its own read began.
    let (asked, answered) =
        ((1, Fact::ReadAsked), |term, index| Fact::ReadAnswered { last: id(term, index) });
    told(&[
        old(),
        begun(),
        (2, committed(3, 6)),
        asked.clone(),
        (1, granted(2, 5)),
        (1, answered(3, 6)),
    ])
    .is_legal();
    breaks(
        &[old(), (2, committed(3, 6)), asked, (1, answered(2, 5))],
        "READ_INDEX",
        &["leader of term 2", "index 5", "member 2 knew index 6 of term 3"],
    );
    // The checker forgets the pending read-index rounds of a member when the member restarts.
    let restart = (1, starts(2, 1, false, 0));
    told(&[(2, committed(3, 6)), begun(), restart, (1, granted(2, 5))]).is_legal();
}

#[test]
fn a_committed_entry_lost_from_a_log_is_reported() {
    let life =
        |after: Fact| [(2, durable(3, 9)), (1, committed(3, 7)), (2, Fact::Stopped), (2, after)];
    let restart = |term, index| restarts(4, id(term, index));
    told(&life(restart(3, 7))).is_legal();
    told(&life(durable(4, 8))).is_legal();
    breaks(&life(restart(3, 6)), "COMMITTED_KEPT", &["member 2", "index 6", "index 7 of term 3"]);
    breaks(&life(restart(2, 9)), "COMMITTED_KEPT", &["index 9 of term 2"]);
    breaks(&life(durable(3, 6)), "COMMITTED_KEPT", &["index 6"]);
    // Member 2 may truncate its log here. The log ended in term 2, so nothing shows that it held the committed entry of
    // term 3.
    told(&[(2, durable(2, 9)), (1, committed(3, 7)), (2, durable(2, 6))]).is_legal();
}

#[test]
fn only_a_leader_from_before_the_commit_may_lack_an_entry() {
    let truncation_in = |term| {
        [
            (1, durable(5, 9)),
            (4, follows(7)),
            (4, committed(5, 9)),
            (1, follows(term)),
            (1, Fact::Truncated { last: id(4, 6) }),
        ]
    };
    told(&truncation_in(6)).is_legal();
    let too_deep = [&[(2, committed(5, 8))], &truncation_in(6)[..]].concat();
    breaks(&too_deep, "COMMITTED_KEPT", &["index 8 of term 5"]);
    for term in [5, 7, 8] {
        breaks(&truncation_in(term), "COMMITTED_KEPT", &["index 9 of term 5"]);
    }
    let election_in = |term| {
        [(4, follows(7)), (4, committed(5, 9)), (2, restarts(5, id(4, 6))), (2, leads(term))]
    };
    told(&election_in(6)).is_legal();
    breaks(&election_in(8), "LEADER_COMPLETENESS", &["index 9", "in term 7"]);
}

#[test]
fn neither_a_long_log_nor_a_first_entry_hides_that_a_leader_lacks_an_entry() {
    let election_with = |last_log: LogId| {
        let first = id(4, last_log.index + 1);
        [
            (1, committed(3, 6)),
            (2, restarts(3, last_log)),
            (2, Fact::Appended { from: first, last: first }),
            (2, leads(4)),
        ]
    };
    told(&election_with(id(3, 6))).is_legal();
    breaks(&election_with(id(2, 9)), "LEADER_COMPLETENESS", &["index 9 of term 2"]);
    breaks(&election_with(id(3, 5)), "LEADER_COMPLETENESS", &["index 5 of term 3"]);
}

#[test]
fn the_checks_of_elections_ignore_what_a_rolled_back_member_forgot() {
    let mut elections = Invariants::of_elections();
    let mut broken = |facts: &[(MemberId, Fact)]| {
        elections.violation_in(&told(facts).history.events).map(|violation| violation.guarantee)
    };
    let rolled_back = restarts(1, id(1, 2));
    assert_eq!(broken(&[(1, committed(2, 6)), (2, follows(2)), (2, rolled_back)]), None);
    assert_eq!(broken(&[(2, leads(3))]), Some("LEADER_COMPLETENESS"));
    assert_eq!(broken(&[(1, leads(4))]), None);
    assert_eq!(broken(&[(3, leads(4))]), Some("ELECTION_SAFETY"));
    assert_eq!(broken(&[(5, committed(2, 7))]), Some("LEADER_COMPLETENESS"));
    assert_eq!(broken(&[(6, follows(4)), (6, committed(2, 7))]), None);
}

#[test]
fn a_lost_disk_is_accepted_only_if_a_quorum_of_the_others_holds_its_committed_entries() {
    let facts = |third: Fact, loss: Fact| {
        [
            (2, three()),
            (2, durable(3, 2)),
            (1, durable(3, 2)),
            (1, committed(3, 2)),
            (3, third),
            (2, loss),
            (2, restarts(0, id(0, 0))),
        ]
    };
    told(&facts(durable(3, 2), Fact::Damaged)).is_legal();
    breaks(&facts(durable(3, 1), Fact::Damaged), "COMMITTED_KEPT", &["index 2 of term 3"]);
    breaks(&facts(durable(3, 2), Fact::Stopped), "COMMITTED_KEPT", &["index 2 of term 3"]);
}

#[test]
fn a_member_that_never_was_a_voter_may_lose_its_disk() {
    let facts = |voters: &[u64], loss: Fact| {
        [
            (1, Fact::Membership { index: 0, voters: vec![voters.to_vec()], learners: vec![] }),
            (1, durable(3, 7)),
            (2, durable(3, 7)),
            (4, durable(3, 7)),
            (1, committed(3, 7)),
            (4, loss),
            (4, restarts(0, id(0, 0))),
        ]
    };
    told(&facts(&[1, 2, 3], Fact::Damaged)).is_legal();
    breaks(&facts(&[1, 2, 4], Fact::Damaged), "COMMITTED_KEPT", &["member 4", "index 7"]);
    breaks(&facts(&[1, 2, 3], Fact::Stopped), "COMMITTED_KEPT", &["member 4", "index 7"]);
    breaks(&facts(&[1, 2, 3], Fact::Damaged)[1..], "COMMITTED_KEPT", &["member 4", "index 7"]);
}

#[test]
fn a_committed_entry_may_be_truncated_only_if_a_quorum_of_the_others_holds_a_later_term() {
    let truncated = |others: &[MemberId]| {
        let mut facts = vec![(1, three()), (1, durable(4, 9)), (2, committed(4, 7))];
        facts.extend(others.iter().map(|member| (*member, durable(5, 8))));
        facts.extend([(2, committed(5, 8)), (1, Fact::Truncated { last: id(4, 6) })]);
        told(&facts)
    };
    truncated(&[2, 3]).is_legal();
    truncated(&[2]).breaks("raft", "COMMITTED_KEPT", &["index 6", "committed index 7"]);
}

#[test]
fn a_state_out_of_order_is_reported() {
    breaks(&[(1, committed(1, 3)), (1, applied(1, 4, 0))], "STATE_ORDERING", &["applied index 4"]);
    breaks(&[(1, starts(0, 1, false, 0)), (1, applied(1, 1, 0))], "STATE_ORDERING", &["only 0"]);
    let ahead = [applied(1, 4, 0), snapshot(9, false), applied(1, 5, 0)].map(|fact| (1, fact));
    breaks(&ahead, "STATE_ORDERING", &["index 9", "only 4"]);
    // The member installs a snapshot at index 9 and builds its own from it, but reports the built one first. This is
    // legal, although the built snapshot seems ahead of the applied index.
    let received = [applied(1, 4, 0), snapshot(9, false), snapshot(9, true), applied(1, 10, 0)];
    told(&received.map(|fact| (1, fact))).is_legal();
    breaks(&[(1, Fact::Purged { last: id(1, 9) })], "STATE_ORDERING", &["purged to index 9"]);
    breaks(
        &[(1, Fact::Appended { from: id(1, 1), last: id(1, 2) }), (1, committed(1, 3))],
        "STATE_ORDERING",
        &["log ends at 2"],
    );
}

#[test]
fn a_leader_commits_earlier_entries_only_with_its_own() {
    told(&[(1, leads(3)), (1, committed(3, 6))]).is_legal();
    told(&[(1, follows(3)), (1, committed(2, 5))]).is_legal();
    told(&[(2, committed(2, 5)), (1, leads(3)), (1, committed(2, 5))]).is_legal();
    breaks(
        &[(1, leads(3)), (1, committed(2, 5))],
        "COMMIT_IN_TERM",
        &["leads term 3", "index 5 of term 2"],
    );
}

#[test]
fn a_stored_vote_names_a_candidate_of_its_term() {
    told(&[(3, voted(3, 3)), (1, starts(3, 3, true, 0))]).is_legal();
    told(&[(3, starts(3, 3, false, 0)), (1, starts(3, 3, false, 0))]).is_legal();
    breaks(
        &[(1, voted(2, 1)), (1, starts(3, 1, true, 0))],
        "VOTE_HAS_CANDIDATE",
        &["leader of term 3"],
    );
}

#[test]
fn a_conflicting_log_ends_before_a_snapshot_is_installed() {
    let tail = (1, Fact::Appended { from: id(1, 1), last: id(1, 9) });
    let installed = |index| (1, Fact::Snapshot { last: id(2, index), installed: true });
    told(&[tail.clone(), installed(10)]).is_legal();
    told(&[tail.clone(), (1, Fact::Truncated { last: id(1, 3) }), installed(9)]).is_legal();
    breaks(&[tail, installed(9)], "SNAPSHOT_MATCHES_LOG", &["ends with index 9 of term 1"]);
}

/// For each guarantee that does not concern membership changes, a history that violates it.
pub(crate) fn falsified() -> Vec<(&'static str, HistoryBuilder)> {
    let at_risk = Fact::AtRisk { last: id(2, 5), file: "wal-1".to_owned(), from: 1_536 };
    let granted = Fact::ReadGranted { last: id(2, 5) };
    let short = Fact::Appended { from: id(1, 1), last: id(1, 5) };
    let installed = Fact::Snapshot { last: id(2, 5), installed: true };
    let of_three = |rest: &[(MemberId, Fact)]| [&[(1, three())], rest].concat();
    let rows: Vec<(&'static str, Vec<(MemberId, Fact)>)> = vec![
        ("MONOTONIC_TERM", vec![(1, follows(4)), (1, follows(3))]),
        (
            "VOTE_ONCE",
            vec![(1, voted(2, 1)), (1, voted(3, 1)), (1, Fact::Damaged), (1, voted(2, 3))],
        ),
        ("MONOTONIC_VOTE", vec![(1, voted(2, 3)), (1, starts(2, 1, false, 0))]),
        ("VOTE_HAS_CANDIDATE", vec![(1, voted(2, 3)), (1, starts(3, 3, false, 0))]),
        ("COMMIT_IN_TERM", vec![(1, leads(3)), (1, committed(2, 5))]),
        ("SNAPSHOT_MATCHES_LOG", vec![(1, short.clone()), (1, installed)]),
        ("ELECTION_SAFETY", vec![(1, leads(3)), (2, leads(3))]),
        ("ELECTED_BY_QUORUM", of_three(&[(2, voted(2, 3)), (3, voted(2, 3)), (1, leads(2))])),
        ("LEADER_COMPLETENESS", vec![(1, committed(1, 6)), (2, short), (2, leads(2))]),
        ("LOG_MATCHING", vec![(1, applied(1, 4, 7)), (2, applied(2, 4, 7))]),
        ("STATE_MACHINE_SAFETY", vec![(1, applied(1, 4, 7)), (2, applied(1, 4, 8))]),
        ("COMMITTED_IMMUTABLE", vec![(1, committed(1, 4)), (2, committed(2, 4))]),
        (
            "COMMITTED_ON_QUORUM",
            of_three(&[
                (1, durable(2, 5)),
                (2, durable(1, 9)),
                (3, durable(2, 4)),
                (1, voted(2, 1)),
                (2, voted(2, 1)),
                (1, leads(2)),
                (1, committed(2, 5)),
            ]),
        ),
        ("DURABLE_BYTES", vec![(1, at_risk), (1, durable(2, 5))]),
        (
            "COMMITTED_KEPT",
            vec![(2, durable(3, 9)), (1, committed(3, 7)), (2, restarts(3, id(3, 6)))],
        ),
        ("MONOTONIC_COMMIT", vec![(1, committed(1, 4)), (1, committed(1, 3))]),
        ("MONOTONIC_APPLIED", vec![(1, applied(1, 4, 0)), (1, applied(1, 4, 0))]),
        (
            "MONOTONIC_SNAPSHOT",
            vec![(1, applied(1, 9, 0)), (1, snapshot(7, false)), (1, snapshot(6, false))],
        ),
        ("STATE_ORDERING", vec![(1, committed(1, 3)), (1, applied(1, 4, 0))]),
        ("READ_INDEX", vec![(2, committed(3, 6)), (1, Fact::ReadBegun), (1, granted)]),
    ];
    rows.into_iter().map(|(guarantee, facts)| (guarantee, told(&facts))).collect()
}
