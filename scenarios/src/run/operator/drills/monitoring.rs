//! The drill that compares health checks and metrics with the members' state.

use std::collections::BTreeMap;

use detcd_api::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest};
use detcd_node::inspect::View;
use http_body_util::BodyExt;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use tonic::body::Body;
use tower_service::Service;

use super::requests::{accepted, answer};
use super::{Instructor, PATIENCE};
use crate::run::operator::mistakes::{Checked, Trouble, require};

const KEY: &str = "monitoring";
/// Each of these counters grows with one of the drill's requests.
const COUNTERS: [&str; 7] = [
    "etcd_mvcc_put_total",
    "etcd_mvcc_range_total",
    "etcd_mvcc_delete_total",
    "etcd_debugging_mvcc_total_put_size_in_bytes",
    "etcd_disk_wal_write_bytes_total",
    "etcd_disk_wal_fsync_duration_seconds_count",
    "etcd_network_client_grpc_received_bytes_total",
];

/// The value of each series, by its name and labels.
pub(super) struct Metrics(BTreeMap<String, f64>);

impl Metrics {
    pub(super) fn parse(text: &str) -> Self {
        let series = |line: &str| {
            let (name, value) = line.rsplit_once(' ')?;
            Some((name.to_owned(), value.parse().ok()?))
        };
        Self(text.lines().filter_map(series).collect())
    }

    /// The sum over all labels. A series appears only with its first value, so a missing one counts as 0.
    pub(super) fn sum(&self, name: &str) -> f64 {
        let series = self.0.iter().filter(|(series, _)| series.split('{').next() == Some(name));
        series.map(|(_, value)| value).sum()
    }

    pub(super) fn get(&self, name: &str) -> Checked<u64> {
        let value = self.0.get(name).map(|value| *value as u64);
        value.ok_or_else(|| Trouble::Violation(format!("the metric {name} is missing")))
    }
}

impl Instructor {
    pub(super) async fn monitoring(&mut self) -> Checked {
        let leader = self.leader_among(1)?;
        for member in self.members.all() {
            for path in ["/health", "/livez", "/readyz"] {
                self.get(member, path).await?;
            }
            let before = Metrics::parse(&self.get(member, "/metrics").await?);
            let mut kv = self.connect(member).await?.kv();
            accepted("a put", answer(kv.put(PutRequest::new(KEY, "value"))).await)?;
            let range = RangeRequest { key: KEY.into(), ..Default::default() };
            accepted("a read", answer(kv.range(range)).await)?;
            let delete = DeleteRangeRequest { key: KEY.into(), ..Default::default() };
            accepted("a deletion", answer(kv.delete_range(delete)).await)?;
            let after = Metrics::parse(&self.get(member, "/metrics").await?);
            let view = self.members.cluster.look(member, 0).ok_or(Trouble::Unsuitable)?;
            for name in COUNTERS {
                require(after.get(name)? > before.get(name)?, || {
                    format!("{name} does not grow on member {member}")
                })?;
            }
            for (name, truth) in gauges(&view, member == leader) {
                let value = after.get(name)?;
                require(value == truth, || {
                    format!("{name} is {value} instead of {truth} on member {member}")
                })?;
            }
        }
        Ok(())
    }

    /// Returns the body of a successful response.
    pub(super) async fn get(&self, member: usize, path: &str) -> Checked<String> {
        let asking = async {
            let mut channel = self.client.connect(member, PATIENCE).await.ok()?;
            let request = http::Request::get(format!("http://member{path}")).body(Body::empty());
            let response = channel.call(request.ok()?).await.ok();
            let body = response.filter(|response| response.status().is_success())?.collect();
            String::from_utf8(body.await.ok()?.to_bytes().into()).ok()
        };
        let body = SimRuntime::timeout(PATIENCE, asking).await.ok().flatten();
        body.ok_or_else(|| Trouble::Violation(format!("{path} fails on member {member}")))
    }
}

/// The true values of the gauges.
fn gauges(view: &View, is_leader: bool) -> [(&'static str, u64); 10] {
    [
        ("etcd_server_has_leader", 1),
        ("etcd_server_is_leader", is_leader.into()),
        ("etcd_server_proposals_pending", 0),
        ("etcd_server_proposals_applied_total", view.raft.applied.unwrap_or(0)),
        ("etcd_server_snapshot_apply_in_progress_total", 0),
        ("etcd_disk_defrag_inflight", 0),
        ("etcd_debugging_mvcc_current_revision", view.revision.unsigned_abs()),
        ("etcd_debugging_mvcc_keys_total", view.live_keys as u64),
        ("etcd_debugging_mvcc_watcher_total", view.watchers.len() as u64),
        ("etcd_debugging_mvcc_watch_stream_total", view.watch_streams as u64),
    ]
}
