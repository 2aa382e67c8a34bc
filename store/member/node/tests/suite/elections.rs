//! Tests how soon elections happen, and that a reconnecting member causes none. The election timeout is a second.

use std::collections::BTreeSet;
use std::time::Duration;

use sim::SimRuntime;

use crate::operator::*;

#[test]
fn s58_a_single_member_serves_within_an_election_timeout_and_sooner_after_a_restart() {
    operate(1, defaults(1, |_| {}), async |op| {
        for millis in [1_000, 200] {
            wait(millis).await;
            assert!(op.leader() == Some(1) && op.writes(1, "k").await);
            op.kill(1);
            op.restart(1);
        }
    });
}

#[test]
fn k11_a_member_that_reconnects_causes_no_election() {
    operate_each(0..5, defaults(3, |_| {}), async |op, _| {
        op.ready().await;
        let elections = op.observed().elections();
        op.isolate(2);
        wait(10_000).await;
        op.heal_all();
        wait(20_000).await;
        assert_eq!((op.leader(), op.observed().elections()), (Some(1), elections));
    });
}

#[test]
fn k45_an_election_follows_the_last_heartbeat_after_a_random_time() {
    let outage = async |op: &Operator| {
        wait(10_000).await;
        let (elections, begin) = (op.observed().elections(), op.now_ms());
        op.power_loss(op.leader().unwrap());
        // This allows for a split vote.
        assert!(within(4_000, || op.observed().elections() > elections).await);
        op.now_ms() - begin
    };
    let outages = BTreeSet::from_iter((0..20).map(|it| operate(it, defaults(3, |_| {}), outage)));
    let (shortest, longest) = (*outages.first().unwrap(), *outages.last().unwrap());
    assert!(shortest > 500 && longest - shortest > 200, "{outages:?}");
}

#[test]
fn k13_the_first_election_begins_long_before_an_election_timeout() {
    operate(1, defaults(3, |_| {}), async |op| {
        // Founders first listen for former peers, for three heartbeat intervals.
        assert!(within(500, || op.members().any(|member| op.state(member).term > 0)).await);
    });
}

#[test]
fn only_the_newest_leader_counts_as_contact_and_refutes_a_suspicion() {
    sim::run(1, || async {
        let contact = detcd_raft::LeaderContact::<SimRuntime>::default();
        let limit = Duration::from_millis(150);
        let state = || (contact.is_heard_within(limit), contact.is_suspicion_refuted());
        contact.heard(2);
        contact.suspect(2);
        assert_eq!(state(), (true, false));
        for (term, expected) in [(1, (false, false)), (2, (true, true)), (3, (true, false))] {
            wait(300).await;
            contact.heard(term);
            assert_eq!(state(), expected, "after a message of term {term}");
        }
    });
}
