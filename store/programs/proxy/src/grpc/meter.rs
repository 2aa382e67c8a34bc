//! The proxy's own Prometheus metrics.

use detcd_budget::Budget;
use prometheus::core::Collector;
use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry, TextEncoder};
use tonic::Code;

use super::methods::Method;

const LABELS: [&str; 4] = ["grpc_type", "grpc_service", "grpc_method", "grpc_code"];

/// As in etcd, cache hits and misses are gauges, although they only grow. Clones share the values.
#[derive(Clone)]
pub(super) struct Meter {
    registry: Registry,
    pub(super) cache_hits: IntGauge,
    pub(super) cache_keys: IntGauge,
    pub(super) cache_misses: IntGauge,
    pub(super) events_coalescing: IntCounter,
    pub(super) watchers_coalescing: IntGauge,
    started: IntCounterVec,
    handled: IntCounterVec,
}

fn register<T: Collector + Clone + 'static>(
    registry: &Registry,
    metric: prometheus::Result<T>,
) -> T {
    let metric = metric.expect("the name is valid");
    registry.register(Box::new(metric.clone())).expect("the name is unique");
    metric
}

impl Meter {
    pub(super) fn new() -> Self {
        let registry = Registry::new();
        let own = |name, help| Opts::new(name, help).namespace("etcd_grpc_proxy");
        let gauge = |name, help| register(&registry, IntGauge::with_opts(own(name, help)));
        let calls = |name, help, labels| {
            register(&registry, IntCounterVec::new(Opts::new(name, help), labels))
        };
        let events = own("events_coalescing_total", "Copies of events that no member had to send.");
        Self {
            cache_hits: gauge("cache_hits_total", "Serializable reads that the cache answered."),
            cache_keys: gauge("cache_keys_total", "Reads in the cache."),
            cache_misses: gauge("cache_misses_total", "Serializable reads that went to a member."),
            events_coalescing: register(&registry, IntCounter::with_opts(events)),
            watchers_coalescing: gauge(
                "watchers_coalescing_total",
                "Watchers that use the watch of another.",
            ),
            started: calls("grpc_server_started_total", "Calls that began.", &LABELS[..3]),
            handled: calls("grpc_server_handled_total", "Calls that ended.", &LABELS),
            registry,
        }
    }

    pub(super) fn text(&self, budget: &Budget) -> String {
        let all = [budget_metrics(budget).gather(), self.registry.gather()].concat();
        TextEncoder::new().encode_to_string(&all).expect("the metrics are valid")
    }

    pub(super) fn call(&self, method: Method) -> Call {
        let kind = match (
            method.descriptor.is_client_streaming(),
            method.descriptor.is_server_streaming(),
        ) {
            (true, _) => "bidi_stream",
            (false, true) => "server_stream",
            (false, false) => "unary",
        };
        let (service, name) = method.path[1..].split_once('/').unwrap_or_default();
        let labels = [kind, service, name];
        self.started.with_label_values(&labels).inc();
        Call { handled: self.handled.clone(), labels, code: Code::Cancelled }
    }
}

/// Each page gets a new registry, so that the series of former clients disappear.
fn budget_metrics(budget: &Budget) -> Registry {
    let registry = Registry::new();
    let gauges = |name, help, labels: &[&str]| {
        register(&registry, IntGaugeVec::new(Opts::new(name, help), labels))
    };
    let used =
        gauges("detcd_memory_used_bytes", "Bytes in each pool of the memory budget.", &["pool"]);
    for usage in budget.usage() {
        used.with_label_values(&[usage.pool]).set(usage.used as i64);
    }
    let help = "Waits and refusals of each client that was slowed within the last minute.";
    let slowed = gauges("detcd_slowed_clients", help, &["client", "reason"]);
    for client in budget.slowed() {
        slowed.with_label_values(&[&client.client, client.reason.name()]).set(client.count as i64);
    }
    registry
}

/// Guard that increments `grpc_server_handled_total` when dropped.
pub(super) struct Call {
    handled: IntCounterVec,
    labels: [&'static str; 3],
    code: Code,
}

impl Call {
    pub(super) fn ends_with(&mut self, code: Code) {
        self.code = code;
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let code = match self.code {
            Code::Ok => "OK",
            Code::Cancelled => "Canceled",
            code => &format!("{code:?}"),
        };
        let [kind, service, name] = self.labels;
        self.handled.with_label_values(&[kind, service, name, code]).inc();
    }
}
