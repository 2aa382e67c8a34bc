//! Whose calls a member admits, and how it learns that its peers admit it no longer.

use detcd_api::peer::entry::Payload;
use detcd_api::peer::{
    ForwardReply, ForwardRequest, ReconfigureReply, ReconfigureRequest, Vote, forward_reply,
};
use detcd_machine::{Command, Put, Requester, Txn, TxnOp};
use detcd_node::bootstrap::STARTING;
use detcd_node::observer::Observation;
use detcd_node::raft::codec::{decode_command, encode_command, error_to_peer};
use detcd_node::raft::leader_ops::LeaderError;
use detcd_node::raft::peers::REMOVED;
use detcd_node::state::Lineage;
use tonic::{Code, Status};

use super::scripted_peer::{STRANGER, ScriptedPeer, answer_as, membership};
use super::{PATIENCE, settle, simulate};
use crate::operator::*;

/// The methods whose requests name their recipient.
const METHODS: &str = "Append Vote PreVote Snapshot TransferLeader ReadIndex Forward \
    LeaseRenew LeaseTimeToLive Reconfigure Hash Progress";
const OTHER_LINEAGE: &str = "another cluster with the same ID";
const OTHER_CLUSTER: &str = "cluster ID mismatch";
const OTHER_RECIPIENT: &str = "is meant for member";

/// What the called member knows about the sender.
#[derive(Debug, Clone, Copy)]
enum Sender {
    Listed,
    Removed,
    Unknown,
    /// Nobody joins without the only voter.
    UnknownToOnlyVoter,
}

/// Calls each method. An admitted request may still fail for its content.
pub(crate) async fn expect_refusal(peer: &ScriptedPeer<'_>, due: Option<&str>) {
    for method in METHODS.split(' ') {
        let vote = Vote { term: 0, committed: !method.ends_with("Vote"), ..peer.vote };
        let status = peer.send(method, Some(vote)).await.err().unwrap_or(Status::ok(""));
        let mut refusals = [REMOVED, OTHER_LINEAGE, OTHER_CLUSTER, OTHER_RECIPIENT].into_iter();
        let refusal = refusals.find(|it| status.message().contains(it));
        assert_eq!(refusal, due, "{method} of {:x} in {:?}", vote.node_id, peer.lineage);
        assert!(![Code::Unavailable, Code::DeadlineExceeded].contains(&status.code()), "{status}");
    }
}

fn applied_lineage(op: &Operator) -> Lineage {
    let mut records = op.observed().records_from(0).into_iter().rev();
    let lineage = records.find_map(|record| {
        let Observation::Applied { command, .. } = record.observation else { return None };
        let (_, Command::SetMember(member)) = decode_command(command).ok()? else { return None };
        Lineage::from_attributes(&member)
    });
    lineage.unwrap()
}

/// Tries the lineages that precede, equal, continue and contradict that of member 2.
async fn expect_sender(op: &Operator, id: u64, sender: Sender) {
    let own = applied_lineage(op).to_string();
    let numbers = Vec::from_iter(own.split('.'));
    let earlier = (0..=numbers.len()).map(|count| numbers[..count].join("."));
    let mut peer = ScriptedPeer::new(op, 2, id);
    for lineage in earlier.chain([format!("{own}.1"), "0.0".into(), "1".into()]) {
        let (is_behind, is_ahead) = (own.starts_with(&lineage), lineage.starts_with(&own));
        let has_missed_force = lineage.contains('.') && !is_ahead;
        let due = match sender {
            _ if !is_behind && !is_ahead => Some(OTHER_LINEAGE),
            Sender::Removed => Some(REMOVED),
            Sender::UnknownToOnlyVoter => Some(OTHER_LINEAGE),
            Sender::Unknown if has_missed_force => Some(OTHER_LINEAGE),
            Sender::Listed | Sender::Unknown => None,
        };
        peer.lineage = lineage;
        expect_refusal(&peer, due).await;
        // A removal does not concern a cluster that was forced afterwards.
        assert_eq!(peer.describe().await.sender_removed, due == Some(REMOVED) && is_behind);
    }
}

