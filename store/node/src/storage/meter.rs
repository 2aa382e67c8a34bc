//! Metrics for the database's commits and defragmentations.

use prometheus::{Histogram, IntGauge};

use crate::meter::{gauge, histogram, meter};

meter! {
    pub(crate) struct StorageMeter {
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
    }
}
