//! Generates `docs/reference/metrics.md` from the metrics of a running cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::{AlarmRequest, AlarmType, MemberPromoteRequest, PutRequest};

use super::connections::connected;
use super::daemon::{Cluster, eventually};
use super::http::get;
use super::monitoring::cluster_after_snapshot;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/metrics.md");
const RENEW: &str = "DETCD_REGENERATE=1 cargo test -p detcd-daemon --test process reference";

/// A metric with labels appears only after its first event, so this causes the rare events.
async fn scrape_everything(cluster: &Cluster) -> String {
    let member = &cluster.members[0];
    let client = connected(member).await;
    let alarm = AlarmRequest {
        action: AlarmAction::Activate.into(),
        member_id: 1,
        alarm: AlarmType::Nospace.into(),
    };
    eventually("an alarm", async || client.maintenance().alarm(alarm).await.ok()).await;
    get(member.client_port, "/readyz");
    client.kv().put(PutRequest::new("closed", "")).await.unwrap_err();
    let awaited = [
        "etcd_cluster_version{",
        "etcd_network_snapshot_send_total_duration_seconds_count{",
        "etcd_network_snapshot_receive_total_duration_seconds_count{",
        "etcd_server_learner_promote_failures{",
        "promhttp_metric_handler_requests_total{",
    ];
    eventually(&awaited.join(" "), async || {
        client.cluster().member_promote(MemberPromoteRequest { id: 1 }).await.unwrap_err();
        let pages = cluster.members.iter().map(|member| get(member.client_port, "/metrics"));
        Some(pages.collect::<String>()).filter(|all| awaited.iter().all(|it| all.contains(it)))
    })
    .await
}

/// These exist only in states that this cluster does not reach. `store/sessions/detcd/monitoring.t` tests them.
const RARE: &str = "\
# HELP detcd_fence_info Why the member is fenced; missing at other times.
# TYPE detcd_fence_info gauge
detcd_fence_info{reason=\"\"} 1
# HELP detcd_repair_info Why the member rejoins; missing at other times.
# TYPE detcd_repair_info gauge
detcd_repair_info{reason=\"\"} 1
";

fn page(scraped: &str) -> String {
    let mut rows = BTreeMap::new();
    for family in scraped.split("# HELP ").skip(1) {
        let lines: Vec<&str> = family.lines().take(3).collect();
        let (name, help) = lines[0].split_once(' ').unwrap();
        let kind = lines[1].rsplit(' ').next().unwrap();
        // The part before each `="` ends with the name of a label.
        let parts = lines[2].split("=\"").collect::<Vec<_>>();
        let labels = parts[..parts.len() - 1].iter().filter_map(|it| it.rsplit(['{', ',']).next());
        let labels: BTreeSet<_> =
            labels.filter(|it| *it != "le").map(|it| format!("`{it}`")).collect();
        let labels = Vec::from_iter(labels).join(", ");
        rows.insert(name, format!("| `{name}` | {kind} | {labels} | {help} |\n"));
    }
    format!(
        "# Metrics\n\n<!-- Generated. To renew: {RENEW} -->\n\n\
         A member serves these metrics at `/metrics`; see [monitoring](../operate/monitoring.md).\n\
         A metric with labels may be missing until its first event. \
         `grpc_server_handling_seconds` needs `--metrics=extensive`.\n\
         Until a member has loaded its data, it serves only the metrics about its build, process, memory \
         and repair, `detcd_starting` and `etcd_server_has_leader`.\n\n\
         | metric | type | labels | meaning |\n|---|---|---|---|\n{}",
        rows.into_values().collect::<String>()
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn the_page_matches_the_metrics_of_a_cluster() {
    let cluster = cluster_after_snapshot().await;
    let page = page(&(scrape_everything(&cluster).await + RARE));
    if std::env::var_os("DETCD_REGENERATE").is_some() {
        fs::write(PAGE, &page).unwrap();
    }
    assert!(fs::read_to_string(PAGE).unwrap() == page, "metrics.md is outdated: run {RENEW}");
}
