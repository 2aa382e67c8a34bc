//! Measures detcd beside etcd on workloads that seeds draw, to find the cases in which detcd does worst.

mod call;
mod data;
mod key_calls;
mod lease_calls;
mod measure;
mod operation;
mod plan;
mod report;
mod watches;

use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, value_parser};

pub(crate) use self::call::{Call, List, Order, Resume};
pub(crate) use self::measure::Length;
pub(crate) use self::plan::{Content, Plan, Store, Target, Tokens};
use self::report::{Outcome, Report};
use crate::failure::{Result, ensure, in_file};
use crate::metric::Sample;
use crate::process::Program;
use crate::rounds::{command_line, limited, until_signal};
use crate::setup::Setup;

const SEEDS_MAX: u64 = 10_000;

/// Measures detcd and etcd on random workloads, and lists the worst first.
#[derive(Args, Debug)]
#[non_exhaustive]
pub struct Swarm {
    /// The detcd binary; use a release build.
    #[arg(long, default_value = "target/release/detcd")]
    detcd: PathBuf,
    /// The etcd binary.
    #[arg(long)]
    etcd: PathBuf,
    /// One seed, or up to 10000 seeds as FIRST..END without END.
    #[arg(long, default_value = "0..60", value_parser = seeds)]
    seeds: Range<u64>,
    /// How long etcd works, in milliseconds, up to 600000. detcd gets the operations that etcd has done.
    #[arg(long, default_value_t = 2_000, value_parser = value_parser!(u64).range(..=600_000))]
    millis: u64,
    /// Number of keys in percent of the drawn number, up to 10000.
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u64).range(1..=10_000))]
    percent: u64,
    /// Seconds after which one measurement is abandoned, up to 86400.
    #[arg(long, default_value_t = 600, value_parser = value_parser!(u64).range(1..=86_400))]
    time_limit: u64,
    /// Folder for the members' data. The disk affects the results.
    #[arg(long, default_value = "target/benches")]
    folder: PathBuf,
    /// Writes OUT.json, OUT.md and OUT.svg after every seed, and replaces existing files.
    #[arg(long, default_value = "target/benches/swarm")]
    out: PathBuf,
}

fn seeds(text: &str) -> Result<Range<u64>> {
    let number =
        |text: &str| text.parse::<u64>().map_err(|_| "write a seed as 7, or seeds as 0..60");
    let seeds = match text.split_once("..") {
        Some((first, end)) => number(first)?..number(end)?,
        None => number(text)?..number(text)?.saturating_add(1),
    };
    let count = seeds.end.saturating_sub(seeds.start);
    ensure!((1..=SEEDS_MAX).contains(&count), "these are {count} seeds; give 1 to {SEEDS_MAX}");
    Ok(seeds)
}

impl Swarm {
    /// Passes progress and results to `print`. Fails if an answer is wrong, but not if detcd is slow.
    pub fn run(&self, print: &dyn Fn(&str)) -> Result<()> {
        let mut report = Report::new(command_line(), Setup::read(&self.detcd, Some(&self.etcd))?);
        std::fs::create_dir_all(&self.folder).map_err(in_file(&self.folder))?;
        report.save(&self.out)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let result = runtime.block_on(until_signal(async {
            for seed in self.seeds.clone() {
                let plan = Plan::draw(seed).scaled(self.percent);
                let outcome = Outcome::new(&plan, self.compare(&plan).await);
                print(&format!("{outcome}\n"));
                report.add(outcome);
                report.save(&self.out)?;
            }
            Ok(())
        }));
        print(&report.text());
        result?;
        let rejected = report.rejected();
        ensure!(rejected.is_empty(), "rejected seeds: {}", rejected.join(", "));
        Ok(())
    }

    /// The samples of detcd and etcd.
    async fn compare(&self, plan: &Plan) -> Result<[Sample; 2]> {
        let (operations, time) = (plan.clients as u64, Duration::from_millis(self.millis));
        let length = Length { operations, time, rate: None, waits_for_commits: !time.is_zero() };
        let etcd = Program { name: "etcd", path: std::path::absolute(&self.etcd)? };
        let (etcd, operations) = self.measure(plan, &etcd, length).await?;
        let detcd = Program { name: "detcd", path: std::path::absolute(&self.detcd)? };
        let length = Length { operations, time: Duration::ZERO, ..length };
        Ok([self.measure(plan, &detcd, length).await?.0, etcd])
    }

    async fn measure(
        &self,
        plan: &Plan,
        program: &Program,
        length: Length,
    ) -> Result<(Sample, u64)> {
        let name = program.name;
        let servers = limited(self.time_limit, plan.start(program, &self.folder)).await;
        let servers = servers.map_err(|error| format!("{name}: {error}"))?;
        let measured = limited(self.time_limit, plan.measure(&servers, length)).await;
        Ok(measured.map_err(|error| format!("{name}: {error}{}", servers.log_tails()))?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_one_number_or_a_bounded_range() {
        assert_eq!([seeds("7").unwrap(), seeds("3..60").unwrap()], [7..8, 3..60]);
        for wrong in ["", "x", "5..5", "9..3", "1..", "-1", "0..10001", "18446744073709551615"] {
            assert!(seeds(wrong).is_err(), "{wrong}");
        }
    }
}
