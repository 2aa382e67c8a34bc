//! Tests what monitoring systems and scripts read from running members: metrics, pages and the log.

use super::BINARY;
use super::connections::{connected, launch, logged, put, serving};
use super::daemon::{Cluster, Member, eventually};
use super::http::get;
use super::load::{self, Client as _};
use super::typed::{self, Typed};

/// The current value of a series; `None` if there is none yet.
fn value(member: &Member, series: &str) -> Option<f64> {
    let page = get(member.client_port, "/metrics");
    let line = page.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '))?;
    Some(line.parse().unwrap())
}

/// Waits until the value of a series exceeds `bound`.
async fn exceeds(member: &Member, series: &str, bound: f64) {
    let look = async || value(member, series).filter(|value| *value > bound).map(|_| ());
    eventually(&format!("{series} > {bound} on {}", member.name), look).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_measures_the_traffic_with_each_member_and_counts_failures_when_one_dies() {
    // Checks the per-peer metrics for bytes, round trips and send failures (M61, M63 to M65).
    let cluster = Cluster::start(BINARY.as_ref(), 3);
    let leader = load::leader::<Typed>(&cluster).await;
    let other = cluster.members.iter().find(|member| member.name != leader.name).unwrap();
    let mut client = typed::connected(other).await;
    client.put("k", "v").await.unwrap();
    let other_id = client.status().await.unwrap().member;
    let leader_id = Typed::connect(&leader.address()).await.unwrap().status().await.unwrap().member;
    for name in [
        r#"etcd_network_peer_sent_bytes_total{To="#,
        r#"etcd_network_peer_received_bytes_total{From="#,
        r#"etcd_network_peer_round_trip_time_seconds_count{To="#,
    ] {
        exceeds(leader, &format!("{name}\"{other_id:x}\"}}"), 0.0).await;
    }
    let received = format!("etcd_network_peer_received_bytes_total{{From=\"{leader_id:x}\"}}");
    exceeds(other, &received, 0.0).await;
    let failures = format!("etcd_network_peer_sent_failures_total{{To=\"{other_id:x}\"}}");
    let before = value(leader, &failures).unwrap_or(0.0);
    other.kill();
    exceeds(leader, &failures, before + 3.0).await;
}

#[tokio::test]
async fn the_log_contains_the_lines_that_scripts_wait_for() {
    let flags = [
        "--log-format=json",
        "--warning-apply-duration=1ns",
        "--warning-unary-request-duration=1ns",
    ];
    let (member, client) = serving(&flags).await;
    put(&client, "key", "secret").await.unwrap();
    for text in [
        r#""msg":"starting an etcd server","etcd-version":"3."#,
        r#""msg":"ready to serve client requests"}"#,
        r#""request":"put:<key:\"key\" value_size:6 >"}"#,
        r#""response type":"/etcdserverpb.KV/Put""#,
    ] {
        logged(&member, text, 1).await;
    }
    let log = member.log();
    assert!(log.lines().all(|line| line.starts_with(r#"{"level":""#)), "{log}");
    assert!(!log.contains("secret"), "{log}");
}

#[tokio::test]
async fn a_process_reports_its_resources() {
    // Checks the metrics for CPU, memory and file descriptors (M105, M106, M112 to M116), and `/debug/vars` (H9).
    let (member, _) = serving(&[]).await;
    // The kernel counts CPU time in steps of 10 ms, so a new member may report 0 until it has served some requests.
    assert!((0..10_000).any(|_| value(&member, "process_cpu_seconds_total").unwrap() > 0.0));
    for series in [
        "process_resident_memory_bytes",
        "process_virtual_memory_bytes",
        "process_start_time_seconds",
        "process_open_fds",
        "os_fd_used",
    ] {
        assert!(value(&member, series).unwrap() > 0.0, "{series}");
    }
    for (limit, used) in [("process_max_fds", "process_open_fds"), ("os_fd_limit", "os_fd_used")] {
        assert!(value(&member, limit) > value(&member, used), "{limit}");
    }
    let vars = get(member.client_port, "/debug/vars");
    for text in [r#""--data-dir="#, r#""file_descriptor_limit":"#, r#""raftState":"StateLeader""#] {
        assert!(vars.contains(text), "{text}: {vars}");
    }
}

/// Stops `lagging`, writes through `other`, and starts `lagging` again. Returns the length of its log before that start.
///
/// The leader keeps the entries that it is trying to send, so a short outage may need no snapshot. The outage is
/// repeated until it does.
pub(super) async fn catch_up_by_snapshot(
    other: &Member,
    lagging: &Member,
    stop: impl AsyncFn(),
) -> usize {
    let mut writes = 100;
    eventually("a snapshot", async || {
        stop().await;
        let client = connected(other).await;
        writes *= 2;
        for _ in 0..writes {
            eventually("a write", async || put(&client, "k", "v").await.ok()).await;
        }
        let logged = lagging.log().len();
        launch(lagging).await;
        let metrics = get(lagging.client_port, "/metrics");
        metrics.contains("etcd_network_snapshot_receive_inflights_total{").then_some(logged)
    })
    .await
}

/// Starts a cluster whose third member has caught up through a snapshot.
pub(super) async fn cluster_after_snapshot() -> Cluster {
    let flags = [
        "--snapshot-count=5",
        "--snapshot-catchup-entries=5",
        "--metrics=extensive",
        "--client-limits=prefix=closed rate=0",
    ];
    let cluster = Cluster::start_with(BINARY.as_ref(), 3, &flags);
    let [first, _, lagging] = cluster.members.as_slice() else { panic!("three members") };
    connected(lagging).await;
    catch_up_by_snapshot(first, lagging, async || lagging.kill()).await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_for_a_lagging_member_is_counted_by_sender_and_receiver() {
    let cluster = cluster_after_snapshot().await;
    // The sum over all members and labels; `None` if no member has the metric.
    let sum = |name: &str| {
        let pages: String =
            cluster.members.iter().map(|member| get(member.client_port, "/metrics")).collect();
        let series =
            pages.lines().filter(|line| line.starts_with(&format!("etcd_network_{name}{{")));
        series
            .map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap())
            .reduce(|a, b| a + b)
    };
    for verb in ["send", "receive"] {
        let sum = |name| sum(&format!("snapshot_{verb}_{name}"));
        let is_counted = || {
            sum("success") > Some(0)
                && sum("total_duration_seconds_count") == sum("success")
                && sum("inflights_total") == Some(0)
        };
        eventually(verb, async || is_counted().then_some(())).await;
        assert!(sum("failures").is_some());
    }
    assert!(sum("active_peers") > Some(0) && sum("peer_received_failures_total").is_some());
}
