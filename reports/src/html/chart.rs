//! Draws charts as inline SVG.

use maud::{Markup, html};

use super::{px, svg};
use crate::chart::{Chart, ChartLine};
use crate::text::grouped;

const WIDTH: f64 = 1_020.0;
const HEIGHT: f64 = 150.0;
/// The width of the y-axis labels in pixels.
const MARGIN: f64 = 90.0;
const HEAD: f64 = 8.0;
const FOOT: f64 = 22.0;
/// Number of line colours; further lines reuse them.
const COLOURS: usize = 5;
/// Maximum number of points per line; longer lines are downsampled by `thinned`.
const POINTS_MAX: usize = 500;

pub(super) fn chart(chart: &Chart) -> Markup {
    html! {
        h2 { (chart.title) }
        .scroll { (svg(WIDTH, HEIGHT, &chart.title, &draw(chart))) }
        .legend {
            @for (number, line) in chart.lines.iter().enumerate() {
                span { i class={ "line-" (number % COLOURS) } {} (line.name) }
            }
        }
    }
}

fn draw(chart: &Chart) -> Markup {
    let last = |line: &ChartLine| line.points.last().map_or(0, |(at, _)| *at);
    let end_us = chart.lines.iter().map(last).max().unwrap_or(0).max(1);
    let values = chart.lines.iter().flat_map(|line| &line.points).filter_map(|(_, value)| *value);
    let highest = values.fold(0.0, f64::max);
    // Omits the limit if it is far above the data, because scaling the y-axis to it would flatten the lines.
    let limit = chart.limit.filter(|limit| *limit < 3.0 * highest);
    let top = round_up(limit.map_or(highest, |limit| limit.max(highest)));
    let x = |at_us: u64| MARGIN + (WIDTH - MARGIN - 8.0) * at_us as f64 / end_us as f64;
    let y = |value: f64| HEAD + (HEIGHT - HEAD - FOOT) * (1.0 - value / top);
    let level = |class: &str, value: f64| {
        html! { line class=(class) x1=(MARGIN) x2=(WIDTH - 8.0) y1=(px(y(value))) y2=(px(y(value))) {} }
    };
    let path = |line: &ChartLine| {
        let (mut path, mut is_open) = (String::new(), false);
        for (at_us, value) in thinned(&line.points) {
            if let Some(value) = value {
                let command = if is_open { 'L' } else { 'M' };
                path += &format!("{command}{:.1} {:.1}", x(at_us), y(value));
            }
            is_open = value.is_some();
        }
        path
    };
    html! {
        @for value in [0.0, top / 2.0, top] {
            (level("grid", value))
            text.axis text-anchor="end" x=(MARGIN - 6.0) y=(px(y(value) + 4.0)) { (number(value)) }
        }
        @for (part, anchor) in (0..).zip(["start", "middle", "middle", "middle", "end"]) {
            @let at_us = end_us / 4 * part;
            text.axis text-anchor=(anchor) x=(px(x(at_us))) y=(HEIGHT - 6.0) {
                (grouped(at_us / 1_000_000)) " s"
            }
        }
        @if let Some(limit) = limit { (level("limit", limit)) }
        @for (number, line) in chart.lines.iter().enumerate() {
            path class={ "line-" (number % COLOURS) } d=(path(line)) {}
        }
    }
}

/// Downsamples a line to at most `POINTS_MAX` points. Keeps the maximum of each group of points, so that peaks stay
/// visible.
fn thinned(points: &[(u64, Option<f64>)]) -> impl Iterator<Item = (u64, Option<f64>)> {
    let size = points.len().div_ceil(POINTS_MAX).max(1);
    points.chunks(size).filter_map(|neighbours| {
        let (at, _) = neighbours.first()?;
        let highest = neighbours.iter().filter_map(|(_, value)| *value).reduce(f64::max);
        Some((*at, highest))
    })
}

/// Rounds up to one significant digit, for the top of the y-axis.
fn round_up(value: f64) -> f64 {
    if value <= 0.0 {
        return 1.0;
    }
    let unit = 10_f64.powf(value.log10().floor());
    (value / unit).ceil() * unit
}

fn number(value: f64) -> String {
    if value >= 10.0 || value == 0.0 { grouped(value as u64) } else { format!("{value:.3}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scale_ends_at_a_round_number() {
        assert_eq!([0.0, 7.0, 41.0, 1_200.0].map(round_up), [1.0, 7.0, 50.0, 2_000.0]);
    }

    #[test]
    fn downsampling_keeps_gaps_and_peaks() {
        let mut points: Vec<(u64, Option<f64>)> = (0..5_000).map(|at| (at, Some(1.0))).collect();
        points[777].1 = Some(9.0);
        points[2_000..2_100].iter_mut().for_each(|point| point.1 = None);
        let thin: Vec<(u64, Option<f64>)> = thinned(&points).collect();
        assert!(thin.len() <= POINTS_MAX && thin.iter().any(|(_, value)| *value == Some(9.0)));
        let line = ChartLine { name: "<member>".to_owned(), points };
        let chart = Chart { title: "memory".to_owned(), limit: Some(10.0), lines: vec![line] };
        let body = self::chart(&chart).0;
        assert_eq!(body.matches('M').count(), 2, "the gap splits the line in two");
        assert!(body.contains("&lt;member&gt;") && body.contains("class=\"limit\""));
    }
}
