//! The measured quantities.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The result of running one case once on one server.
pub(crate) type Sample = BTreeMap<Metric, f64>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Metric {
    Seconds,
    OutageMs,
    LateSeconds,
    CpuPerThousand,
    Throughput,
    P50Ms,
    P99Ms,
    CorrectedP99Ms,
    PeakMb,
    DiskMb,
    WriteCallsMb,
    DatabaseMb,
    /// The size of the database after a compaction, divided by its size when it held only one version of each key.
    DatabaseGrowth,
    PutP50Ms,
    PutP99Ms,
    LongestPutMs,
    /// The latency of the slowest concurrent put divided by the duration of the operation. An operation that blocks
    /// all puts until it ends has a value near 1.
    BlockedShare,
    FailedPuts,
    GeneratorCores,
}

impl Metric {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Seconds => "time, s",
            Self::OutageMs => "outage, ms",
            Self::CpuPerThousand => "CPU s per 1,000",
            Self::Throughput => "throughput per s",
            Self::P50Ms => "p50, ms",
            Self::P99Ms => "p99, ms",
            Self::CorrectedP99Ms => "p99 corrected, ms",
            Self::PeakMb => "peak memory, MB",
            Self::DiskMb => "written (kernel), MB",
            Self::WriteCallsMb => "written (calls), MB",
            Self::LateSeconds => "last key late, s",
            Self::DatabaseMb => "database on disk, MB",
            Self::DatabaseGrowth => "database / after load",
            Self::PutP50Ms => "concurrent put p50, ms",
            Self::PutP99Ms => "concurrent put p99, ms",
            Self::LongestPutMs => "longest put, ms",
            Self::BlockedShare => "longest put / time",
            Self::FailedPuts => "failed puts",
            Self::GeneratorCores => "load generator, cores",
        }
    }
}
