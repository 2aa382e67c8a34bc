//! Checks limits and growth of the members' resource usage.

use std::time::Duration;

use clap::Args;
use reports::Finding;

use super::samples::{Resource, Samples, Series};

/// The growth check ignores this fraction at the start of a run, in which caches fill and the first
/// log segments are written.
const WARM_UP: f64 = 0.2;
/// Growth is checked only in runs of at least this length. In a shorter run, it cannot be
/// distinguished from warm-up.
const GROWTH_LENGTH_MIN: Duration = Duration::from_secs(20 * 60);
/// How many log lines a member may write in addition to the limit per request. They cover messages about starts, lost
/// connections and the like.
const OTHER_LINES: f64 = 2_000.0;
/// One in this many samples may exceed a resource limit, because usage peaks briefly while a member catches up.
const OUTLIERS_ONE_IN: usize = 20;

/// Limits for each member.
#[derive(Args, Debug, Clone)]
pub(super) struct Limits {
    /// Maximum memory of a member, in MiB.
    #[arg(long, value_name = "MIB", default_value_t = 512.0)]
    max_memory: f64,
    /// Maximum number of open file descriptors of a member.
    #[arg(long, value_name = "COUNT", default_value_t = 400.0)]
    max_descriptors: f64,
    /// Maximum number of threads of a member.
    #[arg(long, value_name = "COUNT", default_value_t = 100.0)]
    max_threads: f64,
    /// Maximum disk space of a member, in MiB.
    #[arg(long, value_name = "MIB", default_value_t = 1_024.0)]
    max_disk: f64,
    /// Maximum number of log lines of a member per 1,000 requests.
    #[arg(long, value_name = "COUNT", default_value_t = 200.0)]
    max_log_lines: f64,
}

impl Limits {
    /// The command-line flags that set these limits.
    pub(super) fn flags(&self) -> String {
        let Self { max_memory, max_descriptors, max_threads, max_disk, max_log_lines } = self;
        format!(
            "--max-memory {max_memory} --max-descriptors {max_descriptors} --max-threads {max_threads} \
             --max-disk {max_disk} --max-log-lines {max_log_lines}"
        )
    }

    pub(super) fn of(&self, resource: Resource) -> f64 {
        match resource {
            Resource::Memory => self.max_memory,
            Resource::Descriptors => self.max_descriptors,
            Resource::Threads => self.max_threads,
            Resource::Disk => self.max_disk,
            Resource::LogLines => self.max_log_lines,
        }
    }
}

/// The tolerated growth as `(fraction of the initial usage, absolute slack)`. The slack for disk usage covers one log
/// segment of 64 MiB.
fn tolerance(resource: Resource) -> (f64, f64) {
    match resource {
        Resource::Memory => (0.15, 16.0),
        Resource::Descriptors | Resource::Threads => (0.1, 8.0),
        Resource::Disk => (0.1, 80.0),
        Resource::LogLines => (0.5, 20.0),
    }
}

/// Returns a finding for each member and resource that exceeds its limit or grows steadily.
pub(super) fn judge(samples: &Samples, members: usize, limits: &Limits) -> Vec<Finding> {
    let mut findings = Vec::new();
    for member in 1..=members {
        for resource in Resource::ALL {
            let series = samples.series(resource, member);
            let limit = limits.of(resource);
            let problem = match resource {
                Resource::LogLines => logs_too_much(samples, member, limit),
                _ => exceeds(&series, limit),
            };
            let problem = problem.or_else(|| grows(resource, &series));
            findings.extend(problem.map(|problem| {
                let message = format!("member {member}, {}: {problem}", resource.title());
                let rule =
                    "A member's use of resources stays level and within its limits.".to_owned();
                Finding { rule, ..Finding::new("resources", message) }
            }));
        }
    }
    findings
}

fn exceeds(series: &Series, limit: f64) -> Option<String> {
    let mut values: Vec<f64> = series.iter().filter_map(|(_, value)| *value).collect();
    values.sort_by(f64::total_cmp);
    let usual = *values.get(values.len().checked_sub(1 + values.len() / OUTLIERS_ONE_IN)?)?;
    (usual > limit).then(|| format!("{usual:.0} is more than the limit of {limit:.0}"))
}

fn logs_too_much(samples: &Samples, member: usize, limit: f64) -> Option<String> {
    let (lines, requests) = samples.log_lines(member);
    let allowed = requests as f64 / 1_000.0 * limit + OTHER_LINES;
    (lines as f64 > allowed).then(|| {
        format!("{lines} lines for {requests} requests are more than the limit of {allowed:.0}")
    })
}

/// Detects steady growth: splits the time after the warm-up into three parts, and compares their
/// usage. A single high sample or a temporary increase is not growth.
fn grows(resource: Resource, series: &Series) -> Option<String> {
    let end = series.last()?.0;
    if end < GROWTH_LENGTH_MIN {
        return None;
    }
    let third = end.mul_f64((1.0 - WARM_UP) / 3.0);
    let start = end.mul_f64(WARM_UP);
    let level = |number: u32| {
        let (from, to) = (start + third * number, start + third * (number + 1));
        let inside = series.iter().filter(|(at, _)| (from..=to).contains(at));
        let mut values: Vec<f64> = inside.filter_map(|(_, value)| *value).collect();
        if resource == Resource::LogLines {
            return mean(&values);
        }
        values.sort_by(f64::total_cmp);
        values.get(values.len() / 2).copied()
    };
    let (first, second, last) = (level(0)?, level(1)?, level(2)?);
    let (part, slack) = tolerance(resource);
    let is_steady = first < second && second < last;
    (is_steady && last > first * (1.0 + part) + slack).then(|| {
        format!("it grows steadily: {first:.0}, {second:.0}, {last:.0} in the thirds after warm-up")
    })
}

fn mean(values: &[f64]) -> Option<f64> {
    (!values.is_empty()).then(|| values.iter().sum::<f64>() / values.len() as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(length_s: u64, value: impl Fn(f64) -> f64) -> Series {
        let at = |second: u64| (Duration::from_secs(second), Some(value(second as f64)));
        (0..=length_s).step_by(5).map(at).collect()
    }

    #[test]
    fn a_leak_counts_as_growth_but_a_sawtooth_does_not() {
        let leak = series(7_200, |at| 80.0 + at / 60.0 + 30.0 * (at % 100.0) / 100.0);
        assert!(grows(Resource::Memory, &leak).is_some_and(|text| text.contains("steadily")));
        let saw = series(7_200, |at| 80.0 + 60.0 * (at % 900.0) / 900.0);
        assert_eq!(grows(Resource::Memory, &saw), None);
    }

    #[test]
    fn filling_a_cache_at_the_beginning_is_no_growth() {
        let warm = series(7_200, |at| 300.0 * (at / 1_400.0).min(1.0));
        assert_eq!(grows(Resource::Memory, &warm), None);
        let short = series(90, |at| at * 10.0);
        assert_eq!(grows(Resource::Memory, &short), None);
    }

    #[test]
    fn a_limit_allows_for_single_peaks() {
        let peaks = series(1_000, |at| if at % 200.0 == 0.0 { 900.0 } else { 100.0 });
        assert_eq!(exceeds(&peaks, 500.0), None);
        assert!(exceeds(&peaks, 99.0).is_some());
    }
}
