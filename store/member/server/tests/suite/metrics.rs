//! Tests that dashboards and alerts for etcd work with a member.

use std::collections::{BTreeMap, BTreeSet};

use detcd_api::etcdserverpb::*;

use crate::member::{self, Member};

/// Prefixes of the metrics about peers, which a single-member cluster does not export.
const OF_OTHERS: [&str; 3] =
    ["etcd_network_active_peers", "etcd_network_peer_", "etcd_network_snapshot_"];

async fn page(member: &Member) -> String {
    member.get("/metrics").await.1
}

/// The value of the series with exactly this name and these labels.
fn value(page: &str, series: &str) -> f64 {
    let found = page.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    found.unwrap_or_else(|| panic!("no {series} in\n{page}")).parse().unwrap()
}

/// A metric's type, label names, and the upper bounds of its histogram buckets.
#[derive(Debug, Default)]
struct Family {
    kind: String,
    labels: BTreeSet<String>,
    buckets: Vec<f64>,
}

/// Parses a metrics page, and returns the metrics that have at least one sample.
fn families(page: &str) -> BTreeMap<String, Family> {
    let mut families = BTreeMap::<String, Family>::new();
    let mut name = "";
    let mut kind = "";
    for line in page.lines() {
        if let Some(line) = line.strip_prefix("# TYPE ") {
            (name, kind) = line.split_once(' ').unwrap();
        } else if !line.starts_with('#') {
            let family = families.entry(name.to_owned()).or_default();
            family.kind = kind.to_owned();
            let labels =
                line.split_once('{').map_or("", |(_, rest)| rest.split_once('}').unwrap().0);
            for (label, value) in labels.split(',').filter_map(|label| label.split_once('=')) {
                match value.trim_matches('"').parse() {
                    Ok(end) if label == "le" && !family.buckets.contains(&end) => {
                        family.buckets.push(end);
                    }
                    _ if label == "le" => {}
                    _ => _ = family.labels.insert(label.to_owned()),
                }
            }
        }
    }
    families
}

impl Family {
    /// Formats the metric as in `metrics.txt`.
    fn text(&self) -> String {
        let labels: Vec<&str> = self.labels.iter().map(String::as_str).collect();
        let labels = if labels.is_empty() { "-".to_owned() } else { labels.join(",") };
        let ends: Vec<f64> = self.buckets.iter().copied().filter(|end| end.is_finite()).collect();
        let buckets = match (ends.first(), ends.last()) {
            (Some(first), Some(last)) => format!("{first}..{last}/{}", ends.len()),
            _ => "-".to_owned(),
        };
        format!("{} {labels} {buckets}", self.kind)
    }
}

#[tokio::test]
async fn metrics_have_etcds_names_types_labels_and_buckets() {
    let member = member::start_with(|config| config.extensive_metrics = true).await;
    let client = member.client();
    client.kv().range(RangeRequest::key("k")).await.unwrap();
    client.cluster().member_promote(MemberPromoteRequest { id: 5 }).await.unwrap_err();
    let alarm = AlarmRequest { action: 1, member_id: 5, alarm: AlarmType::Nospace.into() };
    client.maintenance().alarm(alarm).await.unwrap();
    for path in ["/readyz", "/metrics"] {
        member.get(path).await;
    }
    let found = families(&page(&member).await);
    let recorded: BTreeMap<&str, &str> = include_str!("metrics.txt")
        .lines()
        .filter(|line| !line.starts_with('#'))
        .map(|line| line.split_once(' ').unwrap())
        .collect();
    for (name, family) in found.iter().filter(|(name, _)| !name.starts_with("detcd_")) {
        assert_eq!(Some(&family.text().as_str()), recorded.get(name.as_str()), "{name}");
    }
    for name in recorded.keys().filter(|name| !OF_OTHERS.iter().any(|of| name.starts_with(of))) {
        assert!(found.contains_key(*name), "{name} is missing");
    }
}

#[tokio::test]
async fn metrics_count_what_clients_do() {
    let member = member::start_with(|config| config.extensive_metrics = true).await;
    let client = member.client();
    let before = page(&member).await;
    client.kv().put(PutRequest::new("key", "value")).await.unwrap();
    client.kv().range(RangeRequest::key("key")).await.unwrap();
    client.kv().delete_range(DeleteRangeRequest::key("key")).await.unwrap();
    client.lease().lease_grant(LeaseGrantRequest { ttl: 60, id: 7 }).await.unwrap();
    client.maintenance().hash_kv(HashKvRequest { revision: 0 }).await.unwrap();
    let after = page(&member).await;
    let put = r#"{grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"}"#;
    let of_put = |name: &str| format!("{name}{put}");
    for (series, growth) in [
        ("etcd_mvcc_put_total", 1.0),
        ("etcd_mvcc_delete_total", 1.0),
        ("etcd_mvcc_range_total", 1.0),
        ("etcd_mvcc_txn_total", 0.0),
        ("etcd_debugging_mvcc_total_put_size_in_bytes", 8.0),
        ("etcd_debugging_lease_granted_total", 1.0),
        ("etcd_debugging_lease_ttl_total_sum", 60.0),
        ("etcd_mvcc_hash_rev_duration_seconds_count", 1.0),
        ("etcd_server_proposals_failed_total", 0.0),
        (&of_put("grpc_server_handling_seconds_count"), 1.0),
        (&of_put("grpc_server_msg_received_total"), 1.0),
        (&of_put("grpc_server_msg_sent_total"), 1.0),
    ] {
        assert_eq!(value(&after, series) - value(&before, series), growth, "{series}");
    }
    for series in [
        "etcd_disk_wal_fsync_duration_seconds_count",
        "etcd_disk_wal_write_bytes_total",
        "etcd_network_client_grpc_received_bytes_total",
        "etcd_network_client_grpc_sent_bytes_total",
    ] {
        assert!(value(&after, series) > value(&before, series), "{series}");
    }
    let applied =
        r#"etcd_server_apply_duration_seconds_count{op="Put",success="true",version="v3"}"#;
    assert_eq!(value(&after, applied), 1.0);
    for kind in ["Put", "Range", "DeleteRange", "LeaseGrant"] {
        let labels = format!(r#"{{success="true",type="{kind}"}}"#);
        let series = format!("etcd_server_request_duration_seconds_count{labels}");
        assert_eq!(value(&after, &series), 1.0);
    }
    assert_eq!(value(&after, "etcd_server_proposals_pending"), 0.0);
}

#[tokio::test]
async fn durations_of_calls_are_measured_only_on_request() {
    let member = member::start().await;
    assert!(!page(&member).await.contains("grpc_server_handling_seconds"));
}
