//! Gives members and the gRPC proxy forged responses, and sends members random requests of the peer protocol.
//!
//! Raft assumes that peers follow the protocol. A random message can look valid, and then break Raft's guarantees.
//! So after random messages, the drill checks only that nothing panics.

use std::time::Duration;

use detcd_api::peer::append_response::Result as Answer;
use detcd_api::peer::entry::Payload;
use detcd_api::peer::{AppendRequest, AppendResponse, Entry, LogId, Vote};
use detcd_node::raft::codec::decode_command;
use futures_util::FutureExt;
use futures_util::future::join_all;
use prost::Message;
use prost_reflect::{DynamicMessage, MessageDescriptor, MethodDescriptor, Value};
use sim::cluster::PROXY;

use super::{Experiment, Lab, peer_rules, pipelines, put, responses, settings, wait};
use crate::dice::Dice;
use crate::plan::Proxy;
use crate::run::cluster::proxy;
use crate::run::operator::drills::raw;
use crate::run::operator::mistakes::{Checked, Trouble, require};
use crate::run::shared::Shared;
use crate::workload::methods::{self, METHODS, PEER_METHODS};
use crate::workload::random_message::{self, Known};
use crate::workload::{Connection, Protocol};

pub(super) const EXPERIMENTS: [Experiment; 16] = [
    peer_rules::MEMBERSHIPS,
    peer_rules::READ_INDEXES,
    peer_rules::PRE_VOTES,
    peer_rules::OUTDATED_SNAPSHOTS,
    peer_rules::STRANGERS,
    peer_rules::MUTE_VOTERS,
    pipelines::EXPERIMENT,
    responses::IMPOSSIBLE,
    responses::HIGHER_VOTES,
    responses::BALLOTS,
    Experiment {
        name: "random responses",
        settings: |dice| {
            settings(3, |it| {
                (it.snapshot_count, it.snapshot_catchup_entries) = (*dice.pick(&[4, 1_000]), 1);
            })
        },
        perform: |lab| random_responses(lab).boxed(),
    },
    Experiment {
        name: "random peer requests",
        settings: |_| settings(3, |_| {}),
        perform: |lab| random_requests(lab).boxed(),
    },
    Experiment {
        name: "random entries",
        settings: |dice| settings(3, |it| it.snapshot_count = *dice.pick(&[4, 1_000])),
        perform: |lab| random_entries(lab).boxed(),
    },
    Experiment {
        name: "random responses to founders",
        settings: |_| settings(3, |_| {}),
        perform: |lab| random_responses_to_founders(lab).boxed(),
    },
    Experiment {
        name: "random responses to the proxy",
        settings: |_| settings(1, |_| {}),
        perform: |lab| random_responses_to_proxy(lab).boxed(),
    },
    Experiment {
        name: "random responses to discovery",
        settings: |_| settings(1, |_| {}),
        perform: |lab| random_responses_to_discovery(lab).boxed(),
    },
];

const IMPOSTOR: usize = 3;
const FAVOURITES: [&str; 5] = ["Watch", "Watch", "Range", "Txn", "LeaseKeepAlive"];
const PROXY_FLAGS: [&str; 3] = [
    "",
    "--namespace=space/ --endpoints-auto-sync-interval=300ms",
    "--resolver-prefix=proxies --resolver-ttl=1",
];
/// Longer than any of these drills.
const STOPS_TIME: Duration = Duration::from_secs(60);
pub(super) const APPEND: &str = "/detcd.peer.v1.Peer/Append";
const LIMIT: Duration = Duration::from_millis(60);

/// Clients use the other members meanwhile. If the impostor replaces the leader, it also gets forwarded requests.
async fn random_responses(mut lab: Lab) -> Checked {
    lab.ready().await?;
    if lab.dice.percent(60) {
        lab.make_leader(IMPOSTOR).await?;
        wait(100).await;
    }
    lab.respond_at_random(IMPOSTOR, lab.known_numbers().await?);
    lab.send_random_calls(&[1, 2]).await
}

