//! Ranks the measured seeds, and writes them as text, Markdown, JSON and a plot.

use std::fmt::{self, Write as _};
use std::fs;
use std::path::Path;

use maud::html;
use serde::Serialize;

use super::plan::Plan;
use crate::failure::{Result, in_file};
use crate::metric::{Metric, Sample};
use crate::setup::Setup;

const METRICS: [(Metric, &str); 4] = [
    (Metric::CpuPerThousand, "CPU"),
    (Metric::Seconds, "time"),
    (Metric::P99Ms, "p99"),
    (Metric::PeakMb, "memory"),
];
const LISTED_SEEDS: usize = 8;
/// The ratios on the plot's axis. A ratio beyond the first or the last is drawn on that edge.
const TICKS: [f64; 7] = [0.01, 0.03, 0.1, 0.3, 1.0, 3.0, 10.0];

#[derive(Serialize)]
pub(super) struct Report {
    command: String,
    setup: Setup,
    /// The worst first.
    seeds: Vec<Outcome>,
}

#[derive(Serialize)]
pub(super) struct Outcome {
    seed: u64,
    workload: String,
    detcd: Sample,
    etcd: Sample,
    rejected: Option<String>,
}

impl Outcome {
    pub(super) fn new(plan: &Plan, samples: Result<[Sample; 2]>) -> Self {
        let rejected = samples.as_ref().err().map(ToString::to_string);
        let [detcd, etcd] = samples.unwrap_or_default();
        Self { seed: plan.seed, workload: plan.to_string(), detcd, etcd, rejected }
    }

    fn ratio(&self, metric: Metric) -> Option<f64> {
        Some(self.detcd.get(&metric)? / self.etcd.get(&metric)?)
    }

    fn worst(&self) -> f64 {
        let ratios = METRICS.iter().filter_map(|(metric, _)| self.ratio(*metric));
        ratios.reduce(f64::max).unwrap_or(f64::INFINITY)
    }

    fn cells(&self) -> [String; 4] {
        METRICS.map(|(metric, _)| self.ratio(metric).map_or("-".into(), |it| format!("{it:.2}")))
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "seed {}:", self.seed)?;
        if let Some(reason) = &self.rejected {
            return write!(out, " {}\n  rejected: {reason}", self.workload);
        }
        for ((_, name), ratio) in METRICS.iter().zip(self.cells()) {
            write!(out, " {name} {ratio}")?;
        }
        write!(out, "  {}", self.workload)
    }
}

impl Report {
    pub(super) fn new(command: String, setup: Setup) -> Self {
        Self { command, setup, seeds: Vec::new() }
    }

    pub(super) fn add(&mut self, outcome: Outcome) {
        self.seeds.push(outcome);
        self.seeds.sort_by(|left, right| right.worst().total_cmp(&left.worst()));
    }

    pub(super) fn rejected(&self) -> Vec<String> {
        let rejected = self.seeds.iter().filter(|outcome| outcome.rejected.is_some());
        rejected.map(|outcome| outcome.seed.to_string()).collect()
    }

    pub(super) fn save(&self, out: &Path) -> Result<()> {
        if let Some(folder) = out.parent() {
            fs::create_dir_all(folder).map_err(in_file(folder))?;
        }
        let plot = out.with_added_extension("svg");
        let markdown = self.markdown(&plot.file_name().unwrap_or_default().to_string_lossy())?;
        let json = serde_json::to_string_pretty(self)?;
        for (extension, text) in [("json", json), ("md", markdown), ("svg", self.plot())] {
            let path = out.with_added_extension(extension);
            fs::write(&path, text).map_err(in_file(&path))?;
        }
        Ok(())
    }

    fn ratios(&self, metric: Metric) -> Vec<f64> {
        self.seeds.iter().filter_map(|outcome| outcome.ratio(metric)).collect()
    }

    pub(super) fn text(&self) -> String {
        let worst = self.seeds.iter().take(LISTED_SEEDS).map(|outcome| format!("{outcome}\n"));
        format!(
            "\nThe worst seeds, as detcd / etcd:\n{}\n{}",
            String::from_iter(worst),
            self.summary()
        )
    }

