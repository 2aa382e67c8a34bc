//! Trims the details of a failed run to a size limit, beginning with the parts farthest from the finding.
//!
//! Timeline shapes (bars and marks) that would be hidden behind other shapes are removed first. The shapes of faults
//! and members, and the evidence of the violation, are removed last.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::diagnostics::{Diagnostics, LaneGroup, Tone};

/// Size limit for all shapes of a timeline, in bytes of JSON. This is roughly what fits on a page.
const SHAPES_MAX: usize = 200_000;
/// Size limit in bytes for the run's scenario script. `cargo sim -- show` prints the whole script.
const SCRIPT_MAX: usize = 60_000;
const LOG_MAX: usize = 60_000;
/// Shapes closer than this many microseconds look like one shape on the page.
const PIXEL_US: u64 = 1_000_000 / 60;

/// The priority of a shape when a timeline is trimmed, from highest to lowest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Worth {
    Witness,
    /// The shape is in a finding, fault or member lane, and so gives the context for the client operations.
    Frame,
    Near,
    Far,
    /// The shape would be hidden behind another shape of the same colour.
    Covered,
}

struct Shape {
    worth: Worth,
    distance: u64,
    bytes: usize,
    lane: usize,
    /// The shape's index in its lane, counting first the bars and then the marks.
    place: usize,
}

impl Diagnostics {
    /// Trims the timeline, log and script to their size limits, and notes the omissions in `left_out`. A second call
    /// changes nothing.
    pub fn trim(&mut self) {
        self.trim_shapes(SHAPES_MAX);
        let lines = trim_lines(&mut self.log, LOG_MAX);
        self.note(lines, "earlier log lines");
        let end = self.script.floor_char_boundary(SCRIPT_MAX);
        let bytes = self.script.len() - end;
        self.script.truncate(end);
        self.note(bytes, "bytes at the end of the script, which `show` prints in full");
    }

    fn note(&mut self, count: usize, what: &str) {
        if count > 0 {
            self.left_out.push(format!("{what} ({})", crate::text::grouped(count as u64)));
        }
    }

    fn trim_shapes(&mut self, shapes_max: usize) {
        let mut shapes = self.shapes();
        if shapes.iter().map(|shape| shape.bytes).sum::<usize>() <= shapes_max {
            return;
        }
        shapes.sort_by_key(|shape| (shape.worth, shape.distance));
        let mut room = shapes_max;
        let fits = |shape: &&Shape| {
            room = room.saturating_sub(shape.bytes);
            room > 0
        };
        let kept = shapes.iter().take_while(fits).count();
        let lanes = &mut self.timeline.lanes;
        let mut stays: Vec<Vec<bool>> =
            lanes.iter().map(|lane| vec![false; lane.bars.len() + lane.marks.len()]).collect();
        for shape in &shapes[..kept] {
            stays[shape.lane][shape.place] = true;
        }
        for (lane, stays) in lanes.iter_mut().zip(stays) {
            let mut stays = stays.into_iter();
            lane.bars.retain(|_| stays.next().unwrap_or(true));
            lane.marks.retain(|_| stays.next().unwrap_or(true));
        }
        self.note(shapes.len() - kept, &what(&shapes[kept..]));
    }

    fn shapes(&self) -> Vec<Shape> {
        let end = self.timeline.end_us;
        let (from, to) = self.focus.unwrap_or((end, end));
        let mut shapes = Vec::new();
        for (number, lane) in self.timeline.lanes.iter().enumerate() {
            let is_frame = !matches!(lane.group, LaneGroup::Client | LaneGroup::Watch);
            // For each colour, the time at which its last visible shape ends.
            let mut drawn: BTreeMap<&str, u64> = BTreeMap::new();
            let mut shape = |begin: u64, last: u64, tone: Tone, bytes: usize, place: usize| {
                let distance = begin.saturating_sub(to).max(from.saturating_sub(last));
                let is_covered = drawn.get(tone.class()).is_some_and(|end| last < end + PIXEL_US);
                if !is_covered {
                    drawn.insert(tone.class(), last);
                }
                let worth = match tone {
                    Tone::Witness => Worth::Witness,
                    _ if is_frame => Worth::Frame,
                    _ if distance == 0 => Worth::Near,
                    _ if is_covered => Worth::Covered,
                    _ => Worth::Far,
                };
                shapes.push(Shape { worth, distance, bytes, lane: number, place });
            };
            for (place, bar) in lane.bars.iter().enumerate() {
                shape(bar.from_us, bar.to_us.unwrap_or(end), bar.tone, written(bar), place);
            }
            for (place, mark) in lane.marks.iter().enumerate() {
                shape(mark.at_us, mark.at_us, mark.tone, written(mark), lane.bars.len() + place);
            }
        }
        shapes
    }
}

/// Describes the removed shapes, so that a gap in a lane is not mistaken for inactivity.
fn what(cut: &[Shape]) -> String {
    let seen = cut.iter().filter(|shape| shape.worth < Worth::Covered);
    match seen.map(|shape| shape.distance).min() {
        Some(0) => "client and watch events, including some near the finding".to_owned(),
        Some(distance) => format!(
            "events at least {} s outside the window around the finding",
            crate::text::seconds(distance)
        ),
        None => "shapes hidden by others of the same colour".to_owned(),
    }
}

