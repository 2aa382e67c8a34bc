//! Slow physical compactions, and the schedule of auto-compaction.

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::{CompactionRequest, PutRequest};
use detcd_node::config::{Config, Retention, Sizes};
use openraft_rt::{AsyncRuntime, Instant};
use sim::network::NetworkOptions;
use sim::{Cluster, ClusterConfig, SimInstant, SimRuntime, Trace, World, run};

const SECOND: Duration = Duration::from_secs(1);

/// A physical compaction must succeed even if it takes longer than the request timeout, because its duration grows with
/// the number of rows.
#[test]
fn g37_a_physical_compaction_has_no_timeout() {
    run(1, || async {
        let world = World::new(Trace::default(), NetworkOptions::default());
        let defaults = ClusterConfig::default();
        let sizes = Sizes { compaction_rows: 1, ..defaults.member.sizes };
        let member = Config { sizes, ..defaults.member };
        let limit = member.request_timeout();
        let cluster = Cluster::boot(&world, &ClusterConfig { members: 1, member, ..defaults });
        let client = cluster.client("client", 1);
        let inside = client.clone();
        let compacting = client.host().spawn(async move {
            SimRuntime::sleep(5 * SECOND).await;
            let channel = inside.connect(1, SECOND).await.expect("the member listens");
            let mut kv = Client::new(channel, http::Uri::from_static("http://member")).kv();
            for _ in 0..1000 {
                let put = PutRequest { key: "k".into(), ..Default::default() };
                kv.put(put).await.expect("the member serves");
            }
            let begin = SimInstant::now();
            let compact = CompactionRequest { revision: 1001, physical: true };
            kv.compact(compact).await.expect("the compaction ends");
            begin.elapsed()
        });
        let elapsed = compacting.await.expect("the task completes");
        assert!(elapsed > limit, "the compaction was too fast: {elapsed:?}");
    });
}

#[test]
fn k17_compaction_by_revision_keeps_the_retention_of_the_last_valid_reload() {
    run(1, || async {
        let world = World::new(Trace::default(), NetworkOptions::default());
        let mut config = ClusterConfig { members: 1, ..ClusterConfig::default() };
        config.member.auto_compaction = Retention::Revisions(30);
        let cluster = Cluster::boot(&world, &config);
        let client = cluster.client("client", 1);
        let inside = client.clone();
        let put_50 = async || {
            let inside = inside.clone();
            let writing = client.host().spawn(async move {
                let channel = inside.connect(1, SECOND).await.expect("the member listens");
                let mut kv = Client::new(channel, http::Uri::from_static("http://member")).kv();
                for _ in 0..50 {
                    let put = PutRequest { key: "k".into(), ..Default::default() };
                    kv.put(put).await.expect("the member serves");
                }
            });
            writing.await.expect("the task completes");
        };
        let compacted_after = async |seconds: u32| {
            SimRuntime::sleep(seconds * SECOND).await;
            cluster.look(1, 0).expect("the member runs").compact_revision
        };
        let never = compacted_after(5).await;
        put_50().await;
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
        put_50().await;
        assert_eq!(compacted_after(150).await, 51 - 10);
        assert_eq!(cluster.reload(1, fewer).await, Some(Ok(())));
        assert_eq!(compacted_after(151).await, 101 - 10, "the same retention keeps the schedule");

        let off = |config: &mut Config| config.auto_compaction = Retention::Everything;
        assert_eq!(cluster.reload(1, off).await, Some(Ok(())));
        put_50().await;
        assert_eq!(compacted_after(301).await, 101 - 10);
    });
}
