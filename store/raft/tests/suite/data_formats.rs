//! Members keep data format 1, which earlier releases read, until all members have confirmed format 2.

use std::sync::Arc;
use std::time::Duration;

use detcd_api::etcdserverpb::PutRequest;
use detcd_config::Config;
use detcd_storage::{Format, MANIFEST_MAGIC, Options, STATE_FILE, Storage};
use openraft_rt::{AsyncRuntime, Watch};
use sim::{Cluster, ClusterConfig, SimRuntime, World, run};

/// A member looks at least this often whether it can raise its format.
const CHECK_INTERVAL: Duration = Duration::from_secs(12);

async fn restart_in_format_1(cluster: &Cluster, member: usize) {
    cluster.kill(member);
    let disk = Arc::new(cluster.host(member).disk().mount());
    let owner = Storage::<SimRuntime>::identify(disk.clone()).await.expect("it has a database");
    let (_sender, log) = <SimRuntime as AsyncRuntime>::Watch::channel(None);
    let opened = Storage::<SimRuntime>::open(disk, owner, Options::default(), log).await;
    let (storage, _) = opened.expect("the database is intact");
    storage.set_format(Format::Redb).await.expect("the disk works");
    storage.stop().await;
    cluster.restart(member);
}

#[test]
fn neither_a_snapshot_nor_a_quorum_raises_the_format_while_a_member_is_down() {
    run(1, || async {
        let defaults = ClusterConfig::default();
        let member = Config { snapshot_count: 4, snapshot_catchup_entries: 1, ..defaults.member };
        let cluster = Cluster::boot(&World::default(), &ClusterConfig { member, ..defaults });
        SimRuntime::sleep(CHECK_INTERVAL).await;
        let leader = cluster.leader().expect("a healthy cluster elects a leader");
        let (lagging, absent) = (leader % 3 + 1, (leader + 1) % 3 + 1);
        cluster.kill(lagging);
        let client = cluster.client("client", 1);
        let writing = client.host().clone().spawn(async move {
            let mut kv = client.api(leader, CHECK_INTERVAL).await.unwrap().kv();
            for _ in 0..150 {
                kv.put(PutRequest::new("k", "")).await.unwrap();
                SimRuntime::sleep(Duration::from_millis(20)).await;
            }
        });
        writing.await.unwrap();
        cluster.kill(absent);
        restart_in_format_1(&cluster, leader).await;
        restart_in_format_1(&cluster, lagging).await;
        let is_raised = |member| {
            let root = cluster.host(member).disk().current_bytes(STATE_FILE);
            root.unwrap().starts_with(MANIFEST_MAGIC)
        };
        SimRuntime::sleep(2 * CHECK_INTERVAL).await;
        assert_eq!(cluster.observed().status(lagging).snapshots_installed, 1);
        assert_eq!([leader, lagging].map(is_raised), [false; 2]);
        cluster.restart(absent);
        SimRuntime::sleep(CHECK_INTERVAL).await;
        assert_eq!([leader, lagging].map(is_raised), [true; 2]);
        assert_eq!(cluster.look(lagging, 0).unwrap().revision, 151);
    });
}