    fn summary(&self) -> String {
        let rows = METRICS.iter().filter_map(|(metric, name)| {
            let ratios = self.ratios(*metric);
            let (mean, worst) =
                (geometric_mean(&ratios)?, ratios.iter().copied().reduce(f64::max)?);
            let above = ratios.iter().filter(|ratio| **ratio > 1.0).count();
            Some(format!("| {name} | {mean:.2} | {worst:.2} | {above} of {} |\n", ratios.len()))
        });
        "| detcd / etcd | geometric mean | worst | seeds above etcd |\n|---|---:|---:|---:|\n"
            .to_owned()
            + &String::from_iter(rows)
    }

    fn markdown(&self, plot: &str) -> Result<String> {
        let Setup { machine, detcd, etcd } = &self.setup;
        let mut page = format!(
            "# detcd beside etcd\n\n\
             Each seed draws a workload, and runs it once on each server. A lower ratio is better.\n\n\
             {}\n![The ratios of all seeds](<{plot}>)\n\n\
             ## The worst seeds\n\n\
             | seed | CPU | time | p99 | memory | workload |\n|---:|---:|---:|---:|---:|---|\n",
            self.summary()
        );
        for outcome in self.seeds.iter().take(LISTED_SEEDS) {
            let Outcome { seed, workload, rejected, .. } = outcome;
            let mark = if rejected.is_some() { "**rejected**: " } else { "" };
            writeln!(page, "| {seed} | {} | {mark}{workload} |", outcome.cells().join(" | "))?;
        }
        writeln!(page, "\n## The run\n\n    {}\n", self.command)?;
        writeln!(page, "- Machine: {machine}\n- detcd: {detcd}\n- etcd: {etcd}")?;
        Ok(page)
    }

    /// One row of dots for each metric, on a logarithmic axis.
    fn plot(&self) -> String {
        let (least, most) = (TICKS[0], TICKS[TICKS.len() - 1]);
        let x = |ratio: f64| {
            (90.0 + (ratio.clamp(least, most) / least).log(most / least) * 600.0).round()
        };
        let svg = html! {
            svg xmlns="http://www.w3.org/2000/svg" width="720" height="270" font-family="sans-serif" font-size="13" {
                rect width="720" height="270" fill="white" {}
                @for tick in TICKS {
                    path d=(format!("M{} 10V220", x(tick))) stroke=(if tick == 1.0 { "black" } else { "#ddd" }) {}
                    text x=(x(tick)) y="236" text-anchor="middle" { (tick) }
                }
                text x="390" y="258" text-anchor="middle" {
                    "detcd / etcd. Each dot is one seed, and the bar is the geometric mean."
                }
                @for ((metric, name), y) in METRICS.iter().zip((40..).step_by(50)) {
                    text x="10" y=(y + 4) { (name) }
                    @let ratios = self.ratios(*metric);
                    @for (ratio, shift) in ratios.iter().zip([0, -12, 6, -6, 12].iter().cycle()) {
                        circle cx=(x(*ratio)) cy=(y + shift) r="3.5" opacity="0.55"
                            fill=(if *ratio > 1.0 { "#b3261e" } else { "#1a5fb4" }) {}
                    }
                    @if let Some(mean) = geometric_mean(&ratios) {
                        path d=(format!("M{} {}v40", x(mean), y - 20)) stroke="black" stroke-width="3" {}
                    }
                }
            }
        };
        svg.into_string() + "\n"
    }
}

fn geometric_mean(ratios: &[f64]) -> Option<f64> {
    let sum = ratios.iter().map(|ratio| ratio.ln()).reduce(|left, right| left + right)?;
    Some((sum / ratios.len() as f64).exp())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejected_seed_comes_first_and_then_the_worst_ratio_of_any_metric() {
        let sample =
            |cpu, memory| Sample::from([(Metric::CpuPerThousand, cpu), (Metric::PeakMb, memory)]);
        let mut report = Report::new(String::new(), Setup::default());
        report.add(Outcome::new(&Plan::draw(1), Ok([sample(8.0, 1.0), sample(10.0, 10.0)])));
        report.add(Outcome::new(&Plan::draw(2), Ok([sample(2.0, 40.0), sample(10.0, 10.0)])));
        report.add(Outcome::new(&Plan::draw(3), Err("a wrong value".into())));
        assert_eq!(Vec::from_iter(report.seeds.iter().map(|it| it.seed)), [3, 2, 1]);
        assert_eq!(report.rejected(), ["3"]);
        let summary = report.summary();
        assert!(
            summary.contains("| CPU | 0.40 | 0.80 | 0 of 2 |\n| memory | 0.63 | 4.00 | 1 of 2 |"),
            "{summary}"
        );
    }
}
