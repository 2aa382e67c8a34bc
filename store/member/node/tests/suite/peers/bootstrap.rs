//! Whether a member without data starts, given what its peers tell it.

use detcd_api::peer::{DescribeReply, MemberDescription};
use detcd_node::bootstrap::STARTING;
use detcd_node::config::ClusterState::{Existing, New};
use detcd_node::raft::plausibility::NUMBER_MAX;
use prost::Message;
use tonic::Status;

use super::scripted_peer::{Reply, STRANGER, ScriptedPeer, answer_as, unanswered};
use super::{PATIENCE, simulate};
use crate::operator::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Starts,
    Waits,
    IsRemoved,
    /// The member exits with an error that contains this text.
    Fails(&'static str),
}
use Outcome::*;

const LOST_DATA: Outcome = Fails("has already been bootstrapped");
const OTHER_URLS: Outcome = Fails("error validating peerURLs");
const TERM: u64 = 5;

/// Each case changes the reply of a confirmed leader, and has the outcomes of a founder and of a joining member.
type Case = (fn(&mut DescribeReply), [Outcome; 2]);

const CASES: [Case; 13] = [
    (|_| {}, [Starts, Starts]),
    (|it| it.members[0].name = "n1".into(), [LOST_DATA, LOST_DATA]),
    (|it| it.members[0].has_log = true, [LOST_DATA, LOST_DATA]),
    (|it| it.members[0].votes = true, [Starts, LOST_DATA]),
    (|it| _ = it.members.remove(0), [IsRemoved, OTHER_URLS]),
    (|it| it.members[2].peer_urls = vec!["http://10.0.9.1:2380".into()], [Starts, OTHER_URLS]),
    (|it| it.cluster_id ^= 1, [Waits, Starts]),
    (|it| it.term = NUMBER_MAX, [Waits, Waits]),
    (|it| it.confirmed = false, [Waits, Waits]),
    (|it| (it.confirmed, it.sender_removed) = (false, true), [IsRemoved, Waits]),
    // The only running voter of two needs no confirmation, because it is part of every quorum.
    (|it| (it.confirmed, it.members[2].is_learner) = (false, true), [Waits, Starts]),
    (|it| (it.confirmed, it.established) = (false, false), [Starts, Waits]),
    (|it| (it.confirmed, it.established, it.member_id) = (false, false, STRANGER), [Waits, Waits]),
];

fn describe(reply: &mut DescribeReply, method: &str, _: &[u8]) -> Reply {
    if method == "Describe" { Ok(reply.encode_to_vec()) } else { unanswered() }
}

/// What member 2 tells as a leader that waits for member 1.
fn leaders_reply(op: &Operator) -> DescribeReply {
    let members = [(1, ""), (2, "n2"), (3, "")].map(|(member, name)| {
        let (id, config) = (op.id(member), op.founder_config(member));
        let peer_urls = config.initial_advertise_peer_urls;
        MemberDescription { id, name: name.into(), peer_urls, ..Default::default() }
    });
    let (cluster_id, member_id) = (ScriptedPeer::new(op, 1, 0).cluster_id, op.id(2));
    let reply =
        DescribeReply { cluster_id, member_id, members: members.into(), ..Default::default() };
    DescribeReply { established: true, confirmed: true, term: TERM, ..reply }
}

#[test]
fn a_member_without_data_starts_only_with_consent_and_votes_only_in_later_terms() {
    simulate(0..1, async |op, _| {
        op.kill(3);
        let script = answer_as(op, 2, DescribeReply::default(), describe);
        for (case, (edit, outcomes)) in CASES.into_iter().enumerate() {
            for (state, due) in [New, Existing].into_iter().zip(outcomes) {
                let (mut reply, case) = (leaders_reply(op), format!("{case} with {state:?}"));
                edit(&mut reply);
                let mut peer = ScriptedPeer::new(op, 1, op.id(2));
                peer.cluster_id = reply.cluster_id;
                *script.lock().unwrap() = reply;
                op.lose_disk(1);
                op.restart_founder_with(1, |it| it.initial_cluster_state = state);
                wait(1_000).await;
                let outcome = match (op.take_failures().pop().map(|it| it.1), due) {
                    (Some(error), Fails(text)) if error.contains(text) => due,
                    (Some(error), _) => panic!("case {case}: {error}"),
                    _ if op.has_data(1) => Starts,
                    _ if op.is_up(1) => Waits,
                    _ => IsRemoved,
                };
                assert_eq!(outcome, due, "case {case}");
                // The member may have voted in the reported term before it lost its disk.
                for term in [TERM, TERM + 1].into_iter().filter(|_| due == Starts) {
                    assert_eq!(peer.gets_vote(term).await, term > TERM, "case {case}");
                }
            }
        }
    });
}

#[test]
fn a_majority_of_empty_founders_waits_for_a_member_that_loads_its_data() {
    simulate(0..1, async |op, _| {
        let reply = Err(Status::unavailable(STARTING));
        let reply = answer_as(op, 3, reply, |reply: &mut Reply, _, _| reply.clone());
        wait(5_000).await;
        assert!(!op.has_data(1) && !op.has_data(2));
        *reply.lock().unwrap() = unanswered();
        assert!(within(PATIENCE, || op.has_data(1) && op.has_data(2)).await);
    });
}
