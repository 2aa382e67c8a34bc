//! Draws the bars and marks of one timeline lane as SVG, within a byte budget.

use std::collections::BTreeMap;

use maud::html;

use super::px;
use super::size_limits::{TITLE_MAX, fit};
use super::stack::Stack;
use super::timeline::{Place, View};
use crate::diagnostics::{Bar, Lane, LaneGroup, Mark, Tone};

/// A shape is drawn only if it ends at least this many pixels after the previous shape of the same colour. Closer
/// shapes would look like one.
const NEAR: f64 = 1.0;
/// Minimum width of a bar in pixels, so that every bar is visible.
const BAR_MIN: f64 = 1.2;

#[derive(Debug, Clone)]
struct Shape {
    is_witness: bool,
    svg: String,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Shapes {
    list: Vec<Shape>,
    /// The number of shapes that are not drawn, because an earlier shape of the same colour hides them.
    pub(super) covered: usize,
    /// The right edge of the last drawn shape of each colour and row.
    ends: BTreeMap<(&'static str, usize), f64>,
}

impl Shapes {
    /// The shapes of a lane within the view.
    pub(super) fn of(lane: &Lane, place: &Place, view: &View, end_us: u64) -> Self {
        let mut shapes = Self::default();
        for (bar, row) in shown(lane, view, end_us).into_iter().zip(&place.stack.rows) {
            let Some(row) = *row else { continue };
            let (_, right) = extent(bar, view, end_us);
            shapes.add(bar.tone, row, right, || draw_bar(bar, place.row(row), view, end_us));
        }
        shapes.ends.clear();
        for mark in lane.marks.iter().filter(|mark| view.shows(mark.at_us, mark.at_us)) {
            shapes.add(mark.tone, 0, view.x(mark.at_us), || draw_mark(mark, place.row(0), view));
        }
        shapes
    }

    /// Draws a shape only if it ends visibly after the previous shape of the same colour and row. Evidence of the
    /// violation is always drawn.
    fn add(&mut self, tone: Tone, row: usize, right: f64, draw: impl FnOnce() -> String) {
        let (key, is_witness) = ((tone.class(), row), tone == Tone::Witness);
        if !is_witness && self.ends.get(&key).is_some_and(|end| right < end + NEAR) {
            self.covered += 1;
        } else {
            self.ends.insert(key, right);
            self.list.push(Shape { is_witness, svg: draw() });
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.list.iter().map(|shape| shape.svg.len()).sum()
    }

    /// Writes as many shapes as fit into `room` bytes and returns how many were dropped. Shapes that are evidence of
    /// the violation have priority. The other shapes are thinned out evenly.
    pub(super) fn write(&self, out: &mut String, room: usize) -> usize {
        let bytes = |is_witness| -> usize {
            let these = self.list.iter().filter(|shape| shape.is_witness == is_witness);
            these.map(|shape| shape.svg.len()).sum()
        };
        let for_others = room.saturating_sub(bytes(true));
        let all_others = bytes(false);
        let (mut witnesses, mut others, mut passed, mut dropped) = (0, 0, 0, 0);
        for shape in &self.list {
            let size = shape.svg.len();
            // Evidence of the violation may use the whole byte budget. For all other shapes, the limit grows as the
            // loop advances. So shapes are dropped evenly along the lane, instead of only at its end.
            let (used, limit) = if shape.is_witness {
                (&mut witnesses, room)
            } else {
                passed += size;
                let part = passed as u128 * for_others as u128 / all_others as u128;
                (&mut others, usize::try_from(part).unwrap_or(usize::MAX))
            };
            if *used + size <= limit {
                *used += size;
                out.push_str(&shape.svg);
            } else {
                dropped += 1;
            }
        }
        dropped
    }
}

/// The bars of a lane within the view.
pub(super) fn shown<'a>(lane: &'a Lane, view: &View, end_us: u64) -> Vec<&'a Bar> {
    let is_shown = |bar: &&Bar| view.shows(bar.from_us, bar.to_us.unwrap_or(end_us));
    lane.bars.iter().filter(is_shown).collect()
}

/// Assigns a row to each bar of a lane. Only faults and findings get several rows, because they overlap in time. Other
/// bars are sequential, or are meant to cover earlier ones.
pub(super) fn stack(lane: &Lane, view: &View, end_us: u64) -> Stack {
    let bars = shown(lane, view, end_us);
    if !matches!(lane.group, LaneGroup::Finding | LaneGroup::Fault) {
        return Stack::flat(bars.len());
    }
    let extents = bars.into_iter().map(|bar| extent(bar, view, end_us));
    Stack::of(&Vec::from_iter(extents.map(|(left, right)| left..right)))
}

fn extent(bar: &Bar, view: &View, end_us: u64) -> (f64, f64) {
    let left = view.x(bar.from_us);
    (left, view.x(bar.to_us.unwrap_or(end_us)).max(left + BAR_MIN))
}

fn draw_bar(bar: &Bar, (top, height): (f64, f64), view: &View, end_us: u64) -> String {
    let (left, right) = extent(bar, view, end_us);
    let (y, width, height) = (top + 2.0, right - left, height - 4.0);
    let is_open = bar.to_us.is_none();
    let label_width = bar.label.chars().count() as f64 * 6.2 + 6.0;
    let svg = html! {
        rect class=(bar.tone.class()) x=(px(left)) y=(px(y)) width=(px(width)) height=(px(height)) rx="2"
            fill-opacity=[is_open.then_some(".45")] stroke-dasharray=[is_open.then_some("3 2")] {
            title { (fit(&bar.title, TITLE_MAX)) }
        }
        @if !bar.label.is_empty() && width > label_width {
            text."in" x=(px(left + 3.0)) y=(px(y + height / 2.0 + 3.5)) { (fit(&bar.label, TITLE_MAX)) }
        }
        "\n"
    };
    svg.0
}

fn draw_mark(mark: &Mark, (top, height): (f64, f64), view: &View) -> String {
    let radius = if mark.tone == Tone::Witness { 5 } else { 3 };
    let svg = html! {
        circle class=(mark.tone.class()) cx=(px(view.x(mark.at_us))) cy=(px(top + height / 2.0)) r=(radius) {
            title { (fit(&mark.title, TITLE_MAX)) }
        }
        "\n"
    };
    svg.0
}
