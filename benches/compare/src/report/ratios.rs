//! Computes the ratios of one case, and compares them with the targets.

use std::collections::BTreeSet;

use crate::cases::{Case, Target};
use crate::metric::{Metric, Sample};
use crate::results::Measured;

pub(super) const COLUMNS: [&str; 7] =
    ["metric", "detcd", "etcd", "ratio", "spread", "target", "result"];

/// One metric of one case.
pub(super) struct Row {
    pub metric: Metric,
    /// The median of detcd's values; `None` unless every round has a value.
    pub detcd: Option<f64>,
    pub etcd: Option<f64>,
    /// detcd / etcd for each round, in ascending order; empty unless every round has a ratio.
    pub ratios: Vec<f64>,
    pub target: Option<Target>,
    is_rejected: bool,
    has_failed_puts: bool,
}

pub(super) fn rows(case: &Case, measured: &Measured) -> Vec<Row> {
    let is_rejected = measured.rejected.is_some();
    let has_failed_puts = measured.has_failed_puts();
    let [detcd, etcd] =
        measured.completed().map(|samples| if is_rejected { &samples[..0] } else { samples });
    let mut metrics: BTreeSet<_> = detcd.iter().chain(etcd).flat_map(Sample::keys).collect();
    metrics.extend(case.targets.iter().map(|(metric, _)| metric));
    let row = |metric: &Metric| {
        let [detcd, etcd] = [detcd, etcd].map(|samples| {
            let values = samples.iter().map(|sample| sample.get(metric).copied());
            values.collect::<Option<Vec<_>>>().unwrap_or_default()
        });
        let mut ratios: Vec<_> =
            detcd.iter().zip(&etcd).map(|(detcd, etcd)| detcd / etcd).collect();
        if ratios.iter().any(|ratio| !ratio.is_finite()) {
            ratios.clear();
        }
        ratios.sort_by(f64::total_cmp);
        let target = case.targets.iter().find(|(of, _)| of == metric).map(|(_, target)| *target);
        let target =
            target.filter(|target| !measured.alone || matches!(target, Target::DetcdAtMost(_)));
        let (detcd, etcd) = (median(detcd), median(etcd));
        Row { metric: *metric, detcd, etcd, ratios, target, is_rejected, has_failed_puts }
    };
    metrics.into_iter().map(row).collect()
}

impl Row {
    pub(super) fn ratio(&self) -> Option<f64> {
        median(self.ratios.clone())
    }

    pub(super) fn result(&self) -> &'static str {
        let is_met = match self.target {
            None => return "",
            Some(_) if self.is_rejected => return "rejected",
            // A server that refuses puts is not serving, however soon their retries succeed.
            Some(_) if self.metric == Metric::BlockedShare && self.has_failed_puts => Some(false),
            Some(Target::AtMost(limit)) => self.ratio().map(|ratio| ratio <= limit),
            Some(Target::AtLeast(limit)) => self.ratio().map(|ratio| ratio >= limit),
            Some(Target::DetcdAtMost(limit)) => self.detcd.map(|value| value <= limit),
        };
        is_met.map_or("unmeasured", verdict)
    }

    /// The texts of the row in the order of `COLUMNS`.
    pub(super) fn cells(&self) -> [String; 7] {
        let [detcd, etcd, ratio] =
            [self.detcd, self.etcd, self.ratio()].map(|value| value.map_or("–".into(), number));
        let spread = match self.ratios[..] {
            [lowest, .., highest] => format!("{} to {}", number(lowest), number(highest)),
            _ => String::new(),
        };
        let target = self.target.map(|target| target.to_string()).unwrap_or_default();
        [self.metric.label().into(), detcd, etcd, ratio, spread, target, self.result().into()]
    }
}

pub(super) fn verdict(is_met: bool) -> &'static str {
    if is_met { "met" } else { "missed" }
}

fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    let upper = *values.get(values.len() / 2)?;
    Some(upper.midpoint(values[(values.len() - 1) / 2]))
}

/// Formats a value with at least three significant digits.
pub(super) fn number(value: f64) -> String {
    if value >= 100.0 || value == 0.0 {
        return reports::grouped(value.round() as u64);
    }
    let decimals = (2.0 - value.log10().floor()).min(9.0) as usize;
    format!("{value:.decimals$}")
}
