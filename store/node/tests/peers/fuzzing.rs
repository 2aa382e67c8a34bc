//! No random message makes a member panic. It may stop one, because a message that looks valid can break Raft.

use std::sync::LazyLock;

use detcd_node::config::Config;
use futures_util::future::join_all;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MethodDescriptor};
use sim::random::dice::Dice;

use crate::fixture::{Fixture, simulate_with, timeout, wait};
use crate::forwarding::{KINDS, ask};
use crate::random_message::{Known, draw, numbers_in};
use crate::scripted_peer::{Reply, ScriptedPeer, answer_as};

static METHODS: LazyLock<Vec<MethodDescriptor>> = LazyLock::new(|| {
    let pool = DescriptorPool::decode(detcd_api::DESCRIPTORS).unwrap();
    pool.get_service_by_name("detcd.peer.v1.Peer").unwrap().methods().collect()
});

fn short_log(config: &mut Config, seed: u64) {
    (config.snapshot_count, config.snapshot_catchup_entries) = ([4, 1_000][seed as usize % 2], 1);
}

/// The numbers in the messages between `member` and member 3.
fn known_numbers(fixture: &Fixture, member: usize) -> Vec<Known> {
    let (peer, state) = (ScriptedPeer::new(fixture, member, 0), fixture.state(member));
    let mut known = vec![("cluster_id", peer.cluster_id), ("recipient", peer.recipient)];
    known.extend([("term", state.term), ("index", state.applied)]);
    known.extend(["sender", "member_id", "node_id"].map(|name| (name, fixture.id(3))));
    for member in 1..=3 {
        known.extend(["node_id", "id", "ids", "to", "remove"].map(|it| (it, fixture.id(member))));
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
    simulate_with(0..12, short_log, async |fixture, dice| {
        let mut clients = Vec::new();
        if dice.percent(75) {
            fixture.settle().await;
            clients = vec![fixture.api(1).await, fixture.api(2).await];
        }
        answer_as(fixture, *dice.pick(&[1, 3]), (known_numbers(fixture, 2), dice.clone()), respond);
        for _ in 0..20 {
            let requests = clients.iter().flat_map(|client| KINDS.map(|kind| ask(client, kind)));
            timeout(60, join_all(requests)).await;
            wait(dice.between(0..=100)).await;
        }
        fixture.take_failures();
    });
}

#[test]
fn random_requests() {
    simulate_with(0..12, short_log, async |fixture, dice| {
        fixture.settle().await;
        fixture.kill(3);
        // Only the leader accepts forwarded commands.
        let (member, prefix) = *dice.pick(&[(1, "Forward"), (1, ""), (2, "")]);
        let methods = Vec::from_iter(METHODS.iter().filter(|it| it.name().starts_with(prefix)));
        let (peer, mut answered) = (ScriptedPeer::new(fixture, member, fixture.id(3)), 0);
        for _ in 0..100 {
            let method = dice.pick(&methods);
            let request = draw(&method.input(), &known_numbers(fixture, member), 0, dice);
            let answer = timeout(60, peer.call::<()>(method.name(), request)).await;
            answered += usize::from(matches!(answer, Some(Ok(()))));
        }
        assert!(answered > 0);
        fixture.take_failures();
    });
}