/// The size of a shape as JSON, with the comma after it.
fn written(shape: &impl Serialize) -> usize {
    serde_json::to_string(shape).map_or(0, |text| text.len() + 1)
}

/// Keeps the last lines, which are closest to the finding, and returns how many were removed.
fn trim_lines(lines: &mut Vec<String>, bytes_max: usize) -> usize {
    let mut used = 0;
    let fits = |line: &&String| {
        used += line.len();
        used <= bytes_max
    };
    let kept = lines.iter().rev().take_while(fits).count();
    let cut = lines.len() - kept;
    lines.drain(..cut);
    cut
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnostics::{Bar, Lane, Mark, Timeline};

    const SECOND: u64 = 1_000_000;

    fn bar(from_us: u64, tone: Tone) -> Bar {
        let title = format!("operation at {from_us}");
        Bar { from_us, to_us: Some(from_us + 1_000), tone, label: String::new(), title }
    }

    fn lane(group: LaneGroup, bars: Vec<Bar>) -> Lane {
        let marks = vec![Mark { at_us: 1, tone: Tone::Quiet, title: "started".to_owned() }];
        Lane { group, name: String::new(), bars, marks }
    }

    /// A run of one minute, with an operation every millisecond and a finding in the middle.
    fn diagnostics() -> Diagnostics {
        let busy = (0..60_000).map(|at| bar(at * 1_000, Tone::Good)).collect();
        let lanes = vec![
            lane(LaneGroup::Fault, vec![bar(SECOND, Tone::Fault)]),
            lane(LaneGroup::Client, busy),
            lane(LaneGroup::Client, vec![bar(2 * SECOND, Tone::Witness)]),
        ];
        let timeline = Timeline { end_us: 60 * SECOND, lanes };
        Diagnostics {
            timeline,
            focus: Some((30 * SECOND, 30 * SECOND + 500_000)),
            ..Diagnostics::default()
        }
    }

    #[test]
    fn trimming_keeps_shapes_near_the_finding_and_counts_the_rest() {
        let mut diagnostics = diagnostics();
        diagnostics.trim();
        let size = serde_json::to_vec(&diagnostics).unwrap().len();
        assert!(size < SHAPES_MAX + 2_000, "{size} bytes");
        let [fault, busy, witness] = &diagnostics.timeline.lanes[..] else {
            panic!("three lanes stay")
        };
        assert_eq!((fault.bars.len(), fault.marks.len()), (1, 1));
        assert_eq!(witness.bars.len(), 1);
        let near = busy.bars.iter().filter(|bar| bar.from_us.abs_diff(30 * SECOND) <= 500_000);
        assert!(near.count() > 500, "all bars near the finding are kept");
        assert!(busy.bars.is_sorted_by_key(|bar| bar.from_us));
        let left = 60_000 - busy.bars.len() + 2 - busy.marks.len() - witness.marks.len();
        let [note] = &diagnostics.left_out[..] else { panic!("{:?}", diagnostics.left_out) };
        assert!(note.ends_with(&format!("({})", crate::text::grouped(left as u64))), "{note}");
        let once = diagnostics.clone();
        diagnostics.trim();
        assert_eq!(diagnostics, once);
    }

    #[test]
    fn hidden_shapes_are_trimmed_before_distant_ones() {
        let mut diagnostics = diagnostics();
        diagnostics.trim_shapes(500_000);
        // Operations are 1 ms apart and a pixel covers about 17 ms. Outside the window around the finding, only one
        // operation per pixel must be kept.
        let far = |bar: &&Bar| bar.from_us < 29 * SECOND;
        let seen = diagnostics.timeline.lanes[1].bars.iter().filter(far).count();
        assert!((1_000..2_000).contains(&seen), "{seen}");
    }

    #[test]
    fn a_diagnostics_within_the_limits_is_not_trimmed() {
        let mut diagnostics = diagnostics();
        diagnostics.timeline.lanes[1].bars.truncate(9);
        diagnostics.log = vec!["1.000 something".to_owned(); 100];
        diagnostics.script = "members 3\n".to_owned();
        let whole = diagnostics.clone();
        diagnostics.trim();
        assert_eq!(diagnostics, whole);
    }

    #[test]
    fn a_long_script_loses_its_end_and_a_long_log_its_beginning() {
        let lines = (0..9_000).map(|line| format!("{line} something happened")).collect();
        let script = "\u{20AC}".repeat(90_000);
        let mut diagnostics = Diagnostics { log: lines, script, ..Diagnostics::default() };
        diagnostics.trim();
        assert!(
            diagnostics.script.len() <= SCRIPT_MAX && diagnostics.script.len() > SCRIPT_MAX - 3
        );
        assert_eq!(diagnostics.log.last().map(String::as_str), Some("8999 something happened"));
        assert_eq!(diagnostics.left_out.len(), 2, "{:?}", diagnostics.left_out);
    }
}
