//! The metrics registry, and the metrics that the client API records besides those of calls.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};

use detcd_telemetry::meter::{Meter, counter, counters, gauges, meter};
use prometheus::{IntCounter, IntCounterVec, IntGaugeVec, Registry};

use super::call_metrics::CallMetrics;
use super::client_limits::Entries;

meter! {
    pub(crate) struct HealthMeter {
        successes: IntCounter = counter(
            "etcd_server_health_success",
            "Requests for /health that found the member healthy.",
        ),
        failures: IntCounter = counter(
            "etcd_server_health_failures",
            "Requests for /health that found the member unhealthy.",
        ),
        last: IntGaugeVec = gauges(
            "etcd_server_healthcheck",
            "Whether the last run of each check passed.",
            &["type", "name"],
        ),
        runs: IntCounterVec = counters(
            "etcd_server_healthchecks_total",
            "Runs of each check by result.",
            &["type", "name", "status"],
        ),
        scrapes: IntCounterVec = counters(
            "promhttp_metric_handler_requests_total",
            "Requests for /metrics by status code.",
            &["code"],
        ),
    }
}

impl HealthMeter {
    /// Records a run of the check `name` for `/livez` or `/readyz`.
    pub(super) fn checked(&self, page: &str, name: &str, passed: bool) {
        let status = if passed { "success" } else { "error" };
        self.last.with_label_values(&[page, name]).set(passed.into());
        self.runs.with_label_values(&[page, name, status]).inc();
    }
}

pub(super) struct Monitor {
    pub(super) calls: Arc<CallMetrics>,
    pub(super) health: HealthMeter,
    /// The metrics of all components of the member.
    pub(super) registry: Registry,
    pub(super) limits: Arc<Entries>,
    pub(super) serves_clients: AtomicBool,
    /// When the newest snapshot that was completely sent to a client began, in seconds since the Unix epoch.
    pub(super) snapshot_sent: Arc<AtomicU64>,
}

impl Monitor {
    /// Creates the registry and registers `meters`, the metrics of the other components.
    pub(super) fn new(calls: CallMetrics, meters: &[&dyn Meter]) -> Self {
        let health = HealthMeter::default();
        let registry = registry(&[meters, &[&health]].concat());
        let (limits, serves_clients, snapshot_sent) = Default::default();
        Self { calls: Arc::new(calls), health, registry, limits, serves_clients, snapshot_sent }
    }
}

pub(super) fn registry(meters: &[&dyn Meter]) -> Registry {
    let registry = Registry::new();
    for collector in meters.iter().flat_map(|meter| meter.collectors()) {
        registry.register(collector).expect("each name is used once");
    }
    registry
}
