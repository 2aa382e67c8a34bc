//! No random message makes a member panic. It may stop one, because a message that looks valid can break Raft.
//! A real message with distorted numbers must not even do that.

use std::sync::LazyLock;

use detcd_api::peer::*;
use detcd_node::config::Config;
use futures_util::future::join_all;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MethodDescriptor};
use sim::random::dice::Dice;

use super::forwarding::{KINDS, ask};
use super::random_message::{Known, draw, numbers_in};
use super::scripted_peer::{BLANK, Reply, ScriptedPeer, answer_as};
use super::{settle, simulate, simulate_with};
use crate::operator::*;

static METHODS: LazyLock<Vec<MethodDescriptor>> = LazyLock::new(|| {
    let pool = DescriptorPool::decode(detcd_api::DESCRIPTORS).unwrap();
    pool.get_service_by_name("detcd.peer.v1.Peer").unwrap().methods().collect()
});

fn short_log(config: &mut Config, seed: u64) {
    (config.snapshot_count, config.snapshot_catchup_entries) = ([4, 1_000][seed as usize % 2], 1);
}

/// The numbers in the messages between `member` and member 3.
fn known_numbers(op: &Operator, member: usize) -> Vec<Known> {
    let (peer, state) = (ScriptedPeer::new(op, member, 0), op.state(member));
    let mut known = vec![("cluster_id", peer.cluster_id), ("recipient", peer.recipient)];
    known.extend([("term", state.term), ("index", state.applied)]);
    known.extend(["sender", "member_id", "node_id"].map(|name| (name, op.id(3))));
    for member in 1..=3 {
        known.extend(["node_id", "id", "ids", "to", "remove"].map(|it| (it, op.id(member))));
    }
    known.into_iter().map(|(name, number)| (name.to_owned(), number)).collect()
}

fn respond((known, dice): &mut (Vec<Known>, Dice), method: &str, request: &[u8]) -> Reply {
    let method = METHODS.iter().find(|it| it.name() == method).unwrap();
    let own = numbers_in(&DynamicMessage::decode(method.input(), request).unwrap());
    let others = known.iter().filter(|(name, _)| own.iter().all(|(it, _)| it != name));
    let near = Vec::from_iter(others.chain(&own).cloned());
    Ok(draw(&method.output(), &near, 0, dice).encode_to_vec())
}

#[test]
fn random_responses_to_founders_followers_and_leaders() {
    simulate_with(0..12, short_log, async |op, dice| {
        let mut clients = Vec::new();
        if dice.percent(75) {
            settle(op).await;
            clients = vec![op.api(1).await, op.api(2).await];
        }
        answer_as(op, *dice.pick(&[1, 3]), (known_numbers(op, 2), dice.clone()), respond);
        for _ in 0..20 {
            let requests = clients.iter().flat_map(|client| KINDS.map(|kind| ask(client, kind)));
            timeout(60, join_all(requests)).await;
            wait(dice.between(0..=100)).await;
        }
        op.take_failures();
    });
}

#[test]
fn random_requests() {
    simulate_with(0..12, short_log, async |op, dice| {
        settle(op).await;
        op.kill(3);
        // Only the leader accepts forwarded commands.
        let (member, prefix) = *dice.pick(&[(1, "Forward"), (1, ""), (2, "")]);
        let methods = Vec::from_iter(METHODS.iter().filter(|it| it.name().starts_with(prefix)));
        let (peer, mut answered) = (ScriptedPeer::new(op, member, op.id(3)), 0);
        for _ in 0..100 {
            let method = dice.pick(&methods);
            let request = draw(&method.input(), &known_numbers(op, member), 0, dice);
            let answer = timeout(60, peer.call::<()>(method.name(), request)).await;
            answered += usize::from(matches!(answer, Some(Ok(()))));
        }
        assert!(answered > 0);
        op.take_failures();
    });
}

/// A number near `usual`, or rarely an extreme one.
fn near(usual: u64) -> u64 {
    match below(16) {
        0 => 0,
        1 => u64::MAX,
        2..7 => usual.saturating_add_signed(pick(&[-3, -1, 1, 1, 3])),
        _ => usual,
    }
}

/// Sends member 1 a message that resembles a real one, in the name of any member.
async fn send_distorted(op: &Operator) -> Result<(), tonic::Status> {
    let (node_id, state) = (op.id(1 + below(3)), op.state(1));
    let (peer, mostly) = (ScriptedPeer::new(op, 1, op.id(2 + below(2))), || below(8) > 0);
    let (ScriptedPeer { cluster_id, recipient, .. }, term) = (peer.clone(), state.term);
    let id = |term, offset| {
        mostly().then(|| LogId {
            term: near(term),
            node_id: 0,
            index: near(state.applied + offset),
        })
    };
    let vote = |committed| mostly().then(|| Vote { term: near(term + 1), node_id, committed });
    let last_log_id = id(term, 0);
    match below(6) {
        0 => {
            let (vote, leadership_transfer) = (vote(!mostly()), mostly());
            let request =
                VoteRequest { vote, last_log_id, leadership_transfer, cluster_id, recipient };
            peer.call(pick(&["PreVote", "Vote"]), request).await
        }
        1 => {
            let (vote, to) = (vote(mostly()), if mostly() { recipient } else { near(node_id) });
            let request = TransferLeaderRequest { vote, to, last_log_id, cluster_id, recipient };
            peer.call("TransferLeader", request).await
        }
        2 => {
            let meta = Some(SnapshotMeta { last_log_id, ..Default::default() });
            let header = Some(SnapshotHeader { vote: vote(mostly()), meta, cluster_id, recipient });
            peer.call("Snapshot", SnapshotChunk { header, last: true, ..Default::default() }).await
        }
        _ => {
            let entry = |offset| Entry { log_id: id(term + 1, offset), payload: Some(BLANK) };
            let (vote, entries) = (vote(mostly()), (1..=below(3) as u64).map(entry).collect());
            let (prev_log_id, leader_commit) = (last_log_id, id(term, 0));
            let request =
                AppendRequest { vote, prev_log_id, entries, leader_commit, cluster_id, recipient };
            peer.call("Append", request).await
        }
    }
}

#[test]
fn distorted_messages_stop_no_member() {
    simulate(0..24, async |op, _| {
        put(&op.ready().await, "key", 0).await;
        let mut answered = 0;
        for _ in 0..300 {
            answered += usize::from(send_distorted(op).await.is_ok());
            wait(below(60) as u64).await;
        }
        assert!(answered > 0 && op.members().all(|member| op.is_up(member)));
    });
}
