//! Tests linearizable reads through a follower. In a cluster of three, the leader and the follower that asks are a
//! quorum, so the leader needs no confirmation from the other follower.

use jepsen_like::observation::Fact;
use reports::Verdict;
use scenarios::run::judge;

use crate::support::{observations, plan_of, run_plan};

/// Runs a cluster without faults and with one client. Returns how many read indexes the followers received, and how
/// many quorum checks the leader made for these reads.
fn rounds(members: usize) -> (usize, usize) {
    let mix = "put 10 range 90 delete 0 txn 0 cas 0 compact 0";
    let plan = plan_of(&format!("members {members}\nmix {mix}\nclients 1\npace 5ms\nduration 8s"));
    let ran = run_plan(&plan, 7);
    assert_eq!(judge(&plan, &ran).verdict, Verdict::Pass);
    let (mut asking, mut answered, mut confirmed) = (false, 0, 0);
    for seen in observations(&ran) {
        match seen.fact {
            Fact::ReadAsked => asking = true,
            Fact::ReadBegun if asking => confirmed += 1,
            Fact::ReadAnswered { .. } => {
                asking = false;
                answered += 1;
            }
            _ => {}
        }
    }
    (answered, confirmed)
}

#[test]
fn a_follower_read_needs_no_quorum_round_with_three_members() {
    let (answered, confirmed) = rounds(3);
    assert!(answered > 50 && confirmed == 0, "{confirmed} of {answered}");
}

#[test]
fn a_follower_read_needs_a_quorum_round_with_five_members() {
    let (answered, confirmed) = rounds(5);
    assert!(answered > 50 && confirmed == answered, "{confirmed} of {answered}");
}
