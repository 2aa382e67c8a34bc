//! Snapshots that the leader delivers slowly, or cannot deliver.

use std::time::Duration;

use detcd_api::etcdserverpb::{CompactionRequest, MemberRemoveRequest, PutRequest};
use detcd_config::Config;
use detcd_raft::observer::Observation;
use openraft_rt::AsyncRuntime;
use sim::cluster::Record;
use sim::disk::Stall;
use sim::network::LinkOptions;
use sim::{ClientHost, Cluster, ClusterConfig, SimRuntime, World, run};

const SECOND: Duration = Duration::from_secs(1);

/// Overwrites one key with about 10 MB in 10 s, and compacts its history after each write.
async fn overwrite(client: ClientHost, member: usize) {
    let mut kv = client.api(member, SECOND).await.expect("the member listens").kv();
    let put = PutRequest::new("k", vec![0; 50_000]);
    for _ in 0..200 {
        let response = kv.put(put.clone()).await.expect("the member serves").into_inner();
        let revision = response.header.expect("responses have a header").revision;
        let compact = CompactionRequest { revision, physical: true };
        kv.compact(compact).await.expect("the member serves");
        SimRuntime::sleep(SECOND / 20).await;
    }
}

/// Returns the cluster and its leader.
async fn cluster_with_short_log() -> (Cluster, usize) {
    let defaults = ClusterConfig::default();
    let member = Config { snapshot_count: 10, snapshot_catchup_entries: 2, ..defaults.member };
    let cluster = Cluster::boot(&World::default(), &ClusterConfig { member, ..defaults });
    SimRuntime::sleep(5 * SECOND).await;
    let leader = cluster.leader().expect("a healthy cluster elects a leader");
    (cluster, leader)
}

fn database_bytes(cluster: &Cluster, member: usize) -> usize {
    let files = cluster.files(member).into_iter().filter(|file| detcd_storage::owns(&file.name));
    files.filter_map(|file| file.current).sum()
}

#[test]
fn the_leaders_database_does_not_grow_while_a_silent_follower_needs_a_snapshot() {
    for seed in 1..=3 {
        run(seed, write_without_a_follower);
    }
}

async fn write_without_a_follower() {
    let (cluster, leader) = cluster_with_short_log().await;
    let (silent, follower) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    cluster.isolate(silent);

    let client = cluster.client("client", 1);
    let writing = client.host().spawn(overwrite(client.clone(), leader));
    let mut peaks = [0, 0];
    while !writing.is_finished() {
        for (peak, member) in peaks.iter_mut().zip([leader, follower]) {
            *peak = database_bytes(&cluster, member).max(*peak);
        }
        SimRuntime::sleep(SECOND / 10).await;
    }
    writing.await.expect("the task completes");
    assert!(peaks[0] < 2 * peaks[1], "bytes of the leader and of a follower: {peaks:?}");

    cluster.heal_all();
    SimRuntime::sleep(10 * SECOND).await;
    assert_eq!(cluster.observed().snapshots_installed(), 1);
    let revision = |member| cluster.look(member, 0).expect("the member runs").revision;
    assert_eq!(revision(silent), revision(leader));
}

/// A value that compression cannot shorten.
fn noise(bytes: usize) -> Vec<u8> {
    let random = <SimRuntime as detcd_runtime::Runtime>::random_u64;
    std::iter::repeat_with(random).flat_map(u64::to_le_bytes).take(bytes).collect()
}

#[test]
fn a_snapshot_keeps_its_rate() {
    run(1, || async {
        let mut config = ClusterConfig::default();
        (config.member.snapshot_count, config.member.snapshot_catchup_entries) = (10, 2);
        config.member.snapshot_send_rate = 400_000;
        let cluster = Cluster::boot(&World::default(), &config);
        SimRuntime::sleep(5 * SECOND).await;
        let leader = cluster.leader().expect("a healthy cluster elects a leader");
        cluster.kill(leader % 3 + 1);
        let client = cluster.client("client", 1);
        let mut kv = client.api(leader, SECOND).await.expect("the member listens").kv();
        for _ in 0..200 {
            kv.put(PutRequest::new("large", noise(20_000))).await.expect("the member serves");
        }
        SimRuntime::sleep(SECOND).await;
        cluster.restart(leader % 3 + 1);
        for (seconds, installed) in [(9, 0), (4, 1)] {
            SimRuntime::sleep(seconds * SECOND).await;
            assert_eq!(cluster.observed().snapshots_installed(), installed);
        }
    });
}

