//! Implements the `shrink` command, which reduces a failing run to a small script.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use reports::{Run, Scenario, Shrunk, Table, Verdict, failure_name};

use super::arguments::Common;
use super::campaigns::RUNS;
use super::screen::{Times, complain, say};
use super::values::RunName;
use super::{CommandError, campaigns, shrink_pages, signals};
use crate::campaign::{Details, Planner, find, probe, run_and_locate};
use crate::plan::Plan;
use crate::script::with_seed;
use crate::shrink::{Case, Search, fault_count};

/// Searches for the smallest plan that fails in the same way as `run`. Saves that plan as a script, and runs the script
/// to write its report page. The pages of both runs link to the script.
pub(super) fn shrink(
    common: &Common,
    run: &RunName,
    budget: Duration,
) -> Result<Verdict, CommandError> {
    let start = Instant::now();
    let planner = find(&run.scenario)?;
    let folder = common.report_dir.join(RUNS);
    let details = Details { histories: Some(folder.clone()), ..Details::default() };
    let (failed, failure) = run_and_locate(&planner, run.seed, &details);
    let wanted = symptom(&failed).ok_or(CommandError::NothingToShrink(failed.verdict))?;
    let original = Case { plan: planner.plan(run.seed), seed: run.seed, failure };
    let stop = signals::flag().map_err(CommandError::signals)?;
    let is_past = |limit: Duration| start.elapsed() >= limit || stop.load(Ordering::Relaxed);
    let search = Search {
        jobs: campaigns::jobs(common),
        reproduce: &|plan, seed| {
            let (run, failure) = probe(plan, seed);
            (symptom(&run).as_ref() == Some(&wanted)).then_some(failure)
        },
        // The last tenth of the budget tests which faults are necessary.
        is_over: &|| is_past(budget - budget / 10),
        found: &|case| complain(&size(case)),
    };
    // The search for another run gets a third of the budget.
    let simpler = Search { is_over: &|| is_past(budget / 3), ..search };
    let first = starting_point(&simpler, &planner, &original);
    let early = Search { is_over: &|| is_past(budget * 3 / 5), ..search };
    let mut best = search.shrink_after(&early, first.clone());
    let is_cut_short = (search.is_over)();
    let necessary = Search { is_over: &|| is_past(budget), ..search }.necessary_faults(&mut best);
    let Case { mut plan, seed, .. } = best.clone();
    let remark = remark(is_cut_short, fault_count(&plan), necessary.len());
    plan.floors.clear();
    plan.about = format!("Reproduces the {} finding of {}:{}.", wanted.0, run.scenario, first.seed);

    let script = with_seed(&plan, seed);
    let name = failure_name(&run.scenario, run.seed);
    let shrunk = Shrunk {
        script: format!("{name}-shrunk.txt"),
        seed,
        before: match first == original {
            true => size(&first),
            false => format!("{} (swarm:{}, which has the same finding)", size(&first), first.seed),
        },
        after: size(&best),
        faults: faults(&plan, &necessary),
    };
    let saved =
        RunName { scenario: campaigns::save_script(common, &shrunk.script, &script)?, seed };
    shrink_pages::update_campaign(&common.report_dir, &failed, &shrunk)?;
    let mut report = campaigns::run_single(common, &saved, 0)?;
    report.title = format!("{} seed {} and its shrunk script", planner.name(), run.seed);
    report.wall_us += failed.wall_us;
    // The exit code tells whether the saved script fails.
    let verdict = std::mem::replace(&mut report.verdict, failed.verdict);
    let scenario = Scenario {
        name: planner.name().to_owned(),
        about: planner.about().to_owned(),
        runs: vec![failed],
    };
    report.scenarios.insert(0, scenario);
    shrink_pages::attach(&mut report, &shrunk);
    campaigns::conclude(&folder, &mut report, Times::Campaign)?;
    say(&format!("\n{script}\nbefore: {}\nafter:  {}", shrunk.before, shrunk.after));
    say(&format!("page: {}.html", folder.join(name).display()));
    say(&format!("{remark}\nscript: {}:{seed}", saved.scenario));
    Ok(verdict)
}

fn remark(is_cut_short: bool, faults: usize, necessary: usize) -> &'static str {
    if is_cut_short {
        "The search was cut short; shrink the script to continue it."
    } else if faults == 0 {
        "The finding needs no fault."
    } else if necessary < faults {
        "Some remaining faults were not tested; the page lists them."
    } else {
        "Each remaining fault is necessary."
    }
}

/// The swarm may have a run with the same finding that is easier to shrink.
fn starting_point(search: &Search<'_>, planner: &Planner, original: &Case) -> Case {
    let Planner::Swarm = planner else { return original.clone() };
    let seeds = (1..).map(|offset| original.seed.wrapping_add(offset));
    let simpler = search.simpler_run(original, seeds.map(|seed| (planner.plan(seed), seed)));
    let Some(simpler) = simpler else { return original.clone() };
    complain(&format!("swarm:{} has the same finding with fewer faults", simpler.seed));
    simpler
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

/// Identifies a run's first violation by its checker and the broken rule. The run's own checks have broad rules,
/// so their message is used. Words with digits are dropped, because numbers and member ids vary between runs.
pub(super) fn symptom(run: &Run) -> Option<(String, String)> {
    let finding = run.findings.first().filter(|_| run.verdict == Verdict::Violation)?;
    let is_broad = finding.rule.is_empty() || crate::run::rule_of(&finding.checker).is_some();
    let text = if is_broad { &finding.message } else { &finding.rule };
    let text = text.split_once(crate::run::DETAILS).map_or(&text[..], |(general, _)| general);
    Some((finding.checker.clone(), without_numbers(text)))
}

fn without_numbers(text: &str) -> String {
    let words = text.split(|letter: char| !letter.is_alphanumeric());
    words.filter(|word| word.chars().all(char::is_alphabetic)).collect()
}

fn size(case: &Case) -> String {
    let Plan { cluster, workload, duration, .. } = &case.plan;
    let others = workload.slow_watchers + workload.holders + workload.lockers + workload.electors;
    format!(
        "members {}, clients {}, faults {}, pace {:?}, duration {duration:?}, operations {}",
        cluster.members,
        workload.clients + workload.watchers + others,
        fault_count(&case.plan),
        workload.pace,
        case.failure.operations
    )
}

#[cfg(test)]
mod tests {
    use super::without_numbers;

    #[test]
    fn hexadecimal_ids_do_not_distinguish_findings() {
        assert_eq!(without_numbers("member ee274cac lags (2.5 s)"), "memberlagss");
        assert_eq!(without_numbers("member 3ebc01ae lags (7 s)"), "memberlagss");
    }
}
