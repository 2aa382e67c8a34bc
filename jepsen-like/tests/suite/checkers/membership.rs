//! Tests that the checker accepts legal membership changes, and finds violations of Raft's invariants during a change.

use jepsen_like::history::MemberId;
use jepsen_like::observation::{Fact, LogId};

use crate::checkers::consensus::{leads, told, voted};
use crate::checkers::support::builder::HistoryBuilder;

fn id(index: u64) -> LogId {
    LogId { term: 2, index }
}

fn durable(index: u64) -> Fact {
    Fact::Durable { last: id(index) }
}

fn committed(index: u64) -> Fact {
    Fact::Committed { last: id(index) }
}

fn configuration(index: u64, voters: &[&[MemberId]], learners: &[MemberId]) -> Fact {
    let voters = voters.iter().map(|set| set.to_vec()).collect();
    Fact::Membership { index, voters, learners: learners.to_vec() }
}

/// The same fact from several members.
fn each(members: &[MemberId], fact: &Fact) -> Vec<(MemberId, Fact)> {
    members.iter().map(|member| (*member, fact.clone())).collect()
}

/// A history with members 1 to 3 and leader 1 in term 2, followed by `facts`.
fn after_three(facts: impl IntoIterator<Item = (MemberId, Fact)>) -> HistoryBuilder {
    let mut all = each(&[1, 2, 3], &configuration(0, &[&[1, 2, 3]], &[]));
    all.extend(each(&[1, 2], &voted(2, 1)));
    all.push((1, leads(2)));
    all.extend(facts);
    told(&all)
}

/// Replaces member 2 with member 4 by joint consensus. Each configuration is committed before the next.
fn replaced() -> Vec<(MemberId, Fact)> {
    let mut facts = each(&[1, 2, 3, 4], &durable(5));
    let joint = configuration(5, &[&[1, 2, 3], &[1, 3, 4]], &[]);
    facts.extend(each(&[1, 2, 3, 4], &joint));
    facts.push((1, committed(5)));
    let after = configuration(6, &[&[1, 3, 4]], &[]);
    facts.extend(each(&[1, 3, 4], &after));
    facts.extend(each(&[1, 4], &durable(6)));
    facts.push((1, committed(6)));
    facts
}

#[test]
fn a_member_is_replaced_through_a_joint_configuration() {
    // Each change is committed before the next begins (contract K8).
    after_three(replaced()).is_legal();
}

#[test]
fn a_learner_counts_in_no_quorum() {
    // The leader commits index 7, which only it and the learner have stored (seeded bug R12).
    let with_learner = configuration(4, &[&[1, 2, 3]], &[4]);
    let mut facts = each(&[1, 2, 3, 4], &with_learner);
    facts.extend(each(&[1, 4], &durable(7)));
    facts.extend(each(&[2, 3], &durable(4)));
    facts.push((1, committed(7)));
    after_three(facts).breaks("raft", "COMMITTED_ON_QUORUM", &["index 7", "on 1 of 3 voters"]);
}

#[test]
fn a_removed_member_counts_no_longer() {
    // The leader commits index 9, which only it and the removed member 2 have stored (seeded bug C02).
    let mut facts = replaced();
    facts.extend(each(&[1, 2], &durable(9)));
    facts.push((1, committed(9)));
    after_three(facts).breaks("raft", "COMMITTED_ON_QUORUM", &["index 9", "on 1 of 3 voters"]);
}

#[test]
fn a_joint_configuration_commits_with_both_quorums() {
    // A commit needs a majority of both voter sets. A majority of only one set is a violation (seeded bug R13).
    let joint = configuration(5, &[&[1, 2, 3], &[1, 4, 5]], &[]);
    let one_side = |members: &[MemberId]| {
        let mut facts = each(&[1, 2, 3, 4, 5], &durable(0));
        facts.extend(each(&[1, 2, 3], &joint));
        facts.extend(each(members, &durable(5)));
        facts.push((1, committed(5)));
        after_three(facts)
    };
    one_side(&[1, 2, 4]).is_legal();
    one_side(&[1, 2, 3]).breaks("raft", "COMMITTED_ON_QUORUM", &["on 1 of 3 voters"]);
    one_side(&[1, 4, 5]).breaks("raft", "COMMITTED_ON_QUORUM", &["on 1 of 3 voters"]);
}

