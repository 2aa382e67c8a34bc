//! A report as one HTML file with inline SVG plots and no scripts.

use maud::{Markup, html};

use super::printable;
use super::ratios::{Row, number};
use super::summary::{EXPLANATION, Summary, Table, is_numeric};
use crate::cases::Target;

const STYLE: &str = include_str!("page.css");
const TITLE: &str = "detcd beside etcd";
const LEGEND: &str = "The plots have a logarithmic axis. Each dot is one round, and the bar is the median. \
    The shaded area meets the target.";
const PLOT_WIDTH: f64 = 280.0;
/// The ratios at the left and right edge of a plot. A ratio beyond an edge is drawn on that edge.
const AXIS: [f64; 2] = [0.02, 200.0];
const TICKS: [f64; 8] = [0.03, 0.1, 0.3, 1.0, 3.0, 10.0, 30.0, 100.0];

pub(super) fn page(summary: &Summary<'_>) -> String {
    let body = html! {
        h1 { (TITLE) }
        p { strong { (summary.headline()) } }
        p { (EXPLANATION) }
        p { (LEGEND) }
        @for overview in summary.tables() { h2 { (printable(&overview.title)) } (table(&overview)) }
        h2 { "All metrics" }
        @for case in summary.details() { details { summary { (printable(&case.title)) } (table(&case)) } }
    };
    reports::html_document(TITLE, STYLE, &body)
}

fn table(table: &Table<'_>) -> Markup {
    let class = |column: &str| match column {
        "metric" | "spread" | "target" | "result" => "short",
        _ if is_numeric(column) => "number",
        _ => "text",
    };
    let labels = html! { @for tick in TICKS { text x=(format!("{:.1}", x(tick))) y="18" { (tick.to_string()) } } };
    html! {
        .scroll tabindex="0" {
            table {
                tr {
                    @for column in &table.columns { th class=(class(column)) { (column) } }
                    @if table.lines.iter().any(|(_, row)| row.is_some()) {
                        th.plot { (svg("plot of the ratios", &labels)) }
                    }
                }
                @for (cells, row) in &table.lines {
                    "\n"
                    tr {
                        @for (column, cell) in table.columns.iter().zip(cells) {
                            td class=(if *column == "result" { cell } else { class(column) }) { (printable(cell)) }
                        }
                        @if let Some(row) = row { td.plot.(row.result()) { (plot(row)) } }
                    }
                }
            }
        }
    }
}

fn plot(row: &Row) -> Markup {
    let Some(median) = row.ratio() else { return Markup::default() };
    let goal = match row.target {
        Some(Target::AtMost(limit)) => Some((0.0, x(limit))),
        Some(Target::AtLeast(limit)) => Some((x(limit), PLOT_WIDTH)),
        Some(Target::DetcdAtMost(_)) | None => None,
    };
    let shapes = html! {
        @if let Some((from, to)) = goal { path.goal d=(format!("M{from:.1} 0v28H{to:.1}V0")) {} }
        path.parity d=(format!("M{:.1} 0v28", x(1.0))) {}
        @for ratio in &row.ratios { circle cx=(format!("{:.1}", x(*ratio))) cy="14" r="3.5" {} }
        path.median d=(format!("M{:.1} 5v18", x(median))) {}
    };
    svg(&row.ratios.iter().copied().map(number).collect::<Vec<_>>().join(", "), &shapes)
}

fn svg(title: &str, shapes: &Markup) -> Markup {
    html! { svg role="img" width=(PLOT_WIDTH) height="28" { title { (title) } (shapes) } }
}

fn x(ratio: f64) -> f64 {
    let [left, right] = AXIS;
    (ratio.clamp(left, right) / left).log(right / left) * PLOT_WIDTH
}
