//! Which votes a member grants, and which responses elect it.

use detcd_api::peer::{Vote, VoteRequest, VoteResponse};
use detcd_node::observer::Observation;
use detcd_node::raft::plausibility::NUMBER_MAX;
use prost::Message;

use super::scripted_peer::{STRANGER, ScriptedPeer, answer_as, unanswered};
use super::{PATIENCE, settle, simulate};
use crate::operator::*;

#[test]
fn a_member_without_entries_remembers_its_vote_and_that_it_has_known_a_leader() {
    simulate(0..8, async |op, dice| {
        op.kill(3);
        assert!(within(PATIENCE, || op.has_data(1)).await);
        op.lose_disk(2);
        wait(2_000).await;
        let mut peer = ScriptedPeer::new(op, 1, 0);
        // The founders do not reach this term by themselves.
        let mut held = Vote { term: 4, node_id: 0, committed: true };
        let mut knows_leader = op.state(1).has_known_leader;
        for step in 0..*dice.pick(&[6, 20]) {
            let is_new_term = step == 0 || dice.percent(50);
            let (term, committed) =
                (held.term + u64::from(is_new_term), step >= 6 && dice.percent(35));
            let other = op.id(2 + dice.index(2));
            let node_id = if committed && !is_new_term { held.node_id } else { other };
            peer.vote = Vote { term, node_id, committed };
            let is_accepted = is_new_term || peer.vote == held || committed;
            match committed {
                true => peer.send("Append", Some(peer.vote)).await.unwrap(),
                false => {
                    assert_eq!(peer.gets_vote(term).await, is_accepted, "{held:?}")
                }
            }
            held = if is_accepted { peer.vote } else { held };
            knows_leader |= committed;
            if dice.percent(40) {
                // Only a heartbeat does not wait for the disk.
                wait(100 * u64::from(committed)).await;
                op.power_loss(1);
                op.restart(1);
            }
            wait(20).await;
            peer.await_start().await;
            let told = peer.describe().await;
            assert_eq!((told.established, told.term), (knows_leader, held.term), "{held:?}");
        }
        // A leader proves that the cluster exists, so member 2 must not found it again.
        op.restart(2);
        assert_eq!(within(2_000, || op.has_data(2)).await, !knows_leader);
    });
}

/// Makes the vote in a response from the candidate's vote, and tells whether it is granted.
type Ballot = fn(Vote) -> (Option<Vote>, bool);

const USELESS: [Ballot; 5] = [
    |vote| (Some(Vote { node_id: STRANGER, ..vote }), false),
    |_| (None, true),
    |vote| (Some(Vote { term: vote.term + 1_000, ..vote }), true),
    |vote| (Some(Vote { term: vote.term + 1_000, ..vote }), false),
    |_| (Some(Vote { term: NUMBER_MAX, node_id: STRANGER, committed: false }), false),
];

#[test]
fn only_a_valid_response_elects_a_candidate() {
    simulate(0..2, async |op, _| {
        settle(op).await;
        [1, 2].into_iter().for_each(|member| op.kill(member));
        let ballot = answer_as(op, 3, USELESS[0], |ballot, method, request| {
            let asked = VoteRequest::decode(request).unwrap_or_default();
            let (vote, granted) = match method {
                "PreVote" => (asked.vote.map(|it| Vote { term: it.term - 1, ..it }), true),
                "Vote" => ballot(asked.vote.unwrap()),
                _ => return unanswered(),
            };
            Ok(VoteResponse { vote, last_log_id: asked.last_log_id, granted }.encode_to_vec())
        });
        op.restart(1);
        let elections = op.observed().elections();
        for (case, useless) in USELESS.into_iter().enumerate() {
            let term = op.state(1).term;
            *ballot.lock().unwrap() = useless;
            wait(2_000).await;
            assert_eq!(op.observed().elections(), elections, "case {case}");
            assert!((term + 1..term + 1_000).contains(&op.state(1).term), "case {case}");
        }
        *ballot.lock().unwrap() = |vote| (Some(vote), true);
        assert!(within(PATIENCE, || op.state(1).is_leader).await);
        wait(1_200).await;
        assert_eq!(op.status(1).await.leader, 0, "nobody has followed the leader");
    });
}

/// Otherwise the member with the longest log could stay in a term that all others refuse.
#[test]
fn a_member_takes_a_higher_term_from_the_refusal_of_its_pre_vote() {
    simulate(0..1, async |op, _| {
        settle(op).await;
        [1, 2].into_iter().for_each(|member| op.kill(member));
        let term = op.state(1).term + 10;
        let higher = Vote { term, node_id: op.id(3), committed: false };
        answer_as(op, 3, higher, |vote, method, _| match method {
            "PreVote" => {
                Ok(VoteResponse { vote: Some(*vote), ..Default::default() }.encode_to_vec())
            }
            _ => unanswered(),
        });
        op.restart(1);
        assert!(within(PATIENCE, || op.state(1).term == term).await);
    });
}

/// It may have lost entries that its followers have, and would write other entries under their log ids.
#[test]
fn a_leader_does_not_resume_its_term_after_a_restart() {
    simulate(0..1, async |op, _| {
        settle(op).await;
        let (term, seen) = (op.state(1).term, op.observed().look_from(0, <[_]>::len));
        op.power_loss(1);
        op.restart(1);
        assert!(op.serves(1, PATIENCE).await);
        for record in op.observed().records_from(seen) {
            if let Observation::Role { term: led, is_leader: true, .. } = record.observation {
                assert!(led > term, "member {} leads in term {led}", record.member);
            }
        }
    });
}
