//! Starts founders late, or without their data (K1, K2).

use std::collections::BTreeMap;
use std::sync::Arc;

use detcd_node::observer::Observation;
use detcd_node::wal::{Log, Options};
use sim::SimRuntime;
use sim::cluster::Record;

use crate::operator::*;

pub(crate) const LOST_DATA: &str = "has already been bootstrapped";

async fn assert_no_files(op: &Operator, members: [usize; 2]) {
    wait(2_000).await;
    assert_eq!(members.map(|member| op.disk(member).names().len()), [0, 0]);
}

#[test]
fn only_a_majority_founds_the_cluster_and_a_removed_founder_creates_no_files() {
    operate(1, settings(5, |_| {}), async |op| {
        (3..=5).for_each(|member| op.kill(member));
        op.restart_founder_with(3, |it| it.initial_cluster_token = "other".into());
        assert_no_files(op, [1, 2]).await;
        op.kill(3);
        op.restart_founder_with(3, |_| {});
        op.await_service(1).await;
        remove(&op.api(1).await, op.id(4)).await.unwrap();
        op.restart_all();
        op.await_removal(4).await;
        assert!(op.disk(4).names().is_empty());
        op.await_service(5).await;
    });
}

#[test]
fn founders_with_lost_disks_are_no_majority_of_a_grown_cluster() {
    operate(1, settings(3, |_| {}), async |op| {
        op.ready().await;
        let (voter, _, learner) = (op.grow(false).await, op.grow(false).await, op.grow(true).await);
        wait(500).await;
        op.lose_disk(learner);
        // This leader has never seen the learner's log.
        op.make_leader(voter).await;
        op.restart(learner);
        op.await_failure(learner, LOST_DATA).await;

        op.kill(3);
        for founder in [1, 2] {
            op.lose_disk(founder);
            op.restart(founder);
        }
        assert_no_files(op, [1, 2]).await;
        op.kill(2);
        op.restart(3);
        op.await_failure(1, LOST_DATA).await;
    });
}

/// Returns the votes by member and term. No member may vote twice in a term, and no term may have two leaders.
fn votes(op: &Operator) -> BTreeMap<(usize, u64), u64> {
    let (mut votes, mut leaders) = (BTreeMap::new(), BTreeMap::new());
    for Record { member, observation, .. } in op.observed().records_from(0) {
        match observation {
            Observation::Voted { term, candidate } => {
                assert_eq!(*votes.entry((member, term)).or_insert(candidate), candidate);
            }
            Observation::Role { term, is_leader: true, .. } => {
                assert_eq!(*leaders.entry(term).or_insert(member), member);
            }
            _ => {}
        }
    }
    votes
}

#[test]
fn a_founder_that_loses_its_disk_in_the_first_election_does_not_vote_or_lead_twice() {
    operate_each(0..80, defaults(3, |_| {}), async |op, seed| {
        wait(300 + 20 * seed).await;
        let mut given = votes(op).into_iter().map(|((member, _), it)| (member, it));
        let wiped = given.find(|(member, it)| (op.id(*member) == *it) == (seed % 2 == 0));
        let wiped = wiped.map_or(1, |(member, _)| member);
        op.allow_failure(wiped);
        op.lose_disk(wiped);
        op.restart(wiped);
        wait(20).await;
        // The next election then needs the wiped member's vote.
        let leader = op.leader().filter(|leader| *leader != wiped);
        leader.inspect(|leader| op.power_loss(*leader));
        wait(4_000).await;
        leader.inspect(|leader| op.restart(*leader));
        wait(10_000).await;
        assert!(!votes(op).is_empty() && op.observed().elections() > 0, "seed {seed}");
    });
}

/// A founder must not vote in a term that the others have reached before its start.
#[test]
fn a_founder_joins_after_any_startup_delay() {
    let votes_in_term_1 = Vec::from_iter((0..60).map(|seed| {
        operate(seed, defaults(3, |_| {}), async move |op| {
            op.kill(3);
            wait(10 * seed).await;
            op.restart(3);
            assert!(op.serves(3, 10_000).await, "seed {seed}");
            votes(op).contains_key(&(3, 1))
        })
    }));
    assert!(votes_in_term_1.contains(&false) && votes_in_term_1.contains(&true));
}

/// A member leaves such a log if it crashes during its first start, before it stores a vote.
#[test]
fn a_founder_with_a_lost_disk_and_a_blank_log_gives_no_vote() {
    operate(1, defaults(3, |_| {}), async |op| {
        op.ready().await;
        (1..=2).for_each(|member| op.kill(member));
        let disk = || Arc::new(op.disk(2).mount());
        let identity = Log::<SimRuntime>::identify(disk()).await.unwrap().unwrap();
        op.lose_disk(2);
        Log::<SimRuntime>::open(disk(), identity, Options::default()).await.unwrap().0.stop().await;
        let elections = op.observed().elections();
        op.allow_failure(2);
        op.restart(2);
        wait(20_000).await;
        assert_eq!(op.observed().elections(), elections);
    });
}
