//! Implements the `shrink` command, which reduces a failing run to a small script.

use std::fs;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use reports::{Run, Verdict, failure_name};

use super::arguments::Common;
use super::screen::{complain, say};
use super::values::RunName;
use super::{Trouble, campaigns, signals};
use crate::campaign::{Details, Subject, find, run_one};
use crate::plan::{Action, Plan};
use crate::script::with_seed;
use crate::shrink::{Case, Search};

/// Searches for the smallest plan that fails in the same way as `run`. Saves that plan as a script, and runs the script
/// to write its report page.
pub(super) fn shrink(common: &Common, run: &RunName, budget: Duration) -> Result<Verdict, Trouble> {
    let end = Instant::now() + budget;
    let original = Case { plan: find(&run.scenario)?.plan(run.seed), seed: run.seed };
    let failed = simulate(&original);
    let wanted = symptom(&failed).ok_or(Trouble::NothingToShrink(failed.verdict))?;
    let stop = signals::flag()
        .map_err(|source| Trouble::File { what: "cannot listen for signals".to_owned(), source })?;
    let search = Search {
        jobs: campaigns::jobs(common),
        reproduces: &|case| {
            is_fair(&case.plan, &original.plan)
                && symptom(&simulate(case)).as_ref() == Some(&wanted)
        },
        is_over: &|| Instant::now() >= end || stop.load(Ordering::Relaxed),
        found: &|case| complain(&size(&case.plan)),
    };
    let Case { mut plan, seed } = search.shrink(original.clone());
    let remark = match (search.is_over)() {
        true => "The search was cut short; shrink the script to continue it.",
        false => "Each remaining fault is necessary.",
    };
    plan.floors.clear();
    plan.about = format!("Reproduces the {} finding of {}:{}.", wanted.0, run.scenario, run.seed);

    let script = with_seed(&plan, seed);
    let path =
        common.report_dir.join(format!("{}-shrunk.txt", failure_name(&run.scenario, run.seed)));
    fs::create_dir_all(&common.report_dir).and_then(|()| fs::write(&path, &script)).map_err(
        |source| Trouble::File { what: format!("cannot write {}", path.display()), source },
    )?;
    let saved = RunName { scenario: path.display().to_string(), seed };
    let verdict = campaigns::single(common, &saved, 0)?;
    say(&format!("\n{script}\nbefore: {}\nafter:  {}", size(&original.plan), size(&plan)));
    say(&format!("{remark}\nscript: {}:{seed}", saved.scenario));
    Ok(verdict)
}

fn simulate(case: &Case) -> Run {
    run_one(&Subject::Script(case.plan.clone()), case.seed, &Details::default())
}

/// Identifies a run's first violation by its checker and the broken rule. If the violation names no rule, its message
/// is used. Only letters are kept, because numbers vary between runs.
fn symptom(run: &Run) -> Option<(String, String)> {
    let finding = run.findings.first().filter(|_| run.verdict == Verdict::Violation)?;
    let text = if finding.rule.is_empty() { &finding.message } else { &finding.rule };
    Some((finding.checker.clone(), text.chars().filter(|letter| letter.is_alphabetic()).collect()))
}

/// Whether a correct store could still pass the reduced `plan`. A plan with `check serves` must keep the original
/// cluster, duration and repair steps, because the check could fail without them even on a correct store.
fn is_fair(plan: &Plan, original: &Plan) -> bool {
    let count = |plan: &Plan, counts: fn(&Action) -> bool| {
        plan.steps.iter().filter(|step| counts(&step.action)).count()
    };
    let repairs = |plan| {
        count(plan, |action| {
            !matches!(action, Action::Machine(..) | Action::Link(_) | Action::Serves { .. })
        })
    };
    count(plan, |action| matches!(action, Action::Serves { .. })) == 0
        || (plan.cluster == original.cluster
            && plan.duration == original.duration
            && repairs(plan) == repairs(original))
}

fn size(Plan { cluster, workload, duration, steps, .. }: &Plan) -> String {
    let others = workload.slow_watchers + workload.holders + workload.lockers + workload.electors;
    format!(
        "members {}, clients {}, faults {}, pace {:?}, duration {duration:?}",
        cluster.members,
        workload.clients + workload.watchers + others,
        steps.iter().filter(|step| step.action.hurts()).count(),
        workload.pace
    )
}