/// The impostor is there from the start, so it answers the founders' questions and the first elections.
async fn random_responses_to_founders(lab: Lab) -> Checked {
    lab.respond_at_random(IMPOSTOR, lab.numbers_at(1, 0));
    wait(3_000).await;
    Ok(())
}

async fn random_responses_to_proxy(mut lab: Lab) -> Checked {
    lab.respond_at_random(1, Vec::new());
    let flags = *lab.dice.pick(&PROXY_FLAGS);
    let running = proxy::start(&lab.members, Proxy::Grpc, false, "deceived-proxy", flags).await;
    lab.client = lab.client.clone().with_proxy(running.host.clone());
    lab.send_random_calls(&[PROXY]).await?;
    running.stop().await;
    Ok(())
}

async fn random_responses_to_discovery(lab: Lab) -> Checked {
    lab.respond_at_random(1, Vec::new());
    for _ in 0..10 {
        lab.members.may_stop(lab.discover("forged", |_| {}), None);
    }
    wait(3_000).await;
    Ok(())
}

/// The requests claim to come from a member that is down.
async fn random_requests(mut lab: Lab) -> Checked {
    let client = lab.ready().await?;
    let member = *lab.dice.pick(&[1, 1, 2]);
    let mut known = lab.known_numbers().await?;
    known.push(("recipient".to_owned(), lab.id(member)));
    lab.expect_lies();
    lab.members.cluster.kill(IMPOSTOR);
    let connection = lab.connect_as_peer(member).await?;
    // Only the leader accepts forwarded commands.
    let prefix = if member == 1 && lab.dice.percent(60) { "Forward" } else { "" };
    let methods: Vec<_> = PEER_METHODS.iter().filter(|it| it.name().starts_with(prefix)).collect();
    let mut is_admitted = false;
    for _ in 0..80 {
        let method = *lab.dice.pick(&methods);
        let mut request = random_message::draw_near(&method.input(), &known, &mut lab.dice);
        fill_commands(&mut request, &known, &mut lab.dice);
        is_admitted |= send(&connection, method, request).await;
    }
    if !is_admitted {
        return Err(Trouble::Unsuitable);
    }
    // This put gives the member time to apply the forged commands. The put may fail, because there may be no leader.
    let _ = put(&client, "a", 0).await;
    Ok(())
}

/// A follower gets a valid log from a new leader, but the entries have random commands and memberships. It then
/// restarts, and may lead with that state.
async fn random_entries(mut lab: Lab) -> Checked {
    let cluster = lab.members.cluster.clone();
    lab.ready().await?;
    wait(300).await;
    let status = lab.status_of(2).await?;
    let known = lab.known_numbers().await?;
    lab.expect_lies();
    [1, IMPOSTOR].into_iter().for_each(|member| cluster.kill(member));

    let (term, node_id) = (status.raft_term + 1, lab.id(IMPOSTOR));
    let mut last = LogId { term: status.raft_term, node_id: lab.id(1), index: status.raft_index };
    let (connection, kind) = (lab.connect_as_peer(2).await?, peer_message("Entry"));
    for _ in 0..40 {
        let mut entry = random_message::draw_near(&kind, &known, &mut lab.dice);
        fill_commands(&mut entry, &known, &mut lab.dice);
        let entry: Entry = entry.transcode_to().expect("the message is an entry");
        // The follower would stop at such a command, and apply no later entry.
        if matches!(&entry.payload, Some(Payload::Command(it)) if decode_command(it.clone()).is_err())
        {
            continue;
        }
        let id = LogId { term, node_id, index: last.index + 1 };
        let request = AppendRequest {
            vote: Some(Vote { term, node_id, committed: true }),
            prev_log_id: Some(last),
            entries: vec![Entry { log_id: Some(id), ..entry }],
            leader_commit: Some(id),
            cluster_id: status.header.unwrap_or_default().cluster_id,
            recipient: lab.id(2),
        };
        let request = request.encode_to_vec().into();
        let response = raw::call(&connection, APPEND, None, request, LIMIT).await;
        let response = response.ok().and_then(|it| AppendResponse::decode(it).ok());
        if matches!(response.and_then(|it| it.result), Some(Answer::Matched(_))) {
            last = id;
        }
    }
    require(last.term == term, || "the follower accepts no entry of a new leader".to_owned())?;
    wait(200).await;
    cluster.kill(2);
    [1, 2].into_iter().for_each(|member| cluster.restart(member));
    wait(2_000).await;
    Ok(())
}

