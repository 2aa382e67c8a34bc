//! An operator's action creates a second cluster with the ids of the first. Neither cluster may harm the other.

use std::sync::Arc;
use std::time::Duration;

use detcd_api::etcdserverpb::{MemberUpdateRequest, RangeRequest};
use detcd_data_dir::restore::{Draft, restore_log};
use detcd_etcd_format::SnapshotContent;
use detcd_machine::Command;
use detcd_raft::codec::decode_command;
use detcd_raft::observer::Observation;
use detcd_state::Lineage;
use sim::network::LinkOptions;
use sim::{ClusterConfig, SimRuntime};

use crate::founding::LOST_DATA;
use crate::operator::*;

const SNAPSHOT: &[u8] = include_bytes!("../../../../common/bolt/tests/etcd-3.6.14.db");

fn short_log(members: usize) -> ClusterConfig {
    defaults(members, |it| {
        (it.snapshot_count, it.snapshot_catchup_entries, it.strict_reconfig_check) = (40, 5, false);
    })
}

/// Reads all keys linearizably.
async fn names(op: &Operator, member: usize) -> Vec<String> {
    let read = op.api(member).await.kv().range(RangeRequest::all()).await.unwrap();
    read.get_ref().kvs.iter().map(|it| String::from_utf8_lossy(&it.key).into()).collect()
}

async fn is_fenced(op: &Operator, member: usize) -> bool {
    op.status(member).await.errors.iter().any(|error| error.contains("is fenced"))
}

async fn grow(op: &Operator, through: usize) -> usize {
    let member = op.start_newcomer(&op.api(through).await, false).await.unwrap();
    wait(3_000).await;
    member
}

#[derive(Debug, Clone, Copy)]
struct Recovery {
    /// Writes of the old cluster after member 1 has left. Many writes make it send a snapshot.
    stale_writes: usize,
    /// Whether the old cluster's leader is a member that member 1 has never heard of.
    stranger_leads: bool,
    /// Whether the recovered cluster has grown before the old one returns.
    grows: bool,
}

async fn old_majority_returns(op: &Operator, recovery: Recovery) {
    wait(3_000).await;
    assert!(op.writes(1, "before").await);
    op.kill(1);
    // Elections take the old cluster's term beyond that of the recovered member.
    for _ in 0..4 {
        [2, 3].into_iter().for_each(|member| op.kill(member));
        [2, 3].into_iter().for_each(|member| op.restart(member));
        wait(4_000).await;
    }
    if recovery.stranger_leads {
        op.make_leader(grow(op, 2).await).await;
    }
    for _ in 0..recovery.stale_writes {
        assert!(op.writes(2, "stale").await);
    }
    op.isolate(1);
    op.restart_founder_with(1, |config| config.force_new_cluster = true);
    wait(3_000).await;
    let last = if recovery.grows { grow(op, 1).await } else { 1 };
    assert!(op.writes(1, "forced").await);
    let term = op.state(1).term;
    op.heal_all();
    wait(10_000).await;
    assert_eq!(names(op, last).await, ["before", "forced"], "{recovery:?}");
    assert_eq!(op.state(1).term, term, "{recovery:?}");
}

#[test]
fn k9_a_forced_cluster_ignores_the_old_majority() {
    for seed in 0..8 {
        let stale_writes = if seed & 1 == 0 { 3 } else { 150 };
        let recovery = Recovery { stale_writes, stranger_leads: seed & 2 > 0, grows: seed & 4 > 0 };
        operate(seed, short_log(3), async move |op| old_majority_returns(op, recovery).await);
    }
}

async fn grow_from_one(op: &Operator, size: usize) {
    wait(2_000).await;
    for _ in 1..size {
        grow(op, 1).await;
    }
    assert!(op.writes(1, "old").await);
}

#[test]
fn k2_a_lone_founder_with_a_lost_disk_acknowledges_nothing() {
    // Two members have no leader without the founder.
    for (seed, (size, leader)) in (0..).zip([(3, 1), (3, 2), (2, 1), (2, 2)].repeat(5)) {
        operate(seed, short_log(1), async move |op| {
            grow_from_one(op, size).await;
            op.make_leader(leader).await;
            op.allow_failure(1);
            // The machine loses power, so its peers see no reset and wait for TCP's retries.
            op.lose_disk(1);
            wait([0, 130, 420, 1500, 3300][seed as usize / 4]).await;
            for start in 1..=3 {
                op.restart(1);
                for _ in 0..100 {
                    assert!(!op.writes(1, "ghost").await, "seed {seed}");
                    wait(10).await;
                }
                let failures = op.failures(1);
                assert_eq!(failures.len(), start, "seed {seed}");
                assert!(failures[start - 1].contains(LOST_DATA), "{failures:?}");
            }
            if size > 2 {
                assert_eq!(names(op, 2).await, ["old"]);
            }
        });
    }
}

