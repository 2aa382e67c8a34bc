//! The page of a failed run: the finding, the replay command, the timeline and the members' states.

use maud::{Markup, Render, html};

use super::chart::chart;
use super::size_limits::{
    DIAGNOSTICS_MAX, FINDINGS_MAX, LOG_MAX, SCRIPT_MAX, SECTIONS_MAX, SENTENCE_MAX, TABLE_MAX,
    TIMELINE_MAX, TITLE_MAX, fit, fitting,
};
use super::timeline::{self, Drawing, View};
use super::{badge, left_out, page, titled_table, verdict_class};
use crate::diagnostics::{Diagnostics, Plot, PlotRow, Table};
use crate::record::{Campaign, Finding, Run, Scenario};
use crate::text::{grouped, program, seconds, time_of};

const OVERVIEW_PIXELS_PER_SECOND: f64 = 60.0;
const WIDTH: f64 = 960.0;

/// Returns the page of a run. Its size is limited; the page states how much was omitted.
pub fn failure_page(campaign: &Campaign, scenario: &Scenario, run: &Run) -> String {
    let body = html! {
        p { a href="index.html" { "all runs" } }
        h1 { (scenario.name) " · seed " (run.seed) " " (badge(run.verdict)) }
        p.faint { (fit(&scenario.about, SENTENCE_MAX)) }
        (verdict(campaign, run))
        @if let Some(diagnostics) = &run.story {
            (shrunk(diagnostics))
            @if !diagnostics.plot.rows.is_empty() { (plot(&diagnostics.plot)) }
            (timelines(diagnostics))
            @for one in &diagnostics.charts { (chart(one)) }
            @if !diagnostics.log.is_empty() { (log(&diagnostics.log)) }
            @for section in diagnostics.sections.iter().take(SECTIONS_MAX) {
                (table(&fit(&section.title, TITLE_MAX), &section.table))
                p.faint { (fit(&section.note, TITLE_MAX)) }
            }
            (left_out(diagnostics.sections.len().saturating_sub(SECTIONS_MAX), "further tables"))
            @if let Some(then) = &diagnostics.members_then {
                @let title = format!("Members at {} s, at the time of the finding", seconds(then.at_us));
                (table(&title, &then.table))
            }
            (table("Members at the end", &diagnostics.members))
            (table("Assumptions of this run", &diagnostics.ledger))
            (table("Statistics", &statistics(run, diagnostics)))
            @if !diagnostics.script.is_empty() { (script(&diagnostics.script)) }
        }
    };
    page(&format!("{} seed {}", scenario.name, run.seed), &body)
}

fn verdict(campaign: &Campaign, run: &Run) -> Markup {
    let shown = fitting(run.findings.iter().map(finding), FINDINGS_MAX);
    html! {
        .verdict.(verdict_class(run.verdict)) {
            @if let Some(first) = shown.first() { (first) }
            @if shown.len() > 1 {
                details {
                    summary {
                        (grouped(run.findings.len() as u64 - 1)) " later finding"
                        @if run.findings.len() > 2 { "s" }
                        ", which may follow from this one"
                    }
                    @for later in &shown[1..] { (later) }
                }
            }
            (left_out(run.findings.len() - shown.len(), "further findings"))
            p.faint { "Replay:" }
            pre { (fit(&run.replay, SENTENCE_MAX)) }
            @if let Some(program) = program(campaign, run) { p.faint { (fit(&program, SENTENCE_MAX)) } }
        }
    }
}

fn finding(finding: &Finding) -> Markup {
    html! {
        p {
            b { (fit(&finding.checker, SENTENCE_MAX)) }
            @if !finding.rule.is_empty() { ". Broken rule: " (fit(&finding.rule, SENTENCE_MAX)) }
        }
        p { (fit(&finding.message, 4 * SENTENCE_MAX)) }
        @if let Some(when) = finding.when { p.faint { (time_of(when)) } }
        @if !finding.details.is_empty() { pre { (fit(&finding.details.join("\n"), 4 * SENTENCE_MAX)) } }
    }
}

fn shrunk(diagnostics: &Diagnostics) -> Markup {
    html! {
        @if let Some(shrunk) = &diagnostics.shrunk {
            h2 { "Shrunk script" }
            p {
                // The leading `./` keeps a browser from reading the path as a URL with a scheme.
                a href={ "./" (fit(&shrunk.script, SENTENCE_MAX)) } { "This script" }
                " reproduces the finding with seed " (shrunk.seed) "."
            }
            pre { "before: " (fit(&shrunk.before, TITLE_MAX)) "\nafter:  " (fit(&shrunk.after, TITLE_MAX)) }
            (table("Faults of the shrunk script", &shrunk.faults))
        } @else if let Some(command) = &diagnostics.shrink_command {
            p.faint { "Find a small script and the necessary faults:" }
            pre { (fit(command, SENTENCE_MAX)) }
        }
    }
}

