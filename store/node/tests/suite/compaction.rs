//! Slow physical compactions, and the schedule of auto-compaction.

use std::time::Duration;

use detcd_api::etcdserverpb::{CompactionRequest, PutRequest};
use detcd_node::config::{Config, Retention};
use openraft_rt::{AsyncRuntime, Instant};
use sim::{ClientHost, ClusterConfig, SimInstant, SimRuntime, run_client};

const SECOND: Duration = Duration::from_secs(1);

async fn overwrite(client: &ClientHost, times: usize) {
    let mut kv = client.api(1, SECOND).await.expect("the member listens").kv();
    for _ in 0..times {
        kv.put(PutRequest::new("k", "")).await.expect("the member serves");
    }
}

/// A physical compaction must succeed even if it takes longer than the request timeout, because its duration grows with
/// the number of rows.
#[test]
fn g37_a_physical_compaction_has_no_timeout() {
    let mut config = ClusterConfig::with_members(1);
    config.member.sizes.compaction_rows = 1;
    let limit = config.member.request_timeout();
    let elapsed = run_client(1, config, async |_, client| {
        SimRuntime::sleep(5 * SECOND).await;
        overwrite(&client, 1000).await;
        let mut kv = client.api(1, SECOND).await.expect("the member listens").kv();
        let begin = SimInstant::now();
        let compact = CompactionRequest { revision: 1001, physical: true };
        kv.compact(compact).await.expect("the compaction ends");
        begin.elapsed()
    });
    assert!(elapsed > limit, "the compaction was too fast: {elapsed:?}");
}

#[test]
fn k17_compaction_by_revision_keeps_the_retention_of_the_last_valid_reload() {
    let mut config = ClusterConfig::with_members(1);
    config.member.auto_compaction = Retention::Revisions(30);
    run_client(1, config, async |cluster, client| {
        let compacted_after = async |seconds: u32| {
            SimRuntime::sleep(seconds * SECOND).await;
            cluster.look(1, 0).expect("the member runs").compact_revision
        };
        let never = compacted_after(5).await;
        overwrite(&client, 50).await;
        assert_eq!(compacted_after(290).await, never, "the interval is five minutes");
        assert_eq!(compacted_after(10).await, 51 - 30);

        let fewer = |config: &mut Config| config.auto_compaction = Retention::Revisions(10);
        assert_eq!(cluster.reload(1, fewer).await, Some(Ok(())));
        assert_eq!(compacted_after(301).await, 51 - 10);

        let broken = |config: &mut Config| {
            config.auto_compaction = Retention::Revisions(1);
            config.max_request_bytes = usize::MAX;
        };
        assert!(matches!(cluster.reload(1, broken).await, Some(Err(_))));
        overwrite(&client, 50).await;
        assert_eq!(compacted_after(150).await, 51 - 10);
        assert_eq!(cluster.reload(1, fewer).await, Some(Ok(())));
        assert_eq!(compacted_after(151).await, 101 - 10, "the same retention keeps the schedule");

        let off = |config: &mut Config| config.auto_compaction = Retention::Everything;
        assert_eq!(cluster.reload(1, off).await, Some(Ok(())));
        overwrite(&client, 50).await;
        assert_eq!(compacted_after(301).await, 101 - 10);
    });
}

#[test]
fn an_idle_cluster_logs_no_further_automatic_compactions() {
    let mut config = ClusterConfig::with_members(1);
    config.member.auto_compaction = Retention::Period(SECOND);
    run_client(1, config, async |cluster, client| {
        SimRuntime::sleep(5 * SECOND).await;
        overwrite(&client, 3).await;
        SimRuntime::sleep(5 * SECOND).await;
        assert_eq!(cluster.look(1, 0).expect("the member runs").compact_revision, 4);
        let applied = cluster.observed().status(1).applied;
        SimRuntime::sleep(10 * SECOND).await;
        assert_eq!(cluster.observed().status(1).applied, applied);
    });
}
