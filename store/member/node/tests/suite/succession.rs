//! Changes the membership while the leader changes, or while a new member catches up.

use detcd_node::observer::Observation::Membership;
use futures_util::future::{join, join_all};
use sim::network::LinkOptions;

use crate::operator::*;

#[test]
fn a_change_that_waits_behind_the_leaders_removal_goes_to_the_next_leader() {
    for members in 2..=4 {
        let config = settings(members, |it| it.election_timeout_ms = 1_000);
        operate(1, config, async |op| {
            let (leader, follower) = (op.ready().await, op.api(2).await);
            let next_change = async {
                op.observe(1, |it| matches!(it, Membership { .. })).await;
                timeout(500, add(&follower, &absent_url(1), true)).await.unwrap().unwrap()
            };
            let (_, added) = join(remove(&leader, op.id(1)), next_change).await;
            assert!(added.members.iter().all(|it| it.id != op.id(1)));
            op.await_removal(1).await;
        });
    }
}

#[test]
fn a_slow_newcomer_votes_only_when_it_no_longer_delays_writes() {
    operate(1, settings(1, |_| {}), async |op| {
        let api = op.ready().await;
        for _ in 0..10 {
            join_all((0..100).map(|_| put(&api, "old", 100))).await;
        }
        op.start_newcomer(&api, false).await.unwrap();
        op.set_link(1, 2, LinkOptions { bandwidth: Some(80_000), ..LinkOptions::default() });
        while op.look(1, 0).unwrap().raft.voters[0].len() == 1 {
            assert!(timeout(1_000, put(&api, "new", 0)).await.is_some());
            assert!(op.now_ms() < REACTION_MS, "the newcomer gets no vote");
            wait(100).await;
        }
    });
}