/// The table of events that led to the finding. If not all rows fit, rows with evidence have priority.
fn plot(plot: &Plot) -> Markup {
    let mut order: Vec<usize> = (0..plot.rows.len()).collect();
    order.sort_by_key(|at| !plot.rows[*at].is_witness);
    let (mut room, mut rows) = (DIAGNOSTICS_MAX, vec![None; order.len()]);
    for at in order {
        let row = plot_row(&plot.rows[at]);
        if let Some(left) = room.checked_sub(row.0.len()) {
            (room, rows[at]) = (left, Some(row));
        }
    }
    let dropped = rows.iter().filter(|row| row.is_none()).count();
    let more = usize::try_from(plot.left_out).unwrap_or(usize::MAX).saturating_add(dropped);
    html! {
        h2 { "Events that led to the finding" }
        .scroll.plot {
            table {
                thead { tr { th.number { "s" } @for actor in &plot.actors { th { (fit(actor, TITLE_MAX)) } } } }
                tbody { @for row in rows.iter().flatten() { (row) } }
            }
        }
        p.faint { "Highlighted rows are evidence." }
        (left_out(more, "other events near it"))
    }
}

fn plot_row(row: &PlotRow) -> Markup {
    html! {
        tr class=[row.is_witness.then_some("seen")] {
            td.number { (seconds(row.at_us)) }
            @for cell in &row.cells { td { (fit(cell, TITLE_MAX)) } }
        }
        "\n"
    }
}

fn timelines(diagnostics: &Diagnostics) -> Markup {
    let zoomed = diagnostics.focus.map(|(from, to)| {
        let view = View { window: from..to.max(from + 1), width: WIDTH, tint: None };
        (from, to, timeline::draw(&diagnostics.timeline, &view, TIMELINE_MAX))
    });
    // The two timelines share one byte budget. The timeline of the whole run gets what the zoomed-in one leaves.
    let used = zoomed.as_ref().map_or(0, |(.., drawing)| drawing.svg.0.len().min(TIMELINE_MAX));
    let end = diagnostics.timeline.end_us.max(1);
    let width = (end as f64 / 1e6 * OVERVIEW_PIXELS_PER_SECOND).clamp(WIDTH, 12_000.0);
    let view = View { window: 0..end, width, tint: diagnostics.focus };
    html! {
        @if let Some((from, to, drawing)) = &zoomed {
            h2 { "Around the finding: " (seconds(*from)) " s to " (seconds(*to)) " s" }
            (figure(drawing))
        }
        h2 { "The whole run" }
        (figure(&timeline::draw(&diagnostics.timeline, &view, 2 * TIMELINE_MAX - used)))
        @for what in &diagnostics.left_out { p.faint { "Left out: " (fit(what, SENTENCE_MAX)) "." } }
        (timeline::legend())
        p.faint { "Hover over a shape for its details." }
    }
}

fn figure(drawing: &Drawing) -> Markup {
    html! {
        .scroll { (drawing.svg) }
        (left_out(drawing.covered, "shapes hidden by others"))
        (left_out(drawing.dropped, "shapes that do not fit on this page"))
    }
}

/// If the log excerpt is too long, its first lines are dropped, because the last lines are closer to the finding.
fn log(log: &[String]) -> Markup {
    let last_first = log.iter().rev().map(|line| (fit(line, SENTENCE_MAX) + "\n").render());
    let lines = fitting(last_first, LOG_MAX);
    html! {
        h2 { "Events around the finding" }
        pre { @for line in lines.iter().rev() { (line) } }
        (left_out(log.len() - lines.len(), "lines before them"))
    }
}

fn script(script: &str) -> Markup {
    let shown = fit(script, SCRIPT_MAX);
    let what = html! { "bytes of the script; the replay command and " code { "show" } " use the whole script" };
    html! {
        h2 { "The run as a script" }
        pre { (shown) }
        // `shown` includes the three-byte ellipsis of a truncated script, so the count is too low by three.
        (left_out(script.len().saturating_sub(shown.len()), what))
    }
}

fn table(title: &str, table: &Table) -> Markup {
    let row = |cells: &Vec<String>| {
        html! { tr { @for cell in cells { td { code { (fit(cell, SENTENCE_MAX)) } } } } "\n" }
    };
    let rows = fitting(table.rows.iter().map(row), TABLE_MAX);
    let head = html! { @for column in &table.columns { th { (fit(column, SENTENCE_MAX)) } } };
    html! {
        @if !table.rows.is_empty() { (titled_table(title, &head, &html! { @for row in &rows { (row) } })) }
        (left_out(table.rows.len() - rows.len(), "rows"))
    }
}

fn statistics(run: &Run, diagnostics: &Diagnostics) -> Table {
    let mut rows: Vec<Vec<String>> = vec![vec!["real seconds".into(), seconds(run.wall_us)]];
    if run.simulated_us > 0 {
        rows.push(vec!["simulated seconds".into(), seconds(run.simulated_us)]);
        rows.push(vec!["event hash".into(), run.digest.clone()]);
    }
    rows.extend(
        diagnostics.statistics.iter().map(|(name, value)| vec![name.clone(), value.clone()]),
    );
    Table { columns: vec!["statistic".into(), "value".into()], rows }
}
