//! An operator's action creates a second cluster with the ids of the first. Neither cluster may harm the other.

use std::sync::Arc;
use std::time::Duration;

use detcd_data_dir::restore::{Draft, restore_log};
use detcd_etcd_format::SnapshotContent;
use detcd_machine::Command;
use detcd_raft::codec::decode_command;
use detcd_raft::observer::Observation;
use detcd_state::Lineage;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use crate::operator::{Operator, operate, wait};

const SNAPSHOT: &[u8] = include_bytes!("../../../bolt/tests/etcd-3.6.14.db");

#[derive(Debug, Clone, Copy)]
struct Recovery {
    /// Writes of the old cluster after member 1 has left. Many writes make it send a snapshot.
    stale_writes: usize,
    /// Whether the old cluster's leader is a member that member 1 has never heard of.
    stranger_leads: bool,
    /// Whether the recovered cluster has grown before the old one returns.
    grows: bool,
}

async fn old_majority_returns(operator: Operator, recovery: Recovery) {
    let cluster = &operator.cluster;
    wait(3).await;
    assert!(operator.put(1, "before").await);
    cluster.kill(1);
    // Elections take the old cluster's term beyond that of the recovered member.
    for _ in 0..4 {
        [2, 3].into_iter().for_each(|member| cluster.kill(member));
        [2, 3].into_iter().for_each(|member| cluster.restart(member));
        wait(4).await;
    }
    if recovery.stranger_leads {
        operator.move_leader(operator.grow(2).await).await;
    }
    for _ in 0..recovery.stale_writes {
        assert!(operator.put(2, "stale").await);
    }
    cluster.isolate(1);
    cluster.restart_founder_with(1, |config| config.force_new_cluster = true);
    wait(3).await;
    let last = if recovery.grows { operator.grow(1).await } else { 1 };
    assert!(operator.put(1, "forced").await);
    let term = cluster.observed().status(1).term;
    cluster.heal_all();
    wait(10).await;
    assert_eq!(operator.failures(1), [""; 0], "{recovery:?}");
    assert_eq!(operator.keys(last).await, ["before", "forced"], "{recovery:?}");
    assert_eq!(cluster.observed().status(1).term, term, "{recovery:?}");
}

#[test]
fn k9_a_forced_cluster_ignores_the_old_majority() {
    for seed in 0..8 {
        let stale_writes = if seed & 1 == 0 { 3 } else { 150 };
        let recovery = Recovery { stale_writes, stranger_leads: seed & 2 > 0, grows: seed & 4 > 0 };
        operate(seed, 3, move |operator| old_majority_returns(operator, recovery));
    }
}

async fn grow_from_one(operator: &Operator, size: usize) {
    wait(2).await;
    for _ in 1..size {
        operator.grow(1).await;
    }
    assert!(operator.put(1, "old").await);
}

#[test]
fn k2_a_lone_founder_with_a_lost_disk_acknowledges_nothing() {
    // Two members have no leader without the founder.
    for (seed, (size, leader)) in (0..).zip([(3, 1), (3, 2), (2, 1), (2, 2)].repeat(5)) {
        operate(seed, 1, move |operator| async move {
            let cluster = &operator.cluster;
            grow_from_one(&operator, size).await;
            operator.move_leader(leader).await;
            // The machine loses power, so its peers see no reset and wait for TCP's retries.
            cluster.lose_disk(1);
            SimRuntime::sleep(Duration::from_millis([0, 130, 420, 1500, 3300][seed as usize / 4]))
                .await;
            for start in 1..=3 {
                cluster.restart(1);
                for _ in 0..100 {
                    assert!(!operator.put(1, "ghost").await, "seed {seed}");
                    SimRuntime::sleep(Duration::from_millis(10)).await;
                }
                let failures = operator.failures(1);
                assert_eq!(failures.len(), start, "seed {seed}");
                assert!(
                    failures[start - 1].contains("has already been bootstrapped"),
                    "{failures:?}"
                );
            }
            if size > 2 {
                assert_eq!(operator.keys(2).await, ["old"]);
            }
        });
    }
}

#[test]
fn k2_a_founder_that_began_again_in_isolation_is_fenced_when_its_peers_return() {
    for seed in 0..3 {
        operate(seed, 1, |operator| async move {
            let cluster = &operator.cluster;
            grow_from_one(&operator, 3).await;
            cluster.lose_disk(1);
            cluster.isolate(1);
            // Restarts take the second cluster's term beyond that of the first.
            for _ in 0..6 {
                cluster.kill(1);
                cluster.restart(1);
                wait(2).await;
            }
            assert!(operator.put(1, "ghost").await);
            let term = cluster.observed().status(2).term;
            cluster.heal_all();
            wait(5).await;
            assert!(!operator.put(1, "ghost").await);
            cluster.kill(1);
            cluster.restart(1);
            for _ in 0..100 {
                assert!(!operator.put(1, "ghost").await);
                SimRuntime::sleep(Duration::from_millis(10)).await;
            }
            assert!(operator.is_fenced(1).await);
            assert_eq!(operator.keys(2).await, ["old"]);
            assert_eq!(cluster.observed().status(2).term, term);

            (1..=3).for_each(|member| cluster.kill(member));
            cluster.restart(1);
            wait(4).await;
            assert!(operator.is_fenced(1).await);
            cluster.kill(1);
            cluster.restart_founder_with(1, |config| config.force_new_cluster = true);
            wait(4).await;
            assert_eq!(operator.keys(1).await, ["ghost"]);
            assert!(operator.put(1, "ghost").await);
        });
    }
}

