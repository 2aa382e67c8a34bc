//! What a leader concludes from the messages of a follower that it needs for its quorum.

use std::sync::{Arc, Mutex};

use detcd_api::etcdserverpb::PutRequest;
use detcd_api::peer::append_response::{Matched, Result as Answer};
use detcd_api::peer::*;
use detcd_node::config::Config;
use detcd_node::raft::plausibility::NUMBER_MAX;
use futures_util::future::join;
use prost::Message;

use super::scripted_peer::{STRANGER, ScriptedPeer, answer_as, matched, unanswered};
use super::{PATIENCE, settle, simulate, simulate_with};
use crate::operator::*;

/// Makes a response from the leader's vote and the last log id in the request.
type Respond = fn(Vote, LogId) -> Option<Answer>;
/// The wrong response, and the requests that get it. Other requests succeed.
type Fault = Option<(Respond, fn(&AppendRequest) -> bool)>;

/// The leader's log ends at most one entry after the request.
const IMPOSSIBLE: [Respond; 11] = [
    // This one could answer an earlier heartbeat, so the leader may count it as contact.
    |_, _| Some(matched(LogId::default())),
    |_, _| None,
    |_, id| Some(matched(LogId { index: id.index + 2, ..id })),
    |_, id| Some(matched(LogId { index: u64::MAX, ..id })),
    |_, id| Some(matched(LogId { term: id.term + 1, ..id })),
    |_, _| Some(Answer::Conflict(LogId::default())),
    |_, id| Some(Answer::Conflict(LogId { index: id.index + 2, ..id })),
    |_, id| Some(Answer::Conflict(LogId { term: id.term + 1, ..id })),
    |vote, _| Some(Answer::HigherVote(Vote { term: vote.term + 1, ..vote })),
    |_, _| higher_vote(NUMBER_MAX),
    |_, _| higher_vote(u64::MAX),
];

fn higher_vote(term: u64) -> Option<Answer> {
    Some(Answer::HigherVote(Vote { term, node_id: STRANGER, committed: false }))
}

/// Leaves the leader 1 with one follower, which is scripted.
async fn script_follower(op: &Operator) -> Arc<Mutex<Fault>> {
    settle(op).await;
    let fault = answer_as(op, 3, None, |fault: &mut Fault, method, request| {
        let ("Append", Ok(request)) = (method, AppendRequest::decode(request)) else {
            return unanswered();
        };
        let last = request.entries.last().and_then(|entry| entry.log_id).or(request.prev_log_id);
        let result = match fault.filter(|(_, is_hit)| is_hit(&request)) {
            Some((respond, _)) => respond(request.vote.unwrap(), last.unwrap_or_default()),
            None => Some(Answer::Matched(Matched { log_id: last })),
        };
        Ok(AppendResponse { result }.encode_to_vec())
    });
    wait(500).await;
    op.kill(2);
    assert!(op.serves(1, 1_000).await);
    fault
}

#[test]
fn an_impossible_response_commits_nothing_confirms_no_read_and_ends_no_term() {
    simulate(0..2, async |op, dice| {
        let (fault, term) = (script_follower(op).await, op.state(1).term);
        for case in dice.shuffled(Vec::from_iter(0..IMPOSSIBLE.len())) {
            wait(300).await;
            let mut kv = op.api(1).await.kv();
            kv.put(PutRequest::new("a", "")).await.unwrap();
            let revision = op.state(1).revision;
            *fault.lock().unwrap() = Some((IMPOSSIBLE[case], |_| true));
            let put = timeout(1_500, kv.put(PutRequest::new("a", "")));
            assert!(!join(put, op.serves(1, 1_500)).await.1, "case {case}");
            let status = op.status(1).await;
            assert_eq!((status.raft_term, op.state(1).revision), (term, revision), "{case}");
            assert!(status.leader == 0 || case == 0, "case {case} counts as contact");
            *fault.lock().unwrap() = None;
            assert!(within(PATIENCE, || op.state(1).revision > revision).await);
        }
    });
}

#[test]
fn a_higher_vote_deposes_the_leader_and_confirms_no_read() {
    const HIGHER: Respond = |vote, _| higher_vote(vote.term + 1);
    simulate(0..4, async |op, _| {
        let (fault, term) = (script_follower(op).await, op.state(1).term);
        if op.world().streams().seed() % 2 == 0 {
            *fault.lock().unwrap() = Some((HIGHER, |it| it.prev_log_id.is_none()));
            assert!(!op.serves(1, 500).await);
            *fault.lock().unwrap() = Some((HIGHER, |it| it.entries.is_empty()));
        } else {
            *fault.lock().unwrap() = Some((HIGHER, |it| !it.entries.is_empty()));
            timeout(100, op.api(1).await.kv().put(PutRequest::new("a", ""))).await;
        }
        assert!(within(1_000, || op.state(1).term > term).await);
    });
}

#[test]
fn a_leader_confirms_a_read_or_a_description_only_with_a_quorum() {
    let configure = |it: &mut Config, _| it.election_timeout_ms = 2_000;
    simulate_with(0..1, configure, async |op, _| {
        settle(op).await;
        let (peer, state) = (ScriptedPeer::new(op, 1, op.id(2)), op.state(1));
        let told = peer.describe().await;
        assert!(told.confirmed && told.members.iter().all(|it| it.has_log));
        assert!(!ScriptedPeer::new(op, 2, STRANGER).describe().await.confirmed);
        op.isolate(1);
        let ScriptedPeer { cluster_id, recipient, .. } = peer;
        let own = Vote { term: state.term, node_id: recipient, committed: true };
        for vote in [
            None,
            Some(Vote { term: own.term + 1, ..own }),
            Some(Vote { term: own.term - 1, ..own }),
            Some(Vote { node_id: op.id(3), ..own }),
            Some(Vote { committed: false, ..own }),
            Some(own),
        ] {
            for sender in [op.id(2), recipient, STRANGER] {
                let request = ReadIndexRequest { cluster_id, recipient, sender, vote };
                let reply = timeout(40, peer.call::<ReadIndexReply>("ReadIndex", request)).await;
                let index = reply.and_then(|it| it.unwrap().result);
                let index = index.filter(|it| matches!(it, read_index_reply::Result::Index(_)));
                let is_quorum = sender == op.id(2) && vote == Some(own);
                let due = is_quorum.then_some(read_index_reply::Result::Index(state.applied));
                assert_eq!(index, due, "{request:x?}");
            }
        }
        assert!(!peer.describe().await.confirmed);
    });
}