fn peer_message(name: &str) -> MessageDescriptor {
    let kind = methods::POOL.get_message_by_name(&format!("detcd.peer.v1.{name}"));
    kind.expect("the peer protocol has this message")
}

/// Puts random commands into the `command` fields. Random bytes would fail to decode.
fn fill_commands(message: &mut DynamicMessage, known: &[Known], dice: &mut Dice) {
    let kind = peer_message("Command");
    for (field, value) in message.fields_mut() {
        match value {
            Value::Bytes(bytes) if field.name() == "command" => {
                *bytes = random_message::draw_near(&kind, known, dice).encode_to_vec().into();
            }
            Value::List(values) => values
                .iter_mut()
                .filter_map(Value::as_message_mut)
                .for_each(|inner| fill_commands(inner, known, dice)),
            _ => {}
        }
    }
}

/// Returns whether the call succeeds. Any answer is allowed.
async fn send(connection: &Connection, method: &MethodDescriptor, request: DynamicMessage) -> bool {
    let (path, request) = (methods::grpc_path(method), request.encode_to_vec());
    raw::call(connection, &path, None, request.into(), LIMIT).await.is_ok()
}

impl Lab {
    /// Lets members stop with an error, for example at a committed command that they cannot decode. A panic still fails
    /// the drill.
    fn expect_lies(&self) {
        self.members.cluster.observed().tolerate_violations();
        self.members.all().for_each(|member| self.members.may_stop(member, Some(STOPS_TIME)));
    }

    fn respond_at_random(&self, member: usize, known: Vec<Known>) {
        self.expect_lies();
        let dice = Shared::new(self.dice.clone());
        self.impersonate(member, move |method, request| {
            let own = random_message::numbers_in(request);
            let others = known.iter().filter(|(name, _)| own.iter().all(|(it, _)| it != name));
            let near: Vec<Known> = others.chain(&own).cloned().collect();
            let dice = &mut dice.lock();
            let count = if method.name() == "Watch" { 6 } else { *dice.pick(&[1, 1, 1, 1, 2]) };
            let draw = |_| random_message::draw_near(&method.output(), &near, dice).encode_to_vec();
            (0..count).map(draw).collect()
        });
    }

    async fn send_random_calls(&mut self, targets: &[usize]) -> Checked {
        let mut connections = Vec::new();
        for target in targets {
            connections.push(Connection::new(self.channel(*target).await?, Protocol::default()));
        }
        let dice = &mut self.instructor.dice;
        for _ in 0..12 {
            let calls = (0..8).map(|_| {
                let method = match dice.percent(40) {
                    true => methods::named(dice.pick::<&str>(&FAVOURITES)),
                    false => dice.pick(&METHODS),
                };
                send(
                    dice.pick(&connections),
                    method,
                    random_message::draw(&method.input(), 2, dice),
                )
            });
            join_all(calls.collect::<Vec<_>>()).await;
            wait(dice.between(0..=100)).await;
        }
        Ok(())
    }

    async fn known_numbers(&self) -> Checked<Vec<Known>> {
        let status = self.status_of(1).await?;
        Ok(self.numbers_at(status.raft_term, status.raft_index))
    }

    fn numbers_at(&self, term: u64, index: u64) -> Vec<Known> {
        let flags = self.members.cluster.founder_config(1).cluster();
        let cluster_id = flags.expect("founders have valid flags").id;
        let mut known = vec![("cluster_id", cluster_id), ("term", term), ("index", index)];
        known.extend(["sender", "member_id", "node_id"].map(|name| (name, self.id(IMPOSTOR))));
        for member in self.members.all() {
            known.extend(
                ["node_id", "id", "ids", "to", "remove"].map(|name| (name, self.id(member))),
            );
        }
        known.into_iter().map(|(name, number)| (name.to_owned(), number)).collect()
    }
}