#[test]
fn a_commit_under_the_old_configuration_may_be_reported_after_a_change() {
    let mut facts = each(&[1, 2], &durable(4));
    facts.extend(each(&[3, 4, 5], &durable(0)));
    facts.push((1, configuration(5, &[&[1, 2, 3], &[1, 4, 5]], &[])));
    facts.push((1, committed(4)));
    after_three(facts).is_legal();
}

#[test]
fn a_truncated_configuration_no_longer_applies() {
    // The joint configuration at index 5 is truncated, so a majority of the old voters may commit again. Keeping the
    // truncated configuration in force would be wrong (seeded bug R15).
    let mut facts = each(&[1, 2, 3], &durable(6));
    facts.push((1, configuration(5, &[&[1, 2, 3], &[1, 4, 5]], &[])));
    let commit =
        |facts: Vec<(MemberId, Fact)>| after_three(facts.into_iter().chain([(1, committed(6))]));
    commit(facts.clone()).breaks("raft", "COMMITTED_ON_QUORUM", &["on 1 of 3 voters"]);
    facts.push((1, configuration(0, &[&[1, 2, 3]], &[])));
    commit(facts).is_legal();
}

#[test]
fn a_leader_is_elected_by_a_quorum_that_votes() {
    let elect = |voters: &[MemberId]| {
        let mut facts = each(&[4, 5], &voted(1, 9));
        facts.extend(each(&[1, 2, 3], &configuration(0, &[&[1, 2, 3]], &[4, 5])));
        facts.extend(each(&[1, 2, 3], &voted(1, 3)));
        facts.extend(each(voters, &voted(2, 1)));
        facts.push((1, leads(2)));
        told(&facts)
    };
    elect(&[1, 3]).is_legal();
    elect(&[1, 4, 5]).breaks("raft", "ELECTED_BY_QUORUM", &["term 2", "1 of 3 voters"]);
}

#[test]
fn a_joint_configuration_elects_with_both_quorums() {
    let elect = |voters: &[MemberId]| {
        let joint = configuration(5, &[&[1, 2, 3], &[1, 4, 5]], &[]);
        let mut facts = each(&[1, 2, 3, 4, 5], &voted(1, 9));
        facts.extend(each(&[1, 2, 3, 4, 5], &joint));
        facts.extend(each(voters, &voted(2, 1)));
        facts.push((1, leads(2)));
        told(&facts)
    };
    elect(&[1, 2, 5]).is_legal();
    elect(&[1, 2, 3]).breaks("raft", "ELECTED_BY_QUORUM", &["1 of 3 voters"]);
}

#[test]
fn a_learner_must_not_become_leader() {
    let mut facts = each(&[1, 2, 3, 4], &configuration(0, &[&[1, 2, 3]], &[4]));
    facts.push((4, leads(2)));
    told(&facts).breaks("raft", "ELECTED_BY_QUORUM", &["has no vote itself"]);
}

#[test]
fn a_removed_member_may_lead_until_it_knows_its_removal_is_committed() {
    let elect = |since: &[Fact], voters: &[MemberId]| {
        let everybody = [1, 2, 3, 4];
        let mut facts = each(&everybody, &configuration(0, &[&everybody], &[]));
        facts.extend(each(&everybody, &durable(6)));
        facts.extend(each(&everybody, &configuration(5, &[&everybody, &[1, 2, 3]], &[])));
        facts.extend(each(&everybody, &committed(5)));
        facts.extend(each(&everybody, &configuration(6, &[&[1, 2, 3]], &[])));
        facts.extend(each(&everybody, &voted(1, 9)));
        // All members restart. They then report only the newest configuration, which no longer contains member 4.
        let started = Fact::Started { term: 1, vote: None, last_log: id(6), applied: 5 };
        facts.extend(each(&everybody, &started));
        facts.extend(each(&everybody, &configuration(6, &[&[1, 2, 3]], &[])));
        facts.extend(since.iter().map(|fact| (4, fact.clone())));
        facts.extend(each(voters, &voted(2, 4)));
        facts.push((4, leads(2)));
        told(&facts)
    };
    elect(&[], &[1, 2, 4]).is_legal();
    elect(&[], &[1, 4]).breaks("raft", "ELECTED_BY_QUORUM", &["1 of 3 voters"]);
    let breaks = |since: &[Fact]| {
        elect(since, &[1, 2, 4]).breaks("raft", "ELECTED_BY_QUORUM", &["has no vote itself"]);
    };
    breaks(&[committed(6)]);
    // Member 4 claims to lead term 1, in which it restarted. That is a violation, because a restarted leader must win a
    // new election.
    breaks(&[leads(1)]);
    breaks(&[configuration(5, &[&[1, 2, 3]], &[4]), configuration(6, &[&[1, 2, 3]], &[])]);
}

