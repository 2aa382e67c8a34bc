//! A member without a usable log or database rejoins with the leader's state.

use std::time::Duration;

use detcd_api::etcdserverpb::PutRequest;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_node::observer::Observation::{Acknowledged, Appended, Started, Voted};
use detcd_node::{storage, wal};
use sim::cluster::Record;
use sim::network::LinkOptions;

use crate::files::repairing;
use crate::operator::*;

/// Ruins the member's files, and lets `faults` disturb its repair.
async fn rejoin(op: &Operator, member: usize, revision: i64, faults: impl Future<Output = ()>) {
    let seen = op.observed().look_from(0, <[_]>::len);
    let names = op.ruin(member);
    faults.await;
    assert!(within(REACTION_MS, || op.has_started(member)).await, "member {member} stays out");
    assert!(op.look(member, 0).unwrap().revision >= revision);

    let now = op.disk(member).names();
    for name in names.iter().filter(|name| wal::is_segment(name) || storage::owns(name)) {
        let kept = format!("{name}.damaged-");
        assert!(now.iter().any(|it| it.starts_with(&kept)), "{name} is not kept in {now:?}");
    }

    // The member has forgotten its promises. They no longer matter if its state has a later entry.
    let records = op.observed().records_from(0);
    let mut own = records[seen..].iter().filter(|it| it.member == member);
    let start = own.find(|it| matches!(it.observation, Started { .. })).unwrap();
    let Started { applied, last_term: term, vote, .. } = start.observation else { unreachable!() };
    assert!(vote.unwrap().term >= term);
    let is_promise = |it: &Record| {
        it.member == member
            && matches!(it.observation, Appended { .. } | Voted { .. } | Acknowledged { .. })
    };
    let creation = records.iter().position(|it| {
        matches!(it.observation, Appended { last, last_term, .. } if last >= applied && last_term == term)
    });
    assert!(creation > records[..seen].iter().rposition(is_promise), "the state is too old");
}

#[test]
fn a_rejoin_survives_power_losses_and_the_death_of_its_leader() {
    for seed in 0..6 {
        operate(seed, repairing(seed, 3 + seed as usize % 3, |_| {}), async |op| {
            let (revision, cluster) = (op.write_history(true).await, &op.cluster);
            let (expected, member) = (op.keys(1).await, 1 + below(cluster.size()));
            let disk = op.disk(member);
            let faults = async {
                for _ in 0..below(3) {
                    if below(4) > 0 {
                        disk.power_loss_at(1 + below(90) as u64);
                        within(2_000, || !cluster.is_up(member)).await;
                        cluster.power_loss(member);
                        disk.power_loss_at(u32::MAX.into());
                    } else {
                        within(2_000, || disk.names().concat().contains("repair-")).await;
                        cluster.leader().inspect(|leader| cluster.kill(*leader));
                    }
                    wait(1).await;
                    op.restart_all();
                }
            };
            rejoin(op, member, revision, faults).await;
            op.assert_keys(&expected).await;
        });
    }
}

#[test]
fn a_member_without_data_helps_no_member_to_lead_without_a_committed_write() {
    for seed in 0..2 {
        operate(seed, repairing(seed, 3, |_| {}), async move |op| {
            op.write_history(true).await;
            op.kill(2);
            let revision = put(&op.api(1).await, "on members 1 and 3", 0).await;
            let (expected, elections) = (op.keys(1).await, op.observed().elections());
            if seed == 0 {
                op.kill(1);
                op.restart(2);
            }
            let without_quorum = async {
                let names = op.disk(3).names();
                wait(5_000).await;
                assert_eq!(op.observed().elections(), elections);
                assert_eq!((op.has_started(3), op.disk(3).names()), (false, names));
                op.restart_all();
            };
            rejoin(op, 3, revision, without_quorum).await;
            op.assert_keys(&expected).await;
        });
    }
}

/// As with kubeadm, the flags of the first member name no other member.
#[test]
fn each_member_of_a_grown_cluster_rejoins_unless_the_leader_is_in_doubt() {
    operate(1, repairing(1, 1, |_| {}), async |op| {
        let (revision, expected) = (op.write_history(true).await, op.keys(1).await);
        op.grow(false).await;
        op.grow(false).await;
        for member in 1..=3 {
            op.assert_keys(&expected).await;
            wait(COMMIT_MS).await;
            rejoin(op, member, revision, async {}).await;
        }
        let api = op.ready().await;
        op.set_corrupt_alarm(1, AlarmAction::Activate).await;
        op.ruin(3);
        wait(3_000).await;
        assert!(!op.has_started(3), "a leader in doubt sends its state");
        remove(&api, op.id(3)).await.unwrap();
        op.await_removal(3).await;
    });
}

#[test]
fn files_that_a_rejoin_has_replaced_count_in_no_quorum() {
    operate(1, repairing(1, 3, |_| {}), async |op| {
        let (revision, replaced) = (op.write_history(true).await, op.files(3));
        rejoin(op, 3, revision, async {}).await;
        op.await_service(3).await;
        let mut kv = op.api(1).await.kv();
        op.kill(2);
        op.allow_failure(3);
        op.restart_with_files(3, &replaced);
        for _ in 0..5 {
            let answer = timeout(1_000, kv.put(PutRequest::new("a", ""))).await;
            assert!(answer.is_none_or(|it| it.is_err()), "the replaced files complete a quorum");
        }
        op.restart(2);
        op.await_replacement(3).await;
        op.assert_keys(&op.keys(1).await).await;
    });
}

#[test]
fn a_member_neither_uses_nor_replaces_the_files_of_another_member() {
    operate(1, repairing(1, 3, |_| {}), async |op| {
        op.write_history(true).await;
        op.kill(2);
        op.restart_with_files(3, &op.files(2));
        op.await_failure(3, "mount this member's own volume").await;
        assert!(!op.has_set_aside(3));
    });
}

/// Only heartbeats can reveal the loss, and their responses arrive late if the link is slow.
#[test]
fn a_follower_of_an_idle_leader_catches_up_after_its_disk_was_rolled_back() {
    for (seed, one_way_ms) in (0..).zip([0, 30, 50, 55, 60, 90, 150]) {
        operate(seed, defaults(3, |_| {}), async move |op| {
            op.observed().tolerate_violations();
            let api = op.ready().await;
            op.kill(3);
            let files = op.files(3);
            op.restart(3);
            let revision = put(&api, "acknowledged", 0).await;
            wait(2_000).await;
            assert_eq!(op.state(3).revision, revision);
            let delay = Duration::from_millis(one_way_ms);
            for (from, to) in [(1, 3), (3, 1)] {
                let latency = delay..delay + Duration::from_millis(1);
                op.set_link(from, to, LinkOptions { latency, ..Default::default() });
            }
            op.restart_with_files(3, &files);
            wait(5_000).await;
            assert_eq!((op.state(3).revision, op.leader()), (revision, Some(1)), "{delay:?}");
        });
    }
}
