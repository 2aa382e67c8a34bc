//! Implements the `shrink` command, which reduces a failing run to a small script.

use std::fs;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use reports::{Run, Shrunk, Table, Verdict, failure_name};

use super::arguments::Common;
use super::campaigns::RUNS;
use super::screen::{Times, complain, say};
use super::values::RunName;
use super::{Trouble, campaigns, shrink_pages, signals};
use crate::campaign::{find, probe};
use crate::plan::Plan;
use crate::script::with_seed;
use crate::shrink::{Case, Failure, Search};

/// Searches for the smallest plan that fails in the same way as `run`. Saves that plan as a script, and runs the script
/// to write its report page. The pages of both runs link to the script.
pub(super) fn shrink(common: &Common, run: &RunName, budget: Duration) -> Result<Verdict, Trouble> {
    let start = Instant::now();
    let plan = find(&run.scenario)?.plan(run.seed);
    let (failed, operations) = probe(&plan, run.seed);
    let wanted = symptom(&failed).ok_or(Trouble::NothingToShrink(failed.verdict))?;
    let original = Case { failure: failure(&plan, &failed, operations), plan, seed: run.seed };
    let original_report = campaigns::run_single(common, run, 0)?;
    let stop = signals::flag()
        .map_err(|source| Trouble::File { what: "cannot listen for signals".to_owned(), source })?;
    let is_past = |limit: Duration| start.elapsed() >= limit || stop.load(Ordering::Relaxed);
    let search = Search {
        jobs: campaigns::jobs(common),
        reproduce: &|plan, seed| {
            let (run, operations) = probe(plan, seed);
            (symptom(&run).as_ref() == Some(&wanted)).then(|| failure(plan, &run, operations))
        },
        // The last tenth of the budget tests which faults are necessary.
        is_over: &|| is_past(budget - budget / 10),
        found: &|case| complain(&size(case)),
    };
    let mut best = search.shrink(original.clone());
    let is_cut_short = (search.is_over)();
    let necessary = Search { is_over: &|| is_past(budget), ..search }.necessary_faults(&mut best);
    let Case { mut plan, seed, .. } = best.clone();
    let remark = match is_cut_short {
        true => "The search was cut short; shrink the script to continue it.",
        false => "Each remaining fault is necessary.",
    };
    plan.floors.clear();
    plan.about = format!("Reproduces the {} finding of {}:{}.", wanted.0, run.scenario, run.seed);

    let script = with_seed(&plan, seed);
    let name = failure_name(&run.scenario, run.seed);
    let shrunk = Shrunk {
        script: format!("{name}-shrunk.txt"),
        seed,
        before: size(&original),
        after: size(&best),
        faults: faults(&plan, &necessary),
    };
    let path = common.report_dir.join(&shrunk.script);
    fs::create_dir_all(&common.report_dir).and_then(|()| fs::write(&path, &script)).map_err(
        |source| Trouble::File { what: format!("cannot write {}", path.display()), source },
    )?;
    let saved = RunName { scenario: path.display().to_string(), seed };
    shrink_pages::write_original(&common.report_dir, original_report, &shrunk)?;
    let mut report = campaigns::run_single(common, &saved, 0)?;
    shrink_pages::attach(&mut report, &shrunk);
    let folder = common.report_dir.join(RUNS);
    let verdict = campaigns::conclude(&folder, &mut report, Times::Campaign)?;
    say(&format!("\n{script}\nbefore: {}\nafter:  {}", shrunk.before, shrunk.after));
    say(&format!("page: {}.html", folder.join(name).display()));
    say(&format!("{remark}\nscript: {}:{seed}", saved.scenario));
    Ok(verdict)
}

fn faults(plan: &Plan, necessary: &[usize]) -> Table {
    let faults = plan.steps.iter().enumerate().filter(|(_, step)| step.action.hurts());
    let rows = faults.map(|(place, step)| {
        let answer = match necessary.contains(&place) {
            true => "yes: without it, this seed does not reproduce the finding",
            false => "not tested",
        };
        vec![step.to_string(), answer.to_owned()]
    });
    Table { columns: vec!["fault".to_owned(), "necessary".to_owned()], rows: rows.collect() }
}

fn failure(plan: &Plan, run: &Run, operations: usize) -> Failure {
    let when = run.findings.first().and_then(|finding| finding.when);
    let noticed = when.map_or(plan.duration, |when| Duration::from_micros(when.noticed_us));
    Failure { noticed, operations }
}

/// Identifies a run's first violation by its checker and the broken rule. If the violation names no rule, its message
/// is used. Only letters are kept, because numbers vary between runs.
fn symptom(run: &Run) -> Option<(String, String)> {
    let finding = run.findings.first().filter(|_| run.verdict == Verdict::Violation)?;
    let text = if finding.rule.is_empty() { &finding.message } else { &finding.rule };
    Some((finding.checker.clone(), text.chars().filter(|letter| letter.is_alphabetic()).collect()))
}

fn size(case: &Case) -> String {
    let Plan { cluster, workload, duration, steps, .. } = &case.plan;
    let others = workload.slow_watchers + workload.holders + workload.lockers + workload.electors;
    format!(
        "members {}, clients {}, faults {}, pace {:?}, duration {duration:?}, operations {}",
        cluster.members,
        workload.clients + workload.watchers + others,
        steps.iter().filter(|step| step.action.hurts()).count(),
        workload.pace,
        case.failure.operations
    )
}
