//! Metrics that show how far a rejoin has come.

use std::time::Duration;

use detcd_telemetry::meter::{Meter, gauge, gauges, meter};
use prometheus::core::Collector;
use prometheus::{IntGauge, IntGaugeVec};

/// The header in which the leader estimates the size of its snapshot. Earlier releases do not send it.
pub(crate) const EXPECTED_BYTES: &str = "detcd-snapshot-bytes";

const STAGES: [&str; 3] = ["waiting", "copying", "catching_up"];
const OBSTACLES: [&str; 2] = ["no_quorum", "leader_refuses"];

meter! {
    struct Metrics {
        stage: IntGaugeVec = gauges(
            "detcd_repair_stage",
            "Whether a rejoin is in this stage: waiting, copying or catching_up.",
            &["stage"],
        ),
        reason: IntGaugeVec = gauges(
            "detcd_repair_info",
            "Why the member rejoins; missing at other times.",
            &["reason"],
        ),
        obstacle: IntGaugeVec = gauges(
            "detcd_repair_blocked",
            "Whether a rejoin has long waited for this cause: no_quorum or leader_refuses.",
            &["cause"],
        ),
        received: IntGauge = gauge(
            "detcd_repair_received_bytes",
            "Bytes of the leader's state that the current rejoin has received.",
        ),
        expected: IntGauge = gauge(
            "detcd_repair_expected_bytes",
            "The leader's estimate of the bytes for the current rejoin; 0 if unknown.",
        ),
        copied_at: IntGauge = gauge(
            "detcd_repair_copied_timestamp_seconds",
            "Unix time at which a rejoin replaced the member's data; 0 if none has since the start.",
        ),
    }
}

/// The progress of the rejoins during one start of a member. Clones share it.
#[derive(Debug, Clone)]
pub struct RejoinProgress(Metrics);

impl Default for RejoinProgress {
    fn default() -> Self {
        let progress = Self(Metrics::default());
        progress.end();
        progress
    }
}

impl Meter for RejoinProgress {
    fn collectors(&self) -> Vec<Box<dyn Collector>> {
        self.0.collectors()
    }
}

impl RejoinProgress {
    pub fn begin(&self, reason: &str) {
        self.0.reason.reset();
        self.0.reason.with_label_values(&[reason]).set(1);
        self.waiting();
    }

    /// The member has started, with or without new data.
    pub fn end(&self) {
        self.0.reason.reset();
        self.enter(None, 0);
    }

    pub(crate) fn waiting(&self) {
        self.enter(Some("waiting"), 0);
    }

    pub(crate) fn blocked(&self, has_leader: bool) {
        choose(&self.0.obstacle, &OBSTACLES, Some(OBSTACLES[usize::from(has_leader)]));
    }

    pub(crate) fn copying(&self, expected_bytes: i64) {
        self.enter(Some("copying"), expected_bytes);
    }

    pub(crate) fn received(&self, bytes: usize) {
        self.0.received.add(i64::try_from(bytes).unwrap_or(0));
    }

    pub(crate) fn copied(&self, now: Duration) {
        self.0.copied_at.set(now.as_secs().cast_signed());
        self.enter(Some("catching_up"), 0);
    }

    fn enter(&self, stage: Option<&str>, expected_bytes: i64) {
        choose(&self.0.stage, &STAGES, stage);
        choose(&self.0.obstacle, &OBSTACLES, None);
        self.0.received.set(0);
        self.0.expected.set(expected_bytes);
    }
}

fn choose(gauges: &IntGaugeVec, labels: &[&str], chosen: Option<&str>) {
    for label in labels {
        gauges.with_label_values(&[label]).set((chosen == Some(label)).into());
    }
}
