//! The index page: the results of a whole campaign, with links to the pages of its failed runs.

use maud::{Markup, html};

use super::size_limits::{SENTENCE_MAX, fit};
use super::{badge, left_out, page, titled_table};
use crate::failed_runs::failed;
use crate::ledger::Ledger;
use crate::record::{Campaign, Coverage, Scenario};
use crate::skipped_steps::spared_steps;
use crate::text::{grouped, times};
use crate::write::failure_name;

const COLUMNS: [&str; 9] = [
    "seeds",
    "ops checked",
    "acks",
    "crashes",
    "elections",
    "resumed watches",
    "snapshots",
    "sim s/s",
    "sim s",
];

pub fn index_page(campaign: &Campaign) -> String {
    let body = html! {
        h1 { (campaign.title) " " (badge(campaign.verdict)) }
        p.faint {
            (campaign.scenarios.len()) " scenarios, " (grouped(campaign.runs().count() as u64)) " runs, "
            (times(campaign)) "."
            @if let Some(commit) = &campaign.commit { " Commit " code { (commit) } "." }
            @if let Some(program) = &campaign.program { " Program " code { (program) } "." }
        }
        pre { (campaign.command) }
        @if !campaign.floors.is_empty() {
            .tiles {
                @for minimum in &campaign.floors {
                    .tile.short[!minimum.holds()] {
                        span { (minimum.name) }
                        b { (grouped(minimum.reached)) }
                        span { "at least " (grouped(minimum.needed)) }
                    }
                }
            }
        }
        (scenarios(campaign))
        (failures(campaign))
        (coverage(campaign))
        (skipped_steps(campaign))
        (injected_faults(campaign))
    };
    page(&campaign.title, &body)
}

fn scenarios(campaign: &Campaign) -> Markup {
    let head = html! { th { "scenario" } th { "verdict" } @for column in COLUMNS { th.number { (column) } } };
    let rows = html! {
        @for scenario in &campaign.scenarios {
            tr {
                td.name { b { (scenario.name) } .about { (scenario.about) } }
                td { (badge(scenario.verdict())) }
                (numbers(&figures(scenario)))
            }
            "\n"
        }
    };
    titled_table("Scenarios", &head, &rows)
}

/// The values of [`COLUMNS`].
fn figures(scenario: &Scenario) -> [u64; 9] {
    let counts = scenario.counts();
    let simulated: u64 = scenario.runs.iter().map(|run| run.simulated_us).sum();
    [
        scenario.runs.len() as u64,
        counts.operations,
        counts.acknowledged,
        counts.crashes,
        counts.elections,
        counts.resumed_watches,
        counts.installed_snapshots,
        scenario.speed() as u64,
        simulated / 1_000_000,
    ]
}

fn numbers(values: &[u64]) -> Markup {
    html! { @for value in values { td.number { (grouped(*value)) } } }
}

/// A table whose last two columns count runs and times. A table without rows is omitted.
fn count_table(title: &str, columns: &[&str], rows: &Markup) -> Markup {
    let head = html! { @for column in columns { th { (column) } } th.number { "runs" } th.number { "times" } };
    html! { @if !rows.0.is_empty() { (titled_table(title, &head, rows)) } }
}

/// Items that no run reached come first, because they may need action.
fn coverage(campaign: &Campaign) -> Markup {
    let mut items: Vec<&Coverage> = campaign.coverage.iter().collect();
    items.sort_by_key(|item| item.runs > 0);
    let rows = html! {
        @for item in items {
            tr {
                td { (item.group) }
                td { (item.name) " " @if item.runs == 0 { span.badge.inconclusive { "never" } } }
                (numbers(&[item.runs, item.times]))
            }
            "\n"
        }
    };
    count_table("Coverage", &["", "what"], &rows)
}

/// The scheduled steps that had no effect, such as killing a member that was already down.
fn skipped_steps(campaign: &Campaign) -> Markup {
    let rows = html! {
        @for steps in spared_steps(campaign) {
            tr { td.name { (steps.kind) } td { (steps.reason) } (numbers(&[steps.runs, steps.times])) }
        }
    };
    count_table("Steps that did nothing", &["step", "why"], &rows)
}

fn injected_faults(campaign: &Campaign) -> Markup {
    let kept: Vec<&Ledger> = campaign.runs().filter_map(|run| run.ledger.as_ref()).collect();
    let mut sum = Ledger::default();
    kept.iter().for_each(|ledger| sum += *ledger);
    let rows = html! {
        @for (kind, count) in &sum.counts {
            @let runs = kept.iter().filter(|ledger| ledger.counts.contains_key(kind)).count();
            tr { td { (kind) } (numbers(&[runs as u64, *count])) }
        }
        @for (kind, limit) in &sum.limits {
            @let runs = kept.iter().filter(|ledger| ledger.limits.contains_key(kind)).count();
            tr { td { (kind) } (numbers(&[runs as u64])) td.number { "at most " (grouped(*limit)) } }
        }
    };
    let without = campaign.runs().count() - kept.len();
    html! {
        (count_table("Injected faults", &["what"], &rows))
        @if !kept.is_empty() && without > 0 { p.faint { (grouped(without as u64)) " runs kept no accounts." } }
    }
}

/// If there are too many failed runs, those with their own page have priority.
fn failures(campaign: &Campaign) -> Markup {
    let (shown, more) = failed(campaign);
    let head = html! { th { "scenario" } th.number { "seed" } th { "verdict" } th { "finding" } th { "replay" } };
    let rows = html! {
        @for (scenario, run) in &shown {
            tr {
                td.name { (scenario.name) }
                td.number {
                    @match run.story {
                        Some(_) => a href={ (failure_name(&scenario.name, run.seed)) ".html" } { (run.seed) },
                        None => (run.seed),
                    }
                }
                td { (badge(run.verdict)) }
                td { @if let Some(first) = run.findings.first() { (fit(&first.message, SENTENCE_MAX)) } }
                td { code { (run.replay) } }
            }
            "\n"
        }
    };
    html! {
        @if !shown.is_empty() { (titled_table("Runs that did not pass", &head, &rows)) }
        (left_out(more, "further runs that did not pass"))
    }
}
