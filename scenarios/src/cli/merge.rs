//! Implements the command that merges the results of shards.

use std::path::PathBuf;

use reports::{MinimumCount, Results, Verdict};

use super::CommandError;
use super::arguments::Common;
use super::campaigns::conclude;
use super::screen::{Times, complain};
use crate::campaign::{self, Planner, find};

/// Merges the results of several processes into one campaign, and writes its report.
pub(super) fn merge(common: &Common, files: &[PathBuf]) -> Result<Verdict, CommandError> {
    let mut all = Vec::new();
    for path in files {
        let results = Results::read(path)?;
        if results.wall_us.is_none() {
            complain(&format!("{}: the campaign did not finish", path.display()));
        }
        all.push((path.clone(), results));
    }
    let mut merged = reports::merge(&all)?;
    let is_whole = merged.floors.iter().all(MinimumCount::holds);
    let times = if is_whole { Times::Campaign } else { Times::Runs };
    let planners: Vec<Planner> =
        merged.scenarios.iter().map(|scenario| find(&scenario.name)).collect::<Result<_, _>>()?;
    campaign::judge_merged(&mut merged, &planners.iter().collect::<Vec<_>>());
    if times == Times::Runs {
        merged.wall_us = merged.runs().map(|run| run.wall_us).sum();
    }
    conclude(&common.report_dir, &mut merged, times)
}
