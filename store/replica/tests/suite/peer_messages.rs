//! No message of a peer makes a member panic or stop.

use std::time::Duration;

use detcd_api::peer::peer_client::PeerClient;
use detcd_api::peer::{self, LogId, Vote};
use detcd_runtime::{Disk, Runtime};
use detcd_transport::{self as transport, Channel, KeepAlive};
use futures_util::stream;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use crate::operator::{Operator, operate, wait};

/// A number near `usual`, or rarely an extreme one.
fn near(usual: u64) -> u64 {
    match SimRuntime::random_u64() % 16 {
        0 => 0,
        1 => u64::MAX,
        2 => usual.saturating_sub(1),
        3 => usual.saturating_sub(3),
        4 | 5 => usual.saturating_add(1),
        6 => usual.saturating_add(3),
        _ => usual,
    }
}

fn mostly() -> bool {
    !SimRuntime::random_u64().is_multiple_of(8)
}

fn id_near(term: u64, index: u64) -> Option<LogId> {
    mostly().then(|| LogId { term: near(term), node_id: 0, index: near(index) })
}

/// Sends member 1 a message that resembles a real one, in the name of any member.
async fn send_distorted(operator: &Operator, mut client: PeerClient<Channel>) {
    let cluster = &operator.cluster;
    let cluster_id = cluster.founder_config(1).cluster().expect("the flags are valid").id;
    let recipient = cluster.id(1).expect("a founder has an id");
    let status = cluster.observed().status(1);
    let (term, index) = (status.term, status.applied);
    let node_id =
        cluster.id(1 + SimRuntime::random_u64() as usize % 3).expect("a founder has an id");
    let vote = |committed| mostly().then(|| Vote { term: near(term + 1), node_id, committed });
    let last_log_id = id_near(term, index);
    match SimRuntime::random_u64() % 6 {
        0 => {
            let (vote, leadership_transfer) = (vote(!mostly()), mostly());
            let request =
                peer::VoteRequest { vote, last_log_id, leadership_transfer, cluster_id, recipient };
            _ = client.pre_vote(request).await;
            _ = client.vote(request).await;
        }
        1 => {
            let (vote, to) = (vote(mostly()), if mostly() { recipient } else { near(node_id) });
            _ = client
                .transfer_leader(peer::TransferLeaderRequest {
                    vote,
                    to,
                    last_log_id,
                    cluster_id,
                    recipient,
                })
                .await;
        }
        2 => {
            let meta = Some(peer::SnapshotMeta { last_log_id, ..Default::default() });
            let header =
                Some(peer::SnapshotHeader { vote: vote(mostly()), meta, cluster_id, recipient });
            let chunk = peer::SnapshotChunk { header, last: true, ..Default::default() };
            _ = client.snapshot(stream::iter([chunk])).await;
        }
        _ => {
            let entry = |offset| peer::Entry {
                log_id: id_near(term + 1, index + offset),
                payload: Some(peer::entry::Payload::Blank(peer::Empty {})),
            };
            let request = peer::AppendRequest {
                vote: vote(mostly()),
                prev_log_id: last_log_id,
                entries: (1..=SimRuntime::random_u64() % 3).map(entry).collect(),
                leader_commit: id_near(term, index),
                cluster_id,
                recipient,
            };
            if let Ok(answers) = client.append(stream::iter([request])).await {
                _ = answers.into_inner().message().await;
            }
        }
    }
}

#[test]
fn distorted_messages_stop_no_member() {
    for seed in 0..24 {
        operate(seed, 3, |operator| async move {
            operator.cluster.observed().tolerate_violations();
            wait(3).await;
            assert!(operator.put(1, "key").await);
            let patience = Duration::from_secs(60);
            let keep_alive = KeepAlive { interval: patience, timeout: patience, while_idle: false };
            let network = operator.client.host().network();
            let channel =
                transport::connect::<SimRuntime>(&network, "10.0.0.1:2380", keep_alive).await;
            let client =
                PeerClient::with_origin(channel.unwrap(), http::Uri::from_static("http://peer"));
            for _ in 0..300 {
                send_distorted(&operator, client.clone()).await;
                SimRuntime::sleep(Duration::from_millis(SimRuntime::random_u64() % 60)).await;
            }
            for member in 1..=3 {
                assert_eq!(operator.failures(member), [""; 0]);
                assert!(operator.cluster.is_up(member));
            }
        });
    }
}

#[test]
fn a_follower_whose_disk_was_rolled_back_catches_up_again() {
    operate(1, 3, |operator| async move {
        let cluster = &operator.cluster;
        cluster.observed().tolerate_violations();
        wait(3).await;
        operator.move_leader(1).await;
        cluster.kill(3);
        let disk = cluster.host(3).disk().mount();
        let read = |name: String| {
            let file = disk.open(&name, false).unwrap();
            let mut bytes = vec![0; file.len().unwrap() as usize];
            file.read_at(0, &mut bytes).unwrap();
            (name, bytes)
        };
        let image: Vec<_> = disk.list().unwrap().into_iter().map(read).collect();
        cluster.restart(3);
        wait(2).await;
        assert!(operator.put(3, "acknowledged").await);
        cluster.lose_disk(3);
        let disk = cluster.host(3).disk().mount();
        for (name, bytes) in image {
            disk.open(&name, true).unwrap().write_at(0, &bytes).unwrap();
        }
        cluster.restart(3);
        wait(3).await;
        assert_eq!(operator.keys(3).await, ["acknowledged"]);
        assert_eq!(cluster.leader(), Some(1));
    });
}