#[test]
fn large_entries_are_purged_before_their_count_is_reached() {
    run(1, || async {
        let mut config = ClusterConfig::default();
        (config.member.snapshot_count, config.member.snapshot_catchup_entries) = (10_000, 20);
        config.member.wal_segment_bytes = 256 << 10;
        let cluster = Cluster::boot(&World::default(), &config);
        SimRuntime::sleep(5 * SECOND).await;
        let leader = cluster.leader().expect("a healthy cluster elects a leader");
        let follower = leader % 3 + 1;
        cluster.kill(follower);
        overwrite(cluster.client("client", 1), leader).await;
        SimRuntime::sleep(2 * SECOND).await;
        let segments = |member| {
            cluster.files(member).iter().filter(|file| detcd_wal::is_segment(&file.name)).count()
        };
        assert!(segments(follower % 3 + 1) <= 5);
        assert!(segments(leader) > 30, "the leader waits for its follower");
        SimRuntime::sleep(20 * SECOND).await;
        assert!(segments(leader) <= 5);

        cluster.restart(follower);
        SimRuntime::sleep(5 * SECOND).await;
        assert_eq!(cluster.observed().snapshots_installed(), 1);
        let revision = |member| cluster.look(member, 0).expect("the member runs").revision;
        assert_eq!(revision(follower), revision(leader));
    });
}

#[test]
fn one_slow_snapshot_lets_a_follower_catch_up_under_load() {
    run(1, || async {
        let (cluster, leader) = cluster_with_short_log().await;
        let follower = leader % 3 + 1;
        cluster.kill(follower);
        let (from, to) = (cluster.host(leader).id(), cluster.host(follower).id());
        let thin = LinkOptions { bandwidth: Some(1_000_000), ..LinkOptions::default() };
        cluster.world().network().set_link(from, to, thin);

        let client = cluster.client("client", 1);
        let mut kv = client.api(leader, SECOND).await.expect("the member listens").kv();
        for number in 0..100 {
            let put = PutRequest::new(format!("large {number}"), noise(40_000));
            kv.put(put).await.expect("the member serves");
        }
        cluster.restart(follower);
        // The transfer takes about 4 s. In that time, the leader writes enough entries for several purges.
        for _ in 0..600 {
            kv.put(PutRequest::new("small", "")).await.expect("the member serves");
            SimRuntime::sleep(SECOND / 50).await;
        }
        let status = |member| cluster.observed().status(member);
        assert_eq!(status(follower).snapshots_installed, 1);
        assert_eq!(status(follower).revision, status(leader).revision);
    });
}

#[test]
fn a_follower_with_a_hanging_disk_delays_a_purge_only_for_a_minute() {
    run(1, || async {
        let (cluster, leader) = cluster_with_short_log().await;
        let follower = leader % 3 + 1;
        cluster.kill(follower);
        let client = cluster.client("client", 1);
        let mut kv = client.api(leader, SECOND).await.expect("the member listens").kv();
        let mut write = async |seconds: u32| {
            for _ in 0..100 {
                kv.put(PutRequest::new("k", "")).await.expect("the member serves");
                SimRuntime::sleep(seconds * SECOND / 100).await;
            }
            cluster.look(leader, 0).expect("the member runs").log_purged
        };
        write(1).await;
        cluster.restart(follower);
        cluster.observed().next(|it| matches!(it.observation, Observation::Restored { .. })).await;
        let stall = Stall::new(600 * SECOND, "state");
        cluster.host(follower).disk().set_faults(|faults| faults.sync_stalls = stall);

        let purged = write(10).await;
        assert_eq!(write(10).await, purged);
        assert!(write(55).await > purged);
        assert_eq!(cluster.observed().snapshots_installed(), 0);
    });
}

#[test]
fn a_snapshot_ends_a_joint_membership_that_only_its_receiver_had() {
    let sets_of_voters = |record: &Record| match &record.observation {
        Observation::Membership { voters, .. } => Some(voters.len()),
        _ => None,
    };
    run(1, move || async move {
        let (cluster, old) = cluster_with_short_log().await;
        SimRuntime::sleep(5 * SECOND).await;
        let client = cluster.client("client", 1);
        let (operator, id) = (client.clone(), cluster.id(old).expect("the member has started"));
        drop(client.host().spawn(async move {
            let mut members =
                operator.api(old, SECOND).await.expect("the member listens").cluster();
            members.member_remove(MemberRemoveRequest { id }).await
        }));
        cluster.observed().next(|record| sets_of_voters(record) == Some(2)).await;
        cluster.isolate(old);
        // The leader may have sent the joint membership before the cut. A reset drops that message.
        cluster.members().filter(|it| *it != old).for_each(|it| cluster.reset_connections(old, it));
        SimRuntime::sleep(5 * SECOND).await;
        let writing = client.host().spawn(overwrite(client.clone(), old % 3 + 1));
        writing.await.expect("the task completes");
        cluster.heal_all();
        SimRuntime::sleep(10 * SECOND).await;

        assert_eq!(cluster.observed().status(old).snapshots_installed, 1);
        let records = cluster.observed().records_from(0);
        let reported = |member| {
            let own = records.iter().filter(|record| record.member == member);
            own.filter_map(sets_of_voters).collect::<Vec<_>>()
        };
        assert!(!reported(old % 3 + 1).contains(&2), "the joint membership has spread");
        assert_eq!(reported(old).last(), Some(&1));
        assert_eq!(cluster.look(old, 0).expect("the member runs").raft.voters.len(), 1);
    });
}
