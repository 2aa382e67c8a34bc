//! Draws charts as inline SVG.

use super::{Escaped, put};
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

pub(super) fn charts(body: &mut String, charts: &[Chart]) {
    let last = |line: &ChartLine| line.points.last().map_or(0, |(at, _)| *at);
    for chart in charts {
        let end_us = chart.lines.iter().map(last).max().unwrap_or(0).max(1);
        put!(body, "<h2>{}</h2>\n<div class=\"scroll\">\n", Escaped(&chart.title));
        draw(body, chart, end_us);
        body.push_str("</div>\n<div class=\"legend\">");
        for (number, line) in chart.lines.iter().enumerate() {
            let colour = number % COLOURS;
            put!(body, "<span><i class=\"line-{colour}\"></i>{}</span>", Escaped(&line.name));
        }
        body.push_str("</div>\n");
    }
}

fn draw(body: &mut String, chart: &Chart, end_us: u64) {
    let values = chart.lines.iter().flat_map(|line| &line.points).filter_map(|(_, value)| *value);
    let highest = values.fold(0.0, f64::max);
    // Omits the limit if it is far above the data, because scaling the y-axis to it would flatten the lines.
    let limit = chart.limit.filter(|limit| *limit < 3.0 * highest);
    let top = round_up(limit.map_or(highest, |limit| limit.max(highest)));
    let x = |at_us: u64| MARGIN + (WIDTH - MARGIN - 8.0) * at_us as f64 / end_us as f64;
    let y = |value: f64| HEAD + (HEIGHT - HEAD - FOOT) * (1.0 - value / top);
    put!(
        body,
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{WIDTH:.0}\" height=\"{HEIGHT:.0}\" \
         viewBox=\"0 0 {WIDTH:.0} {HEIGHT:.0}\" role=\"img\" aria-label=\"{}\">\n",
        Escaped(&chart.title)
    );
    for part in [0.0, 0.5, 1.0] {
        let (at, left, right) = (y(top * part), MARGIN, WIDTH - 8.0);
        put!(
            body,
            "<line class=\"grid\" x1=\"{left}\" x2=\"{right}\" y1=\"{at:.1}\" y2=\"{at:.1}\"/>\
             <text class=\"axis\" text-anchor=\"end\" x=\"{:.0}\" y=\"{:.1}\">{}</text>\n",
            left - 6.0,
            at + 4.0,
            number(top * part)
        );
    }
    for part in 0..=4 {
        let at_us = end_us / 4 * part;
        let anchor = ["start", "middle", "middle", "middle", "end"][part as usize];
        put!(
            body,
            "<text class=\"axis\" text-anchor=\"{anchor}\" x=\"{:.0}\" y=\"{:.0}\">{} s</text>\n",
            x(at_us),
            HEIGHT - 6.0,
            grouped(at_us / 1_000_000)
        );
    }
    if let Some(limit) = limit {
        let (at, right) = (y(limit), WIDTH - 8.0);
        put!(
            body,
            "<line class=\"limit\" x1=\"{MARGIN}\" x2=\"{right}\" y1=\"{at:.1}\" y2=\"{at:.1}\"/>\n"
        );
    }
    for (number, line) in chart.lines.iter().enumerate() {
        put!(body, "<path class=\"line-{}\" d=\"", number % COLOURS);
        let mut is_open = false;
        for (at_us, value) in thinned(&line.points) {
            if let Some(value) = value {
                let command = if is_open { 'L' } else { 'M' };
                put!(body, "{command}{:.1} {:.1}", x(at_us), y(value));
            }
            is_open = value.is_some();
        }
        body.push_str("\"/>\n");
    }
    body.push_str("</svg>\n");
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
        let mut body = String::new();
        charts(&mut body, &[chart]);
        assert_eq!(body.matches('M').count(), 2, "the gap splits the line in two");
        assert!(body.contains("&lt;member&gt;") && body.contains("class=\"limit\""));
    }
}
