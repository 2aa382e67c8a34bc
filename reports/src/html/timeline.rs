//! Draws timelines as inline SVG.

use std::ops::Range;

use maud::{Markup, html};

use super::shapes::{self, Shapes};
use super::size_limits::{fit, shares};
use super::stack::Stack;
use super::{px, svg};
use crate::diagnostics::{Lane, LaneGroup, Timeline, Tone};

const NAMES: f64 = 150.0;
const LANE: f64 = 20.0;
const HEAD: f64 = 26.0;
const GAP: f64 = 10.0;
/// The width of a label on the time axis, in pixels.
const LABEL: f64 = 56.0;
/// The height in pixels of a row in a lane with stacked bars.
const ROW: f64 = 17.0;
/// The maximum number of lanes in a timeline. More would not help the reader.
const LANES_MAX: usize = 100;
/// The size limit in bytes for a lane's name, including its SVG markup.
const NAME_BYTES_MAX: usize = 200;

/// The time window of a timeline that is drawn, and its width on the page.
#[derive(Debug, Clone)]
pub(super) struct View {
    pub(super) window: Range<u64>,
    /// The width of the window in pixels.
    pub(super) width: f64,
    /// The start and end of a highlighted time span, in microseconds.
    pub(super) tint: Option<(u64, u64)>,
}

impl View {
    /// The x coordinate of a time.
    pub(super) fn x(&self, at_us: u64) -> f64 {
        let inside = at_us.clamp(self.window.start, self.window.end) - self.window.start;
        let span = (self.window.end - self.window.start).max(1);
        NAMES + self.width * inside as f64 / span as f64
    }

    pub(super) fn shows(&self, from_us: u64, to_us: u64) -> bool {
        from_us <= self.window.end && to_us >= self.window.start
    }
}

#[derive(Debug, Clone)]
pub(super) struct Place {
    top: f64,
    pub(super) stack: Stack,
}

impl Place {
    pub(super) fn row(&self, row: usize) -> (f64, f64) {
        let height = if self.stack.height > 1 { ROW } else { LANE };
        (self.top + row as f64 * height, height)
    }

    fn bottom(&self) -> f64 {
        let (top, height) = self.row(self.stack.height - 1);
        top + height
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Drawing {
    pub(super) svg: Markup,
    /// The number of shapes that are not drawn, because others hide them.
    pub(super) covered: usize,
    /// The number of shapes omitted for lack of space.
    pub(super) dropped: usize,
}

/// Draws the part of a timeline within `view`, in about `room` bytes of SVG.
pub(super) fn draw(timeline: &Timeline, view: &View, room: usize) -> Drawing {
    let mut drawing = Drawing::default();
    let end_us = timeline.end_us;
    let all: Vec<&Lane> =
        timeline.lanes.iter().filter(|lane| is_drawn(lane, view, end_us)).collect();
    let (lanes, more) = all.split_at(all.len().min(LANES_MAX));
    let (places, height) = layout(lanes, view, end_us);
    let mut content = html! {
        @if let Some((from, to)) = view.tint {
            @let span = (view.x(to) - view.x(from)).max(2.0);
            rect.focus x=(px(view.x(from))) y="0" width=(px(span)) height=(height) {}
        }
        (grid(view, height))
    };
    let placed = lanes.iter().zip(&places);
    let shapes: Vec<Shapes> =
        placed.clone().map(|(lane, place)| Shapes::of(lane, place, view, end_us)).collect();
    let wanted: Vec<usize> = shapes.iter().map(Shapes::bytes).collect();
    // Divides the bytes that remain after the grid and the lane names among the lanes.
    let rooms =
        shares(&wanted, room.saturating_sub(content.0.len() + lanes.len() * NAME_BYTES_MAX));
    for (((lane, place), shapes), room) in placed.zip(&shapes).zip(rooms) {
        content.0 += &name(lane, place).0;
        drawing.covered += shapes.covered;
        drawing.dropped += shapes.write(&mut content.0, room);
    }
    drawing.svg = svg(NAMES + view.width + 12.0, height, "timeline", &content);
    drawing.dropped += more.iter().map(|lane| lane.bars.len() + lane.marks.len()).sum::<usize>();
    drawing
}

/// Whether a lane is drawn. Client and watch lanes are hidden if they are empty. Finding, fault and member lanes are
/// always drawn, so that the reader can see that nothing happened in them.
fn is_drawn(lane: &Lane, view: &View, end_us: u64) -> bool {
    matches!(lane.group, LaneGroup::Finding | LaneGroup::Fault | LaneGroup::Member)
        || !shapes::shown(lane, view, end_us).is_empty()
        || lane.marks.iter().any(|mark| view.shows(mark.at_us, mark.at_us))
}

/// The position of each lane, with a gap between groups, and the total height.
fn layout(lanes: &[&Lane], view: &View, end_us: u64) -> (Vec<Place>, f64) {
    let mut y = HEAD;
    let mut last: Option<LaneGroup> = None;
    let mut places = Vec::with_capacity(lanes.len());
    for lane in lanes {
        if last.is_some_and(|group| group != lane.group) {
            y += GAP;
        }
        last = Some(lane.group);
        let place = Place { top: y, stack: shapes::stack(lane, view, end_us) };
        y = place.bottom();
        places.push(place);
    }
    (places, y + 6.0)
}

/// The name of a lane, and the number of its bars that found no free row.
fn name(lane: &Lane, place: &Place) -> Markup {
    let ((top, height), more) = (place.row(0), place.stack.without());
    html! {
        text x="4" y=(px(top + height / 2.0 + 4.0)) {
            (fit(&lane.name, NAME_BYTES_MAX / 2))
            @if more > 0 { ", " (more) " more" }
        }
    }
}

fn grid(view: &View, height: f64) -> Markup {
    let step = tick(view.window.end - view.window.start, view.width);
    let first = view.window.start.div_ceil(step) * step;
    let decimals = if step >= 1_000_000 { 0 } else { 3 };
    html! {
        @for at in (first..=view.window.end).step_by(usize::try_from(step).unwrap_or(usize::MAX)) {
            @let x = view.x(at);
            line.grid x1=(px(x)) y1=(HEAD - 6.0) x2=(px(x)) y2=(height) {}
            // At the right edge, the label goes on the left of its line.
            @let (anchor, shift) = if x + LABEL > NAMES + view.width { ("end", -3.0) } else { ("start", 3.0) };
            text.axis text-anchor=(anchor) x=(px(x + shift)) y="14" {
                (format!("{:.decimals$} s", at as f64 / 1e6))
            }
        }
    }
}

/// The distance between grid lines: a round number of microseconds, about 90 pixels wide.
fn tick(span_us: u64, width: f64) -> u64 {
    let wanted = (span_us as f64 * 90.0 / width.max(90.0)).max(1.0);
    let mut round = (0..).flat_map(|power| [1, 2, 5].map(|factor| factor * 10_u64.pow(power)));
    round.find(|step| *step as f64 >= wanted).expect("the steps grow without end")
}

pub(super) fn legend() -> Markup {
    html! { .legend { @for tone in Tone::ALL { span { i class=(tone.class()) {} (tone.meaning()) } } } }
}

#[cfg(test)]
mod tests {
    use super::tick;

    #[test]
    fn ticks_are_round_and_far_enough_apart() {
        assert_eq!(tick(15_000_000, 1_000.0), 2_000_000);
        assert_eq!(tick(500_000, 1_000.0), 50_000);
        assert_eq!(tick(0, 1_000.0), 1);
    }
}
