//! Samples the members' resource usage.

use std::time::Duration;

use reports::{Chart, ChartLine, micros};

use super::resource_limits::Limits;
use crate::cluster::{Cluster, Usage};

/// Maximum number of samples in a run of any length.
const SAMPLES_MAX: u32 = 4_000;
const INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Log lines per request are computed over at least this many requests. While clients are stalled, dividing by a few
/// requests would produce extreme values.
const RATE_REQUESTS: u64 = 1_000;

/// The usage of all members at one time.
#[derive(Debug, Clone)]
struct Sample {
    at: Duration,
    /// Number of requests so far.
    operations: u64,
    /// The usage of each member, ordered by member number; `None` for a member that is down.
    usage: Vec<Option<Usage>>,
}

#[derive(Debug)]
pub(super) struct Samples {
    members: usize,
    interval: Duration,
    list: Vec<Sample>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Resource {
    Memory,
    Descriptors,
    Threads,
    Disk,
    LogLines,
}

impl Resource {
    pub(super) const ALL: [Self; 5] =
        [Self::Memory, Self::Descriptors, Self::Threads, Self::Disk, Self::LogLines];

    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Memory => "memory in MiB",
            Self::Descriptors => "open file descriptors",
            Self::Threads => "threads",
            Self::Disk => "disk space in MiB",
            Self::LogLines => "log lines per 1,000 requests",
        }
    }
}

pub(super) type Series = Vec<(Duration, Option<f64>)>;

impl Samples {
    /// Chooses the interval so that a run of this length has at most `SAMPLES_MAX` samples.
    pub(super) fn new(members: usize, length: Duration) -> Self {
        let interval = (length / SAMPLES_MAX).max(INTERVAL_MIN);
        Self { members, interval, list: Vec::new() }
    }

    pub(super) fn next(&self) -> Duration {
        self.list.last().map_or(Duration::ZERO, |last| last.at + self.interval)
    }

    pub(super) fn take(&mut self, cluster: &mut Cluster, at: Duration, operations: u64) {
        let usage = cluster.numbers().map(|number| cluster.member(number).usage()).collect();
        self.list.push(Sample { at, operations, usage });
    }

    pub(super) fn series(&self, resource: Resource, member: usize) -> Series {
        let mut last: Option<(u64, u64)> = None;
        let mut value = |sample: &Sample| {
            let usage = sample.usage[member - 1]?;
            Some(match resource {
                Resource::Memory => mebibytes(usage.memory),
                Resource::Descriptors => usage.descriptors as f64,
                Resource::Threads => usage.threads as f64,
                Resource::Disk => mebibytes(usage.disk),
                Resource::LogLines => {
                    let (lines, operations) = last.unwrap_or_default();
                    let more = sample.operations - operations;
                    if more < RATE_REQUESTS {
                        return None;
                    }
                    last = Some((usage.log_lines, sample.operations));
                    (usage.log_lines - lines) as f64 * 1_000.0 / more as f64
                }
            })
        };
        self.list.iter().map(|sample| (sample.at, value(sample))).collect()
    }

    /// The last known number of log lines of a member, and the number of requests at that time.
    pub(super) fn log_lines(&self, member: usize) -> (u64, u64) {
        let counts = |it: &Sample| Some((it.usage[member - 1]?.log_lines, it.operations));
        self.list.iter().rev().find_map(counts).unwrap_or_default()
    }

    pub(super) fn charts(&self, limits: &Limits) -> Vec<Chart> {
        let line = |resource, member| {
            let points = self.series(resource, member).into_iter();
            ChartLine {
                name: format!("member {member}"),
                points: points.map(|(at, value)| (micros(at), value)).collect(),
            }
        };
        let chart = |resource: Resource| Chart {
            title: resource.title().to_owned(),
            limit: Some(limits.of(resource)),
            lines: (1..=self.members).map(|member| line(resource, member)).collect(),
        };
        Resource::ALL.map(chart).to_vec()
    }
}

fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}
