//! Tests how soon elections happen, and that a reconnecting member causes none.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft_rt::{AsyncRuntime, Instant};
use sim::{Cluster, ClusterConfig, SimInstant, SimRuntime, World, run};

const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);

fn boot(members: usize) -> Cluster {
    Cluster::boot(&World::default(), &ClusterConfig::with_members(members))
}

/// A cluster of three members and its leader.
async fn settled() -> (Cluster, usize) {
    let cluster = boot(3);
    SimRuntime::sleep(10 * ELECTION_TIMEOUT).await;
    let leader = cluster.leader().expect("a cluster without faults has a leader");
    (cluster, leader)
}

#[test]
fn s58_a_single_member_leads_within_an_election_timeout() {
    run(1, || async {
        let cluster = boot(1);
        SimRuntime::sleep(ELECTION_TIMEOUT).await;
        assert_eq!(cluster.leader(), Some(1));
    });
}

#[test]
fn k11_a_member_that_reconnects_causes_no_election() {
    for seed in 0..5 {
        run(seed, || async {
            let (cluster, leader) = settled().await;
            let elections = cluster.observed().elections();
            cluster.isolate(leader % 3 + 1);
            SimRuntime::sleep(10 * ELECTION_TIMEOUT).await;
            cluster.heal_all();
            SimRuntime::sleep(20 * ELECTION_TIMEOUT).await;
            assert_eq!(cluster.leader(), Some(leader));
            assert_eq!(cluster.observed().elections(), elections);
        });
    }
}

#[test]
fn k45_an_election_follows_the_last_heartbeat_after_a_random_time() {
    let outage = || async {
        let (cluster, leader) = settled().await;
        let (elections, begin) = (cluster.observed().elections(), SimInstant::now());
        cluster.power_loss(leader);
        while cluster.observed().elections() == elections {
            assert!(
                begin.elapsed() < 4 * ELECTION_TIMEOUT,
                "no leader, even allowing for a split vote"
            );
            SimRuntime::sleep(Duration::from_millis(10)).await;
        }
        begin.elapsed()
    };
    let outages: BTreeSet<Duration> = (0..20).map(|seed| run(seed, outage)).collect();
    let (shortest, longest) = (*outages.first().unwrap(), *outages.last().unwrap());
    assert!(shortest > ELECTION_TIMEOUT / 2, "{outages:?}");
    assert!(longest - shortest > ELECTION_TIMEOUT / 5, "{outages:?}");
}

#[test]
fn k13_the_first_election_begins_long_before_an_election_timeout() {
    run(1, || async {
        let cluster = boot(3);
        // Founders first listen for former peers, for three heartbeat intervals.
        SimRuntime::sleep(ELECTION_TIMEOUT / 2).await;
        assert!(cluster.members().any(|member| cluster.observed().status(member).term > 0));
    });
}

#[test]
fn only_the_newest_leader_counts_as_contact_and_refutes_a_suspicion() {
    run(1, || async {
        let contact = detcd_raft::LeaderContact::<SimRuntime>::default();
        let limit = Duration::from_millis(150);
        let state = || (contact.is_heard_within(limit), contact.is_suspicion_refuted());
        contact.heard(2);
        contact.suspect(2);
        assert_eq!(state(), (true, false));
        for (term, expected) in [(1, (false, false)), (2, (true, true)), (3, (true, false))] {
            SimRuntime::sleep(2 * limit).await;
            contact.heard(term);
            assert_eq!(state(), expected, "after a message of term {term}");
        }
    });
}
