//! Lets members read each other's metrics over the peer URLs, which are also open while a member starts or repairs
//! itself.

use std::collections::BTreeMap;
use std::future::{poll_fn, ready};

use axum::http::{Request, StatusCode};
use detcd_raft::MemberNode;
use detcd_raft::peers::Purpose;
use detcd_replica::{Member, Replica};
use detcd_runtime::Runtime;
use detcd_transport::{Channel, Handler};
use http_body_util::{BodyExt, Limited};
use prometheus::proto::{Metric, MetricFamily, MetricType};
use serde::{Deserialize, Serialize};
use tonic::body::Body;
use tower_service::Service;

use crate::http;

/// Has room for the metrics of 1,000 client limits.
const RESPONSE_BYTES_MAX: usize = 4 << 20;

/// The gauges and counters of a member by name. This is the format on the wire, for peers and for the console.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Samples(BTreeMap<String, Vec<Sample>>);

#[derive(Debug, Serialize, Deserialize)]
struct Sample {
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    labels: BTreeMap<String, String>,
    value: f64,
}

impl Samples {
    pub(crate) fn of(families: &[MetricFamily]) -> Self {
        let samples = families.iter().filter_map(|family| {
            let value: fn(&Metric) -> f64 = match family.get_field_type() {
                MetricType::GAUGE => |metric| metric.get_gauge().get_value(),
                MetricType::COUNTER => |metric| metric.get_counter().get_value(),
                _ => return None,
            };
            let sample = |metric: &Metric| {
                let labels = metric.get_label().iter();
                let labels = labels.map(|it| (it.name().to_owned(), it.value().to_owned()));
                Sample { labels: labels.collect(), value: value(metric) }
            };
            Some((family.name().to_owned(), family.get_metric().iter().map(sample).collect()))
        });
        Self(samples.collect())
    }

    /// The sum over all labels; `None` if the member lacks the metric.
    pub(crate) fn sum(&self, name: &str) -> Option<f64> {
        Some(self.0.get(name)?.iter().map(|sample| sample.value).sum())
    }
}

/// The ids keep a member that has taken over the address of another from answering in its name.
fn path((cluster_id, member_id): (u64, u64)) -> String {
    format!("/member-metrics/{cluster_id:x}/{member_id:x}")
}

/// Serves `samples`, and passes all other requests to `others`.
pub(crate) fn beside(
    ids: (u64, u64),
    samples: impl Fn() -> Samples + Send + Sync + 'static,
    others: Handler,
) -> Handler {
    let own_path = path(ids);
    let own = Handler::from_fn(move |request| {
        let response = if request.uri().path() == own_path {
            let json = serde_json::to_string(&samples()).expect("the keys are strings");
            axum::http::Response::new(Body::new(json))
        } else {
            let text = "the request is meant for another member\n".to_owned();
            http::refusal(StatusCode::MISDIRECTED_REQUEST, text)
        };
        Box::pin(ready(Ok(response)))
    });
    others.with_service("member-metrics", own)
}

/// A connection on which no heartbeat waits behind a large response.
pub(crate) async fn channel<R: Runtime>(replica: &Replica<R>, member: &Member) -> Option<Channel> {
    let node = MemberNode { peer_urls: member.peer_urls.clone(), awaits_vote: false };
    replica.peers().channel(member.id, &node, Purpose::Forward).await.ok()
}

/// `None` if the member does not answer, or its release lacks this page. The caller sets a timeout.
pub(crate) async fn fetch<R: Runtime>(replica: &Replica<R>, member: &Member) -> Option<Samples> {
    let url = format!("http://peer{}", path((replica.peers().cluster_id(), member.id)));
    let ask = async || {
        let mut channel = channel(replica, member).await?;
        poll_fn(|task| channel.poll_ready(task)).await.ok()?;
        channel.call(Request::get(&url).body(Body::empty()).ok()?).await.ok()
    };
    // A member closes its connections between the steps of a repair, and only a request may reveal that.
    let response = match ask().await {
        Some(response) => response,
        None => ask().await?,
    };
    if response.status() != StatusCode::OK {
        return None;
    }
    let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await.ok()?;
    serde_json::from_slice(&body.to_bytes()).ok()
}
