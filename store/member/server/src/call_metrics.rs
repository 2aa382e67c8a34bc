//! Counts gRPC calls and their messages by method. [`call`](super::call) tracks each call.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::http::HeaderMap;
use detcd_config::Config;
use detcd_telemetry::meter::{Few, counter, counters};
use prometheus::core::Collector;
use prometheus::{Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec};
use tonic::Code;

const UNARY: &str = "unary";
const SERVER_STREAM: &str = "server_stream";
const BIDI_STREAM: &str = "bidi_stream";

/// All services with their methods. A lookup searches them in order, so the most used ones come first.
const SERVICES: [(&str, &[(&str, &str)]); 9] = [
    (
        "etcdserverpb.KV",
        &[
            ("Range", UNARY),
            ("Put", UNARY),
            ("Txn", UNARY),
            ("DeleteRange", UNARY),
            ("Compact", UNARY),
            ("RangeStream", SERVER_STREAM),
        ],
    ),
    ("etcdserverpb.Watch", &[("Watch", BIDI_STREAM)]),
    (
        "etcdserverpb.Lease",
        &[
            ("LeaseKeepAlive", BIDI_STREAM),
            ("LeaseGrant", UNARY),
            ("LeaseRevoke", UNARY),
            ("LeaseTimeToLive", UNARY),
            ("LeaseLeases", UNARY),
        ],
    ),
    (
        "etcdserverpb.Maintenance",
        &[
            ("Status", UNARY),
            ("Alarm", UNARY),
            ("Defragment", UNARY),
            ("Hash", UNARY),
            ("HashKV", UNARY),
            ("Snapshot", SERVER_STREAM),
            ("MoveLeader", UNARY),
            ("Downgrade", UNARY),
        ],
    ),
    (
        "etcdserverpb.Cluster",
        &[
            ("MemberList", UNARY),
            ("MemberAdd", UNARY),
            ("MemberRemove", UNARY),
            ("MemberUpdate", UNARY),
            ("MemberPromote", UNARY),
        ],
    ),
    (
        "etcdserverpb.Auth",
        &[
            ("Authenticate", UNARY),
            ("AuthEnable", UNARY),
            ("AuthDisable", UNARY),
            ("AuthStatus", UNARY),
            ("UserAdd", UNARY),
            ("UserGet", UNARY),
            ("UserList", UNARY),
            ("UserDelete", UNARY),
            ("UserChangePassword", UNARY),
            ("UserGrantRole", UNARY),
            ("UserRevokeRole", UNARY),
            ("RoleAdd", UNARY),
            ("RoleGet", UNARY),
            ("RoleList", UNARY),
            ("RoleDelete", UNARY),
            ("RoleGrantPermission", UNARY),
            ("RoleRevokePermission", UNARY),
        ],
    ),
    ("v3lockpb.Lock", &[("Lock", UNARY), ("Unlock", UNARY)]),
    (
        "v3electionpb.Election",
        &[
            ("Campaign", UNARY),
            ("Proclaim", UNARY),
            ("Leader", UNARY),
            ("Observe", SERVER_STREAM),
            ("Resign", UNARY),
        ],
    ),
    ("grpc.health.v1.Health", &[("Check", UNARY), ("Watch", SERVER_STREAM), ("List", UNARY)]),
];

/// Names of the status codes in grpc-go, by number.
const CODES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];

const CLIENT_VERSION: &str = "client-api-version";
/// Maximum length of a client's version string. A longer string is counted as an unknown version.
const CLIENT_VERSION_BYTES_MAX: usize = 64;

#[derive(Debug, Default)]
struct Method {
    is_unary: bool,
    started: AtomicU64,
    /// Number of completed calls, indexed by status code.
    handled: [AtomicU64; CODES.len()],
    received_messages: AtomicU64,
    sent_messages: AtomicU64,
    /// Durations of completed calls; only with `--metrics=extensive`.
    durations: Option<Histogram>,
}

#[derive(Debug)]
pub(super) struct CallMetrics {
    /// The counters of each method, in the order of [`SERVICES`].
    methods: Vec<Method>,
    durations: Option<HistogramVec>,
    received_bytes: IntCounter,
    sent_bytes: IntCounter,
    requests: IntCounterVec,
    /// For each client API version, the number of unary calls and the number of streams.
    requests_by_version: Few<String, [IntCounter; 2]>,
    /// A unary call that takes longer than this is logged as slow.
    pub(super) patience: Duration,
}

/// The index of a method in [`SERVICES`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Place(usize);

/// Service, name and type of each method.
fn names() -> impl Iterator<Item = [&'static str; 3]> {
    let methods = |(service, methods): &(&'static str, &'static [(&'static str, &'static str)])| {
        let service = *service;
        methods.iter().map(move |(name, kind)| [service, *name, *kind])
    };
    SERVICES.iter().flat_map(methods)
}

/// Finds the method for a request path. Returns `None` for an unknown method. Unknown methods get no metrics, because
/// clients could create any number of time series by inventing names.
pub(super) fn place(path: &str) -> Option<Place> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    names().position(|[in_service, name, _]| in_service == service && name == method).map(Place)
}

