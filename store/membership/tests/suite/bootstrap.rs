//! A founding member loses its disk during the first election (K1, K2). It may start again, but never votes twice in a
//! term, and no term has two leaders.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use detcd_raft::observer::Observation;
use detcd_wal as wal;
use openraft_rt::AsyncRuntime;
use sim::{Cluster, ClusterConfig, SimRuntime, World};

/// The candidate that each member voted for in each term, and the leader of each term.
#[derive(Debug, Default)]
struct Seen {
    votes: BTreeMap<(usize, u64), u64>,
    leaders: BTreeMap<u64, usize>,
}

impl Seen {
    fn look(cluster: &Cluster, story: &str) -> Self {
        let mut seen = Self::default();
        for record in cluster.observed().records_from(0) {
            match record.observation {
                Observation::Voted { term, candidate } => {
                    let first = *seen.votes.entry((record.member, term)).or_insert(candidate);
                    assert_eq!(
                        first, candidate,
                        "{story}: member {} in term {term}",
                        record.member
                    );
                }
                Observation::Role { term, is_leader: true, .. } => {
                    let first = *seen.leaders.entry(term).or_insert(record.member);
                    assert_eq!(first, record.member, "{story}: two lead in term {term}");
                }
                _ => {}
            }
        }
        seen
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Vote {
    ForItself,
    ForAnother,
}

/// The first member that has given such a vote.
fn first_voter(cluster: &Cluster, vote: Vote) -> Option<usize> {
    cluster.observed().records_from(0).into_iter().find_map(|record| {
        let Observation::Voted { candidate, .. } = record.observation else { return None };
        let is_own = cluster.id(record.member) == Some(candidate);
        (is_own == (vote == Vote::ForItself)).then_some(record.member)
    })
}

/// Lets such a voter lose its disk during the first election, and restarts it. Then checks all votes and leaders.
fn lose_a_disk(seed: u64, vote: Vote) {
    let at = Duration::from_millis(300 + 40 * seed);
    let story = format!("seed {seed}, at {at:?}");
    sim::run(seed, move || async move {
        let cluster = Cluster::boot(&World::default(), &ClusterConfig::default());
        SimRuntime::sleep(at).await;
        let wiped = first_voter(&cluster, vote).unwrap_or(1);
        cluster.lose_disk(wiped);
        cluster.restart(wiped);
        SimRuntime::sleep(Duration::from_millis(20)).await;
        // Takes the leader down, so that the next election needs the wiped member's vote.
        let leader = cluster.leader().filter(|leader| *leader != wiped);
        if let Some(leader) = leader {
            cluster.power_loss(leader);
        }
        SimRuntime::sleep(Duration::from_secs(4)).await;
        if let Some(leader) = leader {
            cluster.restart(leader);
        }
        SimRuntime::sleep(Duration::from_secs(10)).await;
        let seen = Seen::look(&cluster, &story);
        assert!(!seen.leaders.is_empty(), "{story}: nobody ever led");
        assert!(!seen.votes.is_empty(), "{story}: nobody ever voted");
    });
}

#[test]
fn a_member_that_loses_its_disk_in_the_first_election_does_not_vote_twice() {
    for seed in 0..40 {
        lose_a_disk(seed, Vote::ForAnother);
    }
}

#[test]
fn a_candidate_that_loses_its_disk_does_not_lead_in_the_same_term_again() {
    for seed in 0..40 {
        lose_a_disk(seed, Vote::ForItself);
    }
}

#[test]
fn a_founder_joins_after_any_startup_delay() {
    // Counts the runs in which member 3 did not vote in term 1. If the other members have reached a term before member
    // 3 starts, member 3 must neither vote nor campaign in that term.
    let mut abstained = 0;
    for seed in 0..60 {
        let late = Duration::from_millis(10 * seed);
        abstained += sim::run(seed, move || async move {
            let cluster = Cluster::boot(&World::default(), &ClusterConfig::default());
            cluster.kill(3);
            SimRuntime::sleep(late).await;
            cluster.restart(3);
            SimRuntime::sleep(Duration::from_secs(10)).await;
            for record in cluster.observed().records_from(0) {
                if let Observation::Failed { reason } = record.observation {
                    panic!("late by {late:?}: member {} stopped: {reason}", record.member);
                }
            }
            assert!(cluster.is_up(3) && cluster.observed().status(3).applied > 0, "{late:?}");
            let seen = Seen::look(&cluster, &format!("late by {late:?}"));
            let first = seen.votes.keys().filter(|(member, _)| *member == 3).map(|(_, term)| *term);
            usize::from(first.min() != Some(1))
        });
    }
    assert!(
        (1..60).contains(&abstained),
        "member 3 did not vote in term 1 in {abstained} of 60 runs"
    );
}

#[test]
fn a_founder_with_a_lost_disk_and_a_blank_log_gives_no_vote() {
    sim::run(1, || async {
        let cluster = Cluster::boot(&World::default(), &ClusterConfig::default());
        SimRuntime::sleep(Duration::from_secs(5)).await;
        let leader = cluster.leader().expect("the first election is over");
        let wiped = leader % 3 + 1;
        cluster.kill(leader);
        cluster.kill(wiped);

        // Replaces the member's disk by one that has only an empty log. A member leaves this state if it crashes during
        // its first start, before it stores a vote.
        let disk = || Arc::new(cluster.host(wiped).disk().mount());
        let identity = wal::Log::<SimRuntime>::identify(disk()).await.unwrap().unwrap();
        cluster.lose_disk(wiped);
        let opened = wal::Log::<SimRuntime>::open(disk(), identity, wal::Options::default()).await;
        opened.unwrap().0.stop().await;

        let before = Seen::look(&cluster, "before the restart").leaders;
        cluster.restart(wiped);
        SimRuntime::sleep(Duration::from_secs(20)).await;
        assert_eq!(Seen::look(&cluster, "after the restart").leaders, before);
    });
}