/// The round trip takes three heartbeat intervals. The founder restarts before, during or after its peers' election.
/// In some runs, its first peer URL is dead.
#[test]
fn k2_a_lone_founder_hears_its_peers_over_a_slow_link() {
    operate_each(0..24, ClusterConfig { uses_tls: true, ..short_log(1) }, async |op, seed| {
        let size = 2 + seed as usize % 2;
        grow_from_one(op, size).await;
        if seed % 3 == 0 {
            let own = op.founder_config(1).initial_advertise_peer_urls.concat();
            let peer_ur_ls = vec![absent_url(1).replace("http", "https"), own];
            let update = MemberUpdateRequest { id: op.id(1), peer_ur_ls };
            op.api(1).await.cluster().member_update(update).await.unwrap();
        }
        let latency = Duration::from_millis(149)..Duration::from_millis(150);
        for (from, to) in (1..=size).flat_map(|from| (1..=size).map(move |to| (from, to))) {
            op.set_link(from, to, LinkOptions { latency: latency.clone(), ..Default::default() });
        }
        wait(1_000).await;
        op.lose_disk(1);
        wait(110 * seed).await;
        op.restart(1);
        op.await_failure(1, LOST_DATA).await;
        assert!(!op.has_data(1), "seed {seed}");
    });
}

#[test]
fn k2_a_founder_that_began_again_in_isolation_is_fenced_when_its_peers_return() {
    operate_each(0..3, short_log(1), async |op, _| {
        grow_from_one(op, 3).await;
        op.lose_disk(1);
        op.isolate(1);
        // Restarts take the second cluster's term beyond that of the first.
        for _ in 0..6 {
            op.kill(1);
            op.restart(1);
            wait(2_000).await;
        }
        assert!(op.writes(1, "ghost").await);
        let term = op.state(2).term;
        op.heal_all();
        wait(5_000).await;
        assert!(!op.writes(1, "ghost").await);
        op.kill(1);
        op.restart(1);
        for _ in 0..100 {
            assert!(!op.writes(1, "ghost").await);
            wait(10).await;
        }
        assert!(is_fenced(op, 1).await);
        assert_eq!(names(op, 2).await, ["old"]);
        assert_eq!(op.state(2).term, term);

        (1..=3).for_each(|member| op.kill(member));
        op.restart(1);
        wait(4_000).await;
        assert!(is_fenced(op, 1).await);
        op.kill(1);
        op.restart_founder_with(1, |config| config.force_new_cluster = true);
        wait(4_000).await;
        assert_eq!(names(op, 1).await, ["ghost"]);
        assert!(op.writes(1, "ghost").await);
    });
}

#[test]
fn k9_a_lone_member_that_was_forced_keeps_serving_when_former_peers_call() {
    operate(1, short_log(1), async |op| {
        grow_from_one(op, 3).await;
        op.lose_disk(1);
        op.isolate(1);
        op.restart(1);
        wait(2_000).await;
        op.kill(1);
        op.heal_all();
        op.restart_founder_with(1, |config| config.force_new_cluster = true);
        wait(8_000).await;
        assert!(op.writes(1, "forced").await);
        assert_eq!(names(op, 1).await, ["forced"]);
        assert!(is_fenced(op, 2).await, "the former cluster serves a second history");
    });
}

#[test]
fn k2_founders_with_lost_disks_wait_while_a_later_member_calls() {
    operate(1, short_log(3), async |op| {
        wait(3_000).await;
        grow(op, 1).await;
        for founder in 1..=3 {
            op.kill(founder);
            op.lose_disk(founder);
        }
        (1..=3).for_each(|founder| op.restart(founder));
        wait(10_000).await;
        assert!(!op.writes(1, "ghost").await);
    });
}

#[test]
fn a_cluster_that_was_founded_again_ignores_a_member_of_its_predecessor() {
    operate_each(0..3, short_log(3), async |op, _| {
        for _ in 0..4 {
            (1..=3).for_each(|member| op.kill(member));
            (1..=3).for_each(|member| op.restart(member));
            wait(4_000).await;
        }
        assert!(op.writes(3, "old").await);
        op.kill(3);
        [1, 2].into_iter().for_each(|member| op.lose_disk(member));
        [1, 2].into_iter().for_each(|member| op.restart(member));
        wait(6_000).await;
        assert!(op.writes(1, "new").await);
        let before = op.state(3).applied;
        op.restart(3);
        wait(10_000).await;
        assert_eq!(names(op, 2).await, ["new"]);
        assert!(is_fenced(op, 3).await && !op.writes(3, "late").await);
        assert!(op.state(3).applied <= before);
    });
}

#[test]
fn a_restored_member_ignores_the_running_cluster_that_it_replaces() {
    operate(1, short_log(3), async |op| {
        wait(3_000).await;
        assert!(op.writes(1, "after the backup").await);
        for member in 1..=3 {
            op.lose_disk(member);
            let disk = Arc::new(op.host(member).disk().mount());
            let founders = op.founder_config(member).cluster().unwrap();
            let file = SNAPSHOT.to_vec();
            let content = SnapshotContent::open(&file).unwrap();
            let draft = Draft::write(&*disk, &founders, &content);
            draft.unwrap().publish(content.state().unwrap()).unwrap();
            drop(content);
            restore_log::<SimRuntime>(disk, &founders).await.unwrap();
            op.restart(member);
            wait(6_000).await;
        }
        for member in 1..=3 {
            assert!(op.writes(member, "restored").await);
            assert!(!names(op, member).await.contains(&"after the backup".to_owned()));
        }
    });
}

#[test]
fn a_new_cluster_has_its_lineage_before_it_serves() {
    operate_each(0..5, short_log(3), async |op, _| {
        // The leader waits for the silent member before it proposes the lineage.
        op.isolate(3);
        while !op.writes(1, "first").await {
            wait(10).await;
        }
        let records = op.observed().records_from(0);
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
