//! Snapshots that the leader delivers slowly, or cannot deliver.

use detcd_api::etcdserverpb::PutRequest;
use detcd_raft::observer::Observation::{Membership, Restored};
use futures_util::future::join;
use sim::disk::Stall;
use sim::network::LinkOptions;
use sim::{ClusterConfig, spawn_local};

use crate::operator::*;

fn short_log() -> ClusterConfig {
    defaults(3, |it| (it.snapshot_count, it.snapshot_catchup_entries) = (10, 2))
}

/// Overwrites one key with about 10 MB in 10 s, and compacts its history after each write.
async fn overwrite(api: Api) {
    for _ in 0..200 {
        let put = api.kv().put(PutRequest::new("k", vec![0; 50_000])).await.unwrap();
        compact(&api, put.into_inner().header.unwrap().revision).await;
        wait(50).await;
    }
}

fn assert_caught_up_by_one_snapshot(op: &Operator) {
    assert_eq!((op.observed().snapshots_installed(), op.state(2).snapshots_installed), (1, 1));
    assert_eq!(op.state(2).revision, op.state(1).revision);
}

#[test]
fn the_leaders_database_does_not_grow_while_a_silent_follower_needs_a_snapshot() {
    operate_each(1..4, short_log(), async |op, _| {
        let (writing, mut peaks) = (spawn_local(overwrite(op.ready().await)), [0, 0]);
        op.isolate(2);
        while !writing.is_finished() {
            for (peak, member) in peaks.iter_mut().zip([1, 3]) {
                let files = op.cluster.files(member).into_iter();
                let files = files.filter(|file| detcd_storage::owns(&file.name));
                *peak = files.filter_map(|file| file.current).sum::<usize>().max(*peak);
            }
            wait(100).await;
        }
        writing.await.unwrap();
        assert!(peaks[0] < 2 * peaks[1], "bytes of the leader and of a follower: {peaks:?}");
        op.heal_all();
        wait(10_000).await;
        assert_caught_up_by_one_snapshot(op);
    });
}

#[test]
fn a_snapshot_keeps_its_rate() {
    let mut config = short_log();
    config.member.snapshot_send_rate = 400_000;
    operate(1, config, async |op| {
        let api = op.ready().await;
        op.kill(2);
        for number in 0..200 {
            put(&api, &number.to_string(), 20_000).await;
        }
        wait(1_000).await;
        op.restart(2);
        for (millis, installed) in [(9_000, 0), (4_000, 1)] {
            wait(millis).await;
            assert_eq!(op.observed().snapshots_installed(), installed);
        }
    });
}

#[test]
fn large_entries_are_purged_before_their_count_is_reached() {
    let config = defaults(3, |it| {
        (it.snapshot_count, it.snapshot_catchup_entries) = (10_000, 20);
        it.wal_segment_bytes = 256 << 10;
    });
    operate(1, config, async |op| {
        let api = op.ready().await;
        op.kill(2);
        overwrite(api).await;
        wait(2_000).await;
        let segments =
            |member| op.disk(member).names().iter().filter(|it| detcd_wal::is_segment(it)).count();
        assert!(segments(3) <= 5);
        assert!(segments(1) > 30, "the leader waits for its follower");
        wait(20_000).await;
        assert!(segments(1) <= 5);
        op.restart(2);
        wait(5_000).await;
        assert_caught_up_by_one_snapshot(op);
    });
}

#[test]
fn one_slow_snapshot_lets_a_follower_catch_up_under_load() {
    operate(1, short_log(), async |op| {
        let api = op.ready().await;
        op.kill(2);
        op.set_link(1, 2, LinkOptions { bandwidth: Some(1_000_000), ..LinkOptions::default() });
        for number in 0..100 {
            put(&api, &number.to_string(), 40_000).await;
        }
        op.restart(2);
        // The transfer takes about 4 s. In that time, the leader writes enough entries for several purges.
        for _ in 0..600 {
            put(&api, "small", 0).await;
            wait(20).await;
        }
        assert_caught_up_by_one_snapshot(op);
    });
}

#[test]
fn a_follower_with_a_hanging_disk_delays_a_purge_only_for_a_minute() {
    operate(1, short_log(), async |op| {
        let api = op.ready().await;
        wait(5_000).await;
        op.kill(2);
        let purged_after = async |seconds: u64| {
            for _ in 0..100 {
                put(&api, "k", 0).await;
                wait(seconds * 10).await;
            }
            op.look(1, 0).unwrap().log_purged
        };
        purged_after(1).await;
        op.restart(2);
        op.observe(2, |it| matches!(it, Restored { .. })).await;
        let stall = Stall::new(std::time::Duration::from_secs(600), "state");
        op.disk(2).set_faults(|faults| faults.sync_stalls = stall);

        let purged = purged_after(10).await;
        assert_eq!(purged_after(10).await, purged);
        assert!(purged_after(55).await > purged);
        assert_eq!(op.observed().snapshots_installed(), 0);
    });
}

#[test]
fn a_snapshot_ends_a_joint_membership_that_only_its_receiver_had() {
    operate(1, short_log(), async |op| {
        let api = op.ready().await;
        wait(10_000).await;
        let cut = async {
            op.observe(1, |it| matches!(it, Membership { voters, .. } if voters.len() == 2)).await;
            op.isolate(1);
            // The leader may have sent the joint membership before the cut. A reset drops that message.
            (2..=3).for_each(|it| op.reset_connections(1, it));
        };
        join(timeout(5_000, remove(&api, op.id(1))), cut).await;
        overwrite(op.api(2).await).await;
        op.heal_all();
        wait(10_000).await;

        let sets_of_voters = |member| {
            let own = op.observed().records_from(0).into_iter().filter(|it| it.member == member);
            Vec::from_iter(own.filter_map(|record| match record.observation {
                Membership { voters, .. } => Some(voters.len()),
                _ => None,
            }))
        };
        assert!(!sets_of_voters(2).contains(&2), "the joint membership has spread");
        assert_eq!((op.state(1).snapshots_installed, sets_of_voters(1).pop()), (1, Some(1)));
        assert_eq!(op.look(1, 0).unwrap().raft.voters.len(), 1);
    });
}