impl Place {
    pub(super) fn path(self) -> String {
        names()
            .nth(self.0)
            .map(|[service, name, _]| format!("/{service}/{name}"))
            .unwrap_or_default()
    }
}

impl CallMetrics {
    pub(super) fn new(config: &Config) -> Self {
        let durations = config.extensive_metrics.then(|| {
            let help = "Durations of gRPC calls.";
            let options = HistogramOpts::new("grpc_server_handling_seconds", help);
            HistogramVec::new(options, &["grpc_service", "grpc_method", "grpc_type"])
                .expect("names and labels are valid")
        });
        let method = |names: [&str; 3]| Method {
            durations: durations.as_ref().map(|durations| durations.with_label_values(&names)),
            is_unary: names[2] == UNARY,
            ..Method::default()
        };
        Self {
            methods: names().map(method).collect(),
            durations,
            received_bytes: counter(
                "etcd_network_client_grpc_received_bytes_total",
                "Bytes of the messages from gRPC clients.",
            ),
            sent_bytes: counter(
                "etcd_network_client_grpc_sent_bytes_total",
                "Bytes of the messages to gRPC clients.",
            ),
            requests: counters(
                "etcd_server_client_requests_total",
                "Calls by the version of the client's API.",
                &["type", "client_api_version"],
            ),
            requests_by_version: Few::default(),
            patience: config.warning_unary_request_duration,
        }
    }

    pub(super) fn is_unary(&self, place: Place) -> bool {
        self.methods[place.0].is_unary
    }

    pub(super) fn started(&self, place: Place, headers: &HeaderMap) {
        self.methods[place.0].started.fetch_add(1, Ordering::Relaxed);
        let version = headers.get(CLIENT_VERSION).and_then(|version| version.to_str().ok());
        let version = version.filter(|version| version.len() <= CLIENT_VERSION_BYTES_MAX);
        let version = version.unwrap_or("unknown");
        let requests = self.requests_by_version.get(version, || {
            ["unary", "stream"].map(|kind| self.requests.with_label_values(&[kind, version]))
        });
        if let Some([unary, streams]) = requests {
            let requests = if self.is_unary(place) { unary } else { streams };
            requests.inc();
        }
    }

    pub(super) fn ended(&self, place: Place, code: Code, duration: Duration) {
        let method = &self.methods[place.0];
        let code = usize::try_from(i32::from(code)).ok();
        if let Some(count) = code.and_then(|code| method.handled.get(code)) {
            count.fetch_add(1, Ordering::Relaxed);
        }
        if let Some(durations) = &method.durations {
            durations.observe(duration.as_secs_f64());
        }
    }

    pub(super) fn received(&self, place: Place, messages: u64, bytes: u64) {
        self.methods[place.0].received_messages.fetch_add(messages, Ordering::Relaxed);
        self.received_bytes.inc_by(bytes);
    }

    pub(super) fn sent(&self, place: Place, messages: u64, bytes: u64) {
        self.methods[place.0].sent_messages.fetch_add(messages, Ordering::Relaxed);
        self.sent_bytes.inc_by(bytes);
    }

    /// Returns all counters. As in etcd, this includes counters that are still 0.
    pub(super) fn collectors(&self) -> Vec<Box<dyn Collector>> {
        let labels = ["grpc_service", "grpc_method", "grpc_type", "grpc_code"];
        let by_method = |name, help, count: fn(&Method) -> &AtomicU64| -> Box<dyn Collector> {
            let family = counters(name, help, &labels[..3]);
            for (names, method) in names().zip(&self.methods) {
                family.with_label_values(&names).inc_by(count(method).load(Ordering::Relaxed));
            }
            Box::new(family)
        };
        let handled = counters("grpc_server_handled_total", "Completed gRPC calls.", &labels);
        for ([service, name, kind], method) in names().zip(&self.methods) {
            for (code, count) in CODES.iter().zip(&method.handled) {
                let count = count.load(Ordering::Relaxed);
                handled.with_label_values(&[service, name, kind, *code]).inc_by(count);
            }
        }
        let mut all: Vec<Box<dyn Collector>> = vec![
            Box::new(handled),
            Box::new(self.received_bytes.clone()),
            Box::new(self.sent_bytes.clone()),
            Box::new(self.requests.clone()),
            by_method("grpc_server_started_total", "Started gRPC calls.", |method| &method.started),
            by_method(
                "grpc_server_msg_received_total",
                "Messages received from gRPC clients.",
                |method| &method.received_messages,
            ),
            by_method("grpc_server_msg_sent_total", "Messages sent to gRPC clients.", |method| {
                &method.sent_messages
            }),
        ];
        if let Some(durations) = &self.durations {
            all.push(Box::new(durations.clone()));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn methods_are_found_by_their_path() {
        assert_eq!(place("/etcdserverpb.KV/Range"), Some(Place(0)));
        let last = Place(names().count() - 1);
        assert_eq!(place("/grpc.health.v1.Health/List"), Some(last));
        assert_eq!(last.path(), "/grpc.health.v1.Health/List");
        for unknown in ["", "/", "/etcdserverpb.KV/", "/etcdserverpb.KV/None", "/Health/List"] {
            assert_eq!(place(unknown), None, "{unknown}");
        }
    }
}
