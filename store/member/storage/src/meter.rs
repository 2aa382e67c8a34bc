//! Metrics for the database's commits, defragmentations and snapshots.

use std::time::Duration;

use detcd_telemetry::meter::{counter, gauge, histogram, meter};
use prometheus::{Histogram, IntCounter, IntGauge};

meter! {
    pub struct StorageMeter {
        commits: Histogram = histogram(
            "etcd_disk_backend_commit_duration_seconds",
            "Durations of commits to the database.",
            0.001,
            14,
        ),
        defragmentations: Histogram = histogram(
            "etcd_disk_backend_defrag_duration_seconds",
            "Durations of defragmentations of the database.",
            0.1,
            13,
        ),
        defragmenting: IntGauge = gauge(
            "etcd_disk_defrag_inflight",
            "Whether the database is being defragmented.",
        ),
        repaired_blocks: IntCounter = counter(
            "detcd_repaired_blocks_total",
            "Damaged blocks that were fetched from other members or from the page cache.",
        ),
        snapshot_builds: Histogram = histogram(
            "etcd_debugging_snap_save_total_duration_seconds",
            "Durations of making the applied state durable, so that the log can be purged.",
            0.001,
            14,
        ),
        snapshot_syncs: Histogram = histogram(
            "etcd_snap_fsync_duration_seconds",
            "Durations of making the applied state durable, so that the log can be purged.",
            0.001,
            14,
        ),
        received_saves: Histogram = histogram(
            "etcd_snap_db_save_total_duration_seconds",
            "Durations of receiving and saving a snapshot from the leader.",
            0.1,
            10,
        ),
        received_syncs: Histogram = histogram(
            "etcd_snap_db_fsync_duration_seconds",
            "Durations of syncing a snapshot from the leader.",
            0.001,
            14,
        ),
    }
}

impl StorageMeter {
    /// etcd saves and syncs a snapshot file in two steps. Here, one commit of the database does both.
    pub fn built_snapshot(&self, duration: Duration) {
        self.snapshot_builds.observe(duration.as_secs_f64());
        self.snapshot_syncs.observe(duration.as_secs_f64());
    }
}
