//! A report as one HTML file with inline SVG plots and no scripts.

use super::printable;
use super::ratios::{Row, number};
use super::summary::{EXPLANATION, Summary, Table, is_numeric};
use crate::cases::Target;

const STYLE: &str = include_str!("page.css");
const LEGEND: &str = "The plots have a logarithmic axis. Each dot is one round, and the bar is the median. \
    The shaded area meets the target.";
const PLOT_WIDTH: f64 = 280.0;
/// The ratios at the left and right edge of a plot. A ratio beyond an edge is drawn on that edge.
const AXIS: [f64; 2] = [0.02, 200.0];
const TICKS: [f64; 8] = [0.03, 0.1, 0.3, 1.0, 3.0, 10.0, 30.0, 100.0];

pub(super) fn page(summary: &Summary<'_>) -> String {
    let mut body = String::new();
    for overview in summary.tables() {
        body += &format!("<h2>{}</h2>\n{}", escape(&overview.title), table(&overview));
    }
    body += "<h2>All metrics</h2>\n";
    for case in summary.details() {
        let title = escape(&case.title);
        body += &format!("<details><summary>{title}</summary>\n{}</details>\n", table(&case));
    }
    format!(
        "<!DOCTYPE html>\n<html lang='en'>\n<meta charset='utf-8'>\n\
         <meta name='viewport' content='width=device-width, initial-scale=1'>\n\
         <title>detcd beside etcd</title>\n<style>\n{STYLE}</style>\n<main>\n<h1>detcd beside etcd</h1>\n\
         <p><strong>{}</strong></p>\n<p>{EXPLANATION}</p>\n<p>{LEGEND}</p>\n{body}</main>\n</html>\n",
        summary.headline()
    )
}

fn table(table: &Table<'_>) -> String {
    let class = |column: &str| match column {
        "metric" | "spread" | "target" | "result" => "short",
        _ if is_numeric(column) => "number",
        _ => "text",
    };
    let mut html = String::from("<div class='scroll' tabindex='0'><table>\n<tr>");
    for column in &table.columns {
        html += &format!("<th class='{}'>{column}</th>", class(column));
    }
    if table.lines.iter().any(|(_, row)| row.is_some()) {
        let labels = TICKS.map(|tick| format!("<text x='{:.1}' y='18'>{tick}</text>", x(tick)));
        html += &format!("<th class='plot'>{}</th>", svg("plot of the ratios", &labels.concat()));
    }
    for (cells, row) in &table.lines {
        html += "</tr>\n<tr>";
        for (column, cell) in table.columns.iter().zip(cells) {
            let class = if *column == "result" { cell } else { class(column) };
            html += &format!("<td class='{class}'>{}</td>", escape(cell));
        }
        if let Some(row) = row {
            html += &format!("<td class='plot {}'>{}</td>", row.result(), plot(row));
        }
    }
    html + "</tr>\n</table></div>\n"
}

fn plot(row: &Row) -> String {
    let Some(median) = row.ratio() else { return String::new() };
    let area = |from: f64, to: f64| format!("<path class='goal' d='M{from:.1} 0v28H{to:.1}V0'/>");
    let mut shapes = match row.target {
        Some(Target::AtMost(limit)) => area(0.0, x(limit)),
        Some(Target::AtLeast(limit)) => area(x(limit), PLOT_WIDTH),
        Some(Target::DetcdAtMost(_)) | None => String::new(),
    };
    shapes += &format!("<path class='parity' d='M{:.1} 0v28'/>", x(1.0));
    for ratio in &row.ratios {
        shapes += &format!("<circle cx='{:.1}' cy='14' r='3.5'/>", x(*ratio));
    }
    shapes += &format!("<path class='median' d='M{:.1} 5v18'/>", x(median));
    svg(&row.ratios.iter().copied().map(number).collect::<Vec<_>>().join(", "), &shapes)
}

fn svg(title: &str, shapes: &str) -> String {
    format!("<svg role='img' width='{PLOT_WIDTH}' height='28'><title>{title}</title>{shapes}</svg>")
}

fn x(ratio: f64) -> f64 {
    let [left, right] = AXIS;
    (ratio.clamp(left, right) / left).log(right / left) * PLOT_WIDTH
}

fn escape(text: &str) -> String {
    printable(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