#[test]
fn members_without_reports_have_neither_voted_nor_stored_entries() {
    let mut facts = each(&[1, 2, 3], &configuration(0, &[&[1, 2, 3]], &[]));
    facts.extend([(1, voted(2, 1)), (1, leads(2))]);
    told(&facts).breaks("raft", "ELECTED_BY_QUORUM", &["1 of 3 voters"]);
    after_three([(1, durable(3)), (1, committed(3))]).breaks(
        "raft",
        "COMMITTED_ON_QUORUM",
        &["on 1 of 3 voters"],
    );
}

#[test]
fn a_change_with_disjoint_quorums_is_reported() {
    let step = |voters: &[&[MemberId]]| {
        let mut facts = each(&[1, 2, 3, 4, 5], &durable(4));
        facts.extend([(1, committed(3)), (1, configuration(4, voters, &[])), (1, committed(4))]);
        after_three(facts)
    };
    step(&[&[1, 2, 3, 4]]).is_legal();
    step(&[&[1, 2]]).is_legal();
    step(&[&[3, 4, 5], &[1, 2, 3]]).is_legal();
    step(&[&[1, 4, 5]]).breaks("raft", "ONE_CHANGE", &["{1 2 3} at index 0", "{1 4 5}"]);
}

#[test]
fn only_a_joint_change_may_precede_the_first_commit_of_a_leader() {
    let earlier = |member| (member, Fact::Committed { last: LogId { term: 1, index: 2 } });
    let step = |voters: &[&[MemberId]]| {
        after_three([
            (1, durable(3)),
            (2, durable(3)),
            earlier(2),
            earlier(1),
            (1, configuration(4, voters, &[])),
        ])
    };
    step(&[&[1, 2, 3], &[1, 2]]).is_legal();
    step(&[&[1, 2]]).breaks("raft", "SINGLE_STEP_CHANGE", &["[1, 2, 3] to [1, 2]", "term 2"]);
    let deposed = (1, Fact::Acknowledged { term: 3, leader: 2 });
    after_three([deposed, (1, configuration(4, &[&[1, 2]], &[]))]).is_legal();
}

/// For each guarantee about membership changes, a history that violates it.
pub(crate) fn falsified() -> Vec<(&'static str, HistoryBuilder)> {
    let differs = [
        (1, durable(4)),
        (2, durable(4)),
        (1, configuration(4, &[&[1, 2, 3]], &[4])),
        (1, committed(4)),
        (2, configuration(4, &[&[1, 2, 3, 4]], &[])),
        (2, committed(4)),
    ];
    let mut jump = each(&[1, 2, 4], &durable(4));
    jump.extend([(1, committed(3)), (1, configuration(4, &[&[1, 4, 5]], &[])), (1, committed(4))]);
    // The id of a removed member is never used again (contract G65).
    let mut returns = replaced();
    returns.push((1, configuration(8, &[&[1, 3, 4]], &[2])));
    returns.extend(each(&[1, 3, 4], &durable(8)));
    returns.push((1, committed(8)));
    vec![
        ("CONFIGURATION_MATCHING", after_three(differs)),
        ("ONE_CHANGE", after_three(jump)),
        ("SINGLE_STEP_CHANGE", after_three([(1, configuration(4, &[&[1, 2]], &[]))])),
        ("NEVER_RETURNS", after_three(returns)),
    ]
}