#[test]
fn k9_a_lone_member_that_was_forced_keeps_serving_when_former_peers_call() {
    operate(1, 1, |operator| async move {
        let cluster = &operator.cluster;
        grow_from_one(&operator, 3).await;
        cluster.lose_disk(1);
        cluster.isolate(1);
        cluster.restart(1);
        wait(2).await;
        cluster.kill(1);
        cluster.heal_all();
        cluster.restart_founder_with(1, |config| config.force_new_cluster = true);
        wait(8).await;
        assert!(operator.put(1, "forced").await);
        assert_eq!(operator.keys(1).await, ["forced"]);
        assert!(operator.is_fenced(2).await, "the former cluster serves a second history");
    });
}

#[test]
fn k2_founders_with_lost_disks_wait_while_a_later_member_calls() {
    operate(1, 3, |operator| async move {
        let cluster = &operator.cluster;
        wait(3).await;
        operator.grow(1).await;
        for founder in 1..=3 {
            cluster.kill(founder);
            cluster.lose_disk(founder);
        }
        (1..=3).for_each(|founder| cluster.restart(founder));
        wait(10).await;
        assert!(!operator.put(1, "ghost").await);
    });
}

#[test]
fn a_cluster_that_was_founded_again_ignores_a_member_of_its_predecessor() {
    for seed in 0..3 {
        operate(seed, 3, |operator| async move {
            let cluster = &operator.cluster;
            for _ in 0..4 {
                (1..=3).for_each(|member| cluster.kill(member));
                (1..=3).for_each(|member| cluster.restart(member));
                wait(4).await;
            }
            assert!(operator.put(3, "old").await);
            cluster.kill(3);
            [1, 2].into_iter().for_each(|member| cluster.lose_disk(member));
            [1, 2].into_iter().for_each(|member| cluster.restart(member));
            wait(6).await;
            assert!(operator.put(1, "new").await);
            let before = cluster.observed().status(3).applied;
            cluster.restart(3);
            wait(10).await;
            assert_eq!(operator.keys(2).await, ["new"]);
            assert!(operator.is_fenced(3).await && !operator.put(3, "late").await);
            assert!(cluster.observed().status(3).applied <= before);
        });
    }
}

#[test]
fn a_restored_member_ignores_the_running_cluster_that_it_replaces() {
    operate(1, 3, |operator| async move {
        let cluster = &operator.cluster;
        wait(3).await;
        assert!(operator.put(1, "after the backup").await);
        for member in 1..=3 {
            cluster.lose_disk(member);
            let disk = Arc::new(cluster.host(member).disk().mount());
            let founders = cluster.founder_config(member).cluster().unwrap();
            let file = SNAPSHOT.to_vec();
            let content = SnapshotContent::open(&file).unwrap();
            let draft = Draft::write(&*disk, &founders, &content);
            draft.unwrap().publish(content.state().unwrap()).unwrap();
            drop(content);
            restore_log::<SimRuntime>(disk, &founders).await.unwrap();
            cluster.restart(member);
            wait(6).await;
        }
        for member in 1..=3 {
            assert!(operator.put(member, "restored").await);
            assert!(!operator.keys(member).await.contains(&"after the backup".to_owned()));
        }
    });
}

#[test]
fn a_lone_founder_serves_within_half_a_second() {
    operate(1, 1, |operator| async move {
        SimRuntime::sleep(Duration::from_millis(500)).await;
        assert!(operator.put(1, "first").await);
        operator.cluster.kill(1);
        operator.cluster.restart(1);
        SimRuntime::sleep(Duration::from_millis(200)).await;
        assert!(operator.put(1, "a restart does not wait for peers").await);
    });
}

#[test]
fn a_new_cluster_has_its_lineage_before_it_serves() {
    for seed in 0..5 {
        operate(seed, 3, |operator| async move {
            // The leader waits for the silent member before it proposes the lineage.
            operator.cluster.isolate(3);
            while !operator.put(1, "first").await {
                SimRuntime::sleep(Duration::from_millis(10)).await;
            }
            let records = operator.cluster.observed().records_from(0);
            let first = records.into_iter().find_map(|record| match record.observation {
                Observation::Applied { command, .. } => match decode_command(command) {
                    Ok((_, Command::SetMember(attributes))) => Some(attributes),
                    _ => None,
                },
                _ => None,
            });
            assert!(Lineage::from_attributes(&first.unwrap()).is_some_and(|it| it.is_founded()));
        });
    }
}
