//! Metrics for the traffic with other members.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use detcd_runtime::Runtime;
use detcd_telemetry::meter::{Few, Meter, counters, gauges, histograms, meter};
use openraft_rt::Instant;
use prometheus::core::Collector;
use prometheus::{Histogram, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec};

meter! {
    struct Families {
        sent_bytes: IntCounterVec = counters(
            "etcd_network_peer_sent_bytes_total",
            "Bytes sent to other members.",
            &["To"],
        ),
        received_bytes: IntCounterVec = counters(
            "etcd_network_peer_received_bytes_total",
            "Bytes received from other members.",
            &["From"],
        ),
        sent_failures: IntCounterVec = counters(
            "etcd_network_peer_sent_failures_total",
            "Messages to other members that failed or were not answered in time.",
            &["To"],
        ),
        received_failures: IntCounterVec = counters(
            "etcd_network_peer_received_failures_total",
            "Streams of messages from other members that broke.",
            &["From"],
        ),
        round_trips: HistogramVec = histograms(
            "etcd_network_peer_round_trip_time_seconds",
            "Times between a heartbeat and its answer.",
            &["To"],
            (0.0001, 16),
        ),
    }
}

/// The metrics for one other member.
#[derive(Debug, Clone)]
pub struct PeerMeter {
    pub sent_bytes: IntCounter,
    pub received_bytes: IntCounter,
    pub(crate) sent_failures: IntCounter,
    pub received_failures: IntCounter,
    pub(crate) round_trips: Histogram,
    /// The time of the last failure in seconds since the Unix epoch; 0 after a response to a heartbeat.
    failed_at: Arc<AtomicU64>,
}

impl PeerMeter {
    pub(super) fn answered(&self) {
        self.failed_at.store(0, Ordering::Relaxed);
    }

    pub(super) fn failed<R: Runtime>(&self) {
        self.sent_failures.inc();
        self.failed_at.store(R::wall_clock().as_secs(), Ordering::Relaxed);
    }

    /// Whether a request failed within `time`. Older failures do not count, because a member under load gets no
    /// heartbeats whose responses would clear them.
    pub fn is_silent<R: Runtime>(&self, time: Duration) -> bool {
        R::wall_clock().abs_diff(Duration::from_secs(self.failed_at.load(Ordering::Relaxed))) < time
    }
}

impl Families {
    fn of(&self, member: u64) -> PeerMeter {
        let label = &[format!("{member:x}")];
        PeerMeter {
            sent_bytes: self.sent_bytes.with_label_values(label),
            received_bytes: self.received_bytes.with_label_values(label),
            sent_failures: self.sent_failures.with_label_values(label),
            received_failures: self.received_failures.with_label_values(label),
            round_trips: self.round_trips.with_label_values(label),
            failed_at: Arc::default(),
        }
    }
}

/// The metrics for all other members. Clones share them.
#[derive(Debug, Clone)]
pub struct PeerMeters {
    families: Families,
    members: Arc<Few<u64, PeerMeter>>,
    pub(crate) sent_snapshots: Transfers,
    pub received_snapshots: Transfers,
}

impl Default for PeerMeters {
    fn default() -> Self {
        Self {
            families: Families::default(),
            members: Arc::default(),
            sent_snapshots: Transfers::new("send", "To"),
            received_snapshots: Transfers::new("receive", "From"),
        }
    }
}

impl PeerMeters {
    /// The metrics for `member`. [`Few`] holds a limited number of member ids; further members are all counted under
    /// the id 0.
    pub fn of(&self, member: u64) -> PeerMeter {
        let known = self.members.get(&member, || self.families.of(member));
        known.cloned().unwrap_or_else(|| self.families.of(0))
    }
}

impl Meter for PeerMeters {
    fn collectors(&self) -> Vec<Box<dyn Collector>> {
        let snapshots = [&self.sent_snapshots, &self.received_snapshots];
        let snapshots = snapshots.into_iter().flat_map(Meter::collectors);
        self.families.collectors().into_iter().chain(snapshots).collect()
    }
}

/// Metrics for the snapshots that are sent to other members or received from them.
#[derive(Debug, Clone)]
pub struct Transfers {
    successes: IntCounterVec,
    failures: IntCounterVec,
    running: IntGaugeVec,
    durations: HistogramVec,
}

impl Transfers {
    fn new(verb: &str, label: &str) -> Self {
        let name = |rest: &str| format!("etcd_network_snapshot_{verb}_{rest}");
        let help = |what: &str| format!("{what} (snapshots between members, {verb}).");
        let label = &[label];
        Self {
            successes: counters(&name("success"), &help("Complete transfers"), label),
            failures: counters(&name("failures"), &help("Failed transfers"), label),
            running: gauges(&name("inflights_total"), &help("Running transfers"), label),
            durations: histograms(
                &name("total_duration_seconds"),
                &help("Durations of complete transfers"),
                label,
                (0.1, 10),
            ),
        }
    }

    /// Records the metrics of one snapshot transfer. It counts as failed if `transfer` returns an error or is dropped.
    pub async fn measure<R: Runtime, T, E>(
        &self,
        member: u64,
        transfer: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let label = &[format!("{member:x}")];
        let begin = R::Instant::now();
        let mut running = Running {
            running: self.running.with_label_values(label),
            failures: self.failures.with_label_values(label),
            is_complete: false,
        };
        running.running.inc();
        let result = transfer.await;
        if result.is_ok() {
            running.is_complete = true;
            self.successes.with_label_values(label).inc();
            self.durations.with_label_values(label).observe(begin.elapsed().as_secs_f64());
        }
        result
    }
}

impl Meter for Transfers {
    fn collectors(&self) -> Vec<Box<dyn Collector>> {
        vec![
            Box::new(self.successes.clone()),
            Box::new(self.failures.clone()),
            Box::new(self.running.clone()),
            Box::new(self.durations.clone()),
        ]
    }
}

struct Running {
    running: IntGauge,
    failures: IntCounter,
    is_complete: bool,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.running.dec();
        if !self.is_complete {
            self.failures.inc();
        }
    }
}
