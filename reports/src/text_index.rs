//! The index page of a campaign as text, for terminals.

use crate::diagnostics::Table;
use crate::failed_runs::failed;
use crate::record::{Campaign, Coverage, Scenario};
use crate::skipped_steps::{SparedSteps, spared_steps};
use crate::text::{grouped, put, times};
use crate::text_table;

pub fn index_text(campaign: &Campaign) -> String {
    let mut out = String::new();
    put!(&mut out, "{}: {}\n", campaign.title, campaign.verdict);
    put!(
        &mut out,
        "{} runs, {}, {} operations checked\n",
        grouped(campaign.runs().count() as u64),
        times(campaign),
        grouped(campaign.counts().operations)
    );
    if let Some(commit) = &campaign.commit {
        put!(&mut out, "commit {commit}\n");
    }
    if let Some(program) = &campaign.program {
        put!(&mut out, "program {program}\n");
    }
    put!(&mut out, "command: {}\n", campaign.command);
    minimum_counts(&mut out, campaign);
    scenarios(&mut out, campaign);
    failures(&mut out, campaign);
    coverage(&mut out, campaign);
    spared(&mut out, campaign);
    out
}

fn section(out: &mut String, title: &str, columns: &[&str], rows: Vec<Vec<String>>) {
    let columns = columns.iter().map(|column| (*column).to_owned()).collect();
    text_table::titled(out, title, &Table { columns, rows });
}

fn minimum_counts(out: &mut String, campaign: &Campaign) {
    let row = |minimum: &crate::record::MinimumCount| {
        let mark = if minimum.holds() { "" } else { "TOO FEW" };
        vec![
            minimum.name.clone(),
            grouped(minimum.reached),
            grouped(minimum.needed),
            mark.to_owned(),
        ]
    };
    let rows = campaign.floors.iter().map(row).collect();
    section(out, "required minimums", &["what", "reached", "at least", ""], rows);
}

fn scenarios(out: &mut String, campaign: &Campaign) {
    let row = |scenario: &Scenario| {
        vec![
            scenario.name.clone(),
            scenario.verdict().to_string(),
            grouped(scenario.runs.len() as u64),
            grouped(scenario.counts().operations),
        ]
    };
    let rows = campaign.scenarios.iter().map(row).collect();
    section(out, "scenarios", &["scenario", "verdict", "seeds", "ops checked"], rows);
}

fn coverage(out: &mut String, campaign: &Campaign) {
    let row = |row: &Coverage| {
        let runs = if row.runs == 0 { "never".to_owned() } else { grouped(row.runs) };
        vec![row.group.clone(), row.name.clone(), runs, grouped(row.times)]
    };
    let mut rows: Vec<&Coverage> = campaign.coverage.iter().collect();
    rows.sort_by_key(|row| row.runs > 0);
    let rows = rows.into_iter().map(row).collect();
    section(out, "coverage", &["", "what", "runs", "times"], rows);
}

fn spared(out: &mut String, campaign: &Campaign) {
    let row = |steps: SparedSteps| {
        vec![steps.kind, steps.reason, grouped(steps.runs), grouped(steps.times)]
    };
    let rows = spared_steps(campaign).into_iter().map(row).collect();
    section(out, "steps that did nothing", &["step", "why", "runs", "times"], rows);
}

fn failures(out: &mut String, campaign: &Campaign) {
    let (shown, left_out) = failed(campaign);
    if shown.is_empty() {
        return;
    }
    out.push_str("\nruns that did not pass\n");
    for (scenario, run) in shown {
        put!(out, "  {} seed {}: {}\n", scenario.name, run.seed, run.verdict);
        for finding in run.findings.iter().take(1) {
            put!(out, "    {}: {}\n", finding.checker, finding.message);
        }
        put!(out, "    replay: {}\n", run.replay);
    }
    if left_out > 0 {
        put!(out, "  and {} further runs\n", grouped(left_out as u64));
    }
}