#[test]
fn a_member_is_admitted_from_the_append_of_its_addition_to_the_commit_of_its_removal() {
    simulate(0..1, async |op, _| {
        let leader = ScriptedPeer::replacing_leader(op).await;
        let all = [op.id(1), op.id(2), op.id(3), STRANGER];
        let change = |voters, nodes| Payload::Membership(membership(&[voters], nodes));
        expect_sender(op, STRANGER, Sender::Unknown).await;
        let forced = Command::SetMember(applied_lineage(op).extended(5).to_attributes());
        leader.append(Payload::Command(encode_command(&Requester::Member, &forced))).await;
        leader.commit().await;
        expect_sender(op, STRANGER, Sender::Unknown).await;
        for nodes in [&all[..], &all[..3]] {
            leader.append(change(&all[..3], nodes)).await;
            expect_sender(op, STRANGER, Sender::Listed).await;
            leader.commit().await;
        }
        assert!(op.terminate(2) && within(PATIENCE, || !op.is_up(2)).await);
        op.restart(2);
        leader.await_start().await;
        expect_sender(op, STRANGER, Sender::Removed).await;

        // A leader that has removed itself may finish its term, but nobody may use that term or begin another one.
        leader.append(change(&all[1..3], &all[1..3])).await;
        leader.commit().await;
        let vote = leader.vote;
        for vote in [Vote { term: vote.term + 1, ..vote }, Vote { node_id: STRANGER, ..vote }] {
            assert_eq!(leader.send("Append", Some(vote)).await.unwrap_err().message(), REMOVED);
        }
        leader.append(change(&all[2..3], &all[2..3])).await;
        leader.commit().await;
        assert!(within(1_500, || op.state(2).is_removed()).await);
    });
}

#[test]
fn a_forced_member_refuses_former_members_strangers_and_misdirected_calls() {
    simulate(0..1, async |op, _| {
        settle(op).await;
        op.members().for_each(|member| op.kill(member));
        op.restart_founder_with(2, |it| it.force_new_cluster = true);
        assert!(op.serves(2, PATIENCE).await);
        expect_sender(op, op.id(1), Sender::Removed).await;
        expect_sender(op, STRANGER, Sender::UnknownToOnlyVoter).await;
        let mut peer = ScriptedPeer::new(op, 2, STRANGER);
        peer.recipient ^= 1;
        expect_refusal(&peer, Some(OTHER_RECIPIENT)).await;
        peer.cluster_id ^= 1;
        expect_refusal(&peer, Some(OTHER_CLUSTER)).await;
        assert!(op.serves(2, 100).await);
    });
}

#[test]
fn the_peer_port_serves_no_clients_and_proposes_no_invalid_command() {
    simulate(0..1, async |op, _| {
        settle(op).await;
        let peer = ScriptedPeer::new(op, 1, op.id(2));
        let read = peer.call::<()>("/etcdserverpb.KV/Range", ()).await;
        assert_eq!(read.unwrap_err().code(), Code::Unimplemented);
        let (ScriptedPeer { cluster_id, recipient, .. }, sender) = (peer.clone(), op.id(2));
        let inner = Txn { failure: vec![TxnOp::Put(Put::default())], ..Txn::default() };
        let outer = Txn { success: vec![TxnOp::Txn(inner)], ..Txn::default() };
        let without_keys = [Command::Put(Put::default()), Command::Txn(outer)];
        let commands = without_keys.iter().map(|it| encode_command(&Requester::Member, it));
        for command in commands.chain([vec![0xff].into()]) {
            let request = ForwardRequest { command, cluster_id, recipient, sender, id: 0 };
            let refusal = peer.call::<()>("Forward", request).await.unwrap_err();
            assert_eq!(refusal.code(), Code::InvalidArgument);
        }
    });
}

#[test]
fn a_starting_member_says_that_it_has_not_executed_a_forwarded_command_or_change() {
    simulate(0..1, async |op, _| {
        settle(op).await;
        let (peer, sender) = (ScriptedPeer::new(op, 2, op.id(1)), op.id(1));
        op.kill(2);
        // The check at the start waits for the hash of the paused member.
        op.host(3).pause();
        op.restart_founder_with(2, |it| it.initial_corrupt_check = true);
        wait(100).await;
        let (cluster_id, recipient) = (peer.cluster_id, peer.recipient);
        let request = ForwardRequest { cluster_id, recipient, sender, ..Default::default() };
        let refusal = forward_reply::Result::Error(error_to_peer(&LeaderError::NotLeader).into());
        for method in ["Forward", "ForwardMany"] {
            let reply: ForwardReply = peer.call(method, request.clone()).await.unwrap();
            assert_eq!(reply.result.as_ref(), Some(&refusal), "{method}");
        }
        let request = ReconfigureRequest { cluster_id, recipient, sender, change: None };
        let reply: ReconfigureReply = peer.call("Reconfigure", request).await.unwrap();
        assert_eq!(reply.error(), error_to_peer(&LeaderError::NotLeader));
        assert_eq!(peer.send("Progress", None).await.unwrap_err().message(), STARTING);
    });
}

#[test]
fn a_member_stops_when_a_peer_refuses_it_as_removed() {
    simulate(0..1, async |op, _| {
        ScriptedPeer::replacing_leader(op).await;
        let other = Status::permission_denied("another reason");
        let refusal = answer_as(op, 3, other, |refusal, _, _| Err(refusal.clone()));
        wait(3_000).await;
        assert!(op.is_up(2));
        *refusal.lock().unwrap() = Status::permission_denied(REMOVED);
        assert!(within(1_500, || op.state(2).is_removed()).await);
    });
}
