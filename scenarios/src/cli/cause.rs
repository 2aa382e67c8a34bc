//! Implements the `cause` command, which finds the moment at which a failure became inevitable.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use reports::{Section, Verdict};

use super::arguments::Common;
use super::campaigns::{self, RUNS};
use super::screen::{Times, say};
use super::shrink::symptom;
use super::values::RunName;
use super::{CommandError, signals};
use crate::campaign::{find, probe_branch, probe_history, turning_point_sections};
use crate::turning_point::Search;

pub(super) fn cause(
    common: &Common,
    run: &RunName,
    budget: Duration,
) -> Result<Verdict, CommandError> {
    let start = Instant::now();
    let plan = find(&run.scenario)?.plan(run.seed);
    let mut history = None;
    let (failed, _) = probe_history(&plan, run.seed, |seen| history = Some(seen.clone()));
    let wanted = symptom(&failed).ok_or(CommandError::NoCause(failed.verdict))?;
    let noticed = failed.findings[0].when.map_or(failed.simulated_us, |when| when.noticed_us);
    let stop = signals::flag().map_err(CommandError::signals)?;
    let search = Search {
        jobs: campaigns::jobs(common),
        fails: &|branch| symptom(&probe_branch(&plan, run.seed, branch)).as_ref() == Some(&wanted),
        is_over: &|| start.elapsed() >= budget || stop.load(Ordering::Relaxed),
    };
    let found = search.find(Duration::from_micros(noticed));
    let sections = turning_point_sections(&found, &history.unwrap_or_default());

    let mut report = campaigns::run_single(common, run, 0)?;
    let runs = report.scenarios.iter_mut().flat_map(|scenario| &mut scenario.runs);
    for diagnostics in runs.filter_map(|run| run.story.as_mut()) {
        diagnostics.sections.splice(..0, sections.clone());
    }
    let verdict = campaigns::conclude(&common.report_dir.join(RUNS), &mut report, Times::Campaign)?;
    for Section { title, table, .. } in &sections {
        let mut text = format!("\n{title}\n");
        reports::aligned(&mut text, table);
        say(text.trim_end());
    }
    Ok(verdict)
}
