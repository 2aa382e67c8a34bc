//! Tests that a simulated cluster compares what its members report with their disks.

use std::time::Duration;

use detcd_api::etcdserverpb::PutRequest;
use openraft_rt::AsyncRuntime;
use sim::cluster::DiskFinding;
use sim::disk::Aim;
use sim::{ClientHost, Cluster, ClusterConfig, SimRuntime, run_client};

const LIMIT: Duration = Duration::from_secs(2);

/// Writes through one member until a put succeeds, and returns its revision.
async fn put(client: &ClientHost, member: usize, key: String) -> i64 {
    loop {
        if let Ok(api) = client.api(member, LIMIT).await {
            let mut kv = api.kv();
            let request = PutRequest::new(key.clone(), "");
            if let Ok(Ok(response)) = SimRuntime::timeout(LIMIT, kv.put(request)).await {
                return response.into_inner().header.expect("a response has a header").revision;
            }
        }
        SimRuntime::sleep(Duration::from_millis(100)).await;
    }
}

/// Member 2's log syncs succeed without making data durable. The simulator must notice this when it compares the
/// member's durability reports with its disk.
#[test]
fn syncs_without_effect_are_detected() {
    let (sound, lying) = run_client(11, ClusterConfig::default(), async |cluster, client| {
        put(&client, 1, "k1".to_owned()).await;
        let sound = witnesses(&cluster);
        cluster.host(2).disk().set_faults(|faults| {
            faults.sync_lies = Aim::always("wal-");
        });
        put(&client, 2, "k2".to_owned()).await;
        (sound, witnesses(&cluster))
    });
    assert_eq!(sound, vec![]);
    assert!(!lying.is_empty(), "the ineffective syncs were not detected");
    for (member, witness) in lying {
        let DiskFinding::AtRisk { file, from } = witness else {
            panic!("not damaged: {witness:?}")
        };
        assert_eq!(member, 2);
        assert!(file.starts_with("wal-") && from >= 512, "{file} from {from}");
    }
}

/// Returns each case in which a member's disk contradicted the member's report.
fn witnesses(cluster: &Cluster) -> Vec<(usize, DiskFinding)> {
    let records = cluster.observed().records_from(0).into_iter();
    records.filter_map(|record| Some((record.member, record.witness?))).collect()
}
