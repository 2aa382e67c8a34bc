//! Tracks the compacted revision, which only grows.
//!
//! A compaction creates no revision, so its exact place in the order of operations is unknown. It
//! takes effect at some moment between its call and its response.

use std::collections::BTreeMap;

use crate::checker::running_maximum::{RunningMaximum, Step};
use crate::history::{Event, History, Micros, Operation, Outcome, Request};

/// An upper and a lower bound for the compacted revision at each time.
#[derive(Debug)]
pub struct Compactions {
    possible: RunningMaximum<()>,
    certain: RunningMaximum<()>,
    /// The earliest time at which a compaction may have taken effect, by its revision.
    earliest: BTreeMap<i64, Micros>,
}

impl Compactions {
    pub fn new(history: &History, operations: &[Operation<'_>]) -> Self {
        let (mut possible, mut certain) = (Vec::new(), Vec::new());
        for operation in operations {
            let Request::Compact(compact) = operation.request else { continue };
            let step = |time| Step { time, value: compact.revision, source: () };
            match operation.outcome {
                Outcome::Ok(_) => {
                    possible.push(step(operation.call));
                    certain.extend(operation.end.map(step));
                }
                Outcome::Info(_) => possible.push(step(operation.call)),
                Outcome::Fail(_) => {}
            }
        }
        for event in &history.events {
            if let Event::CompactedAt { time, revision, .. } | Event::Began { time, revision } =
                event
            {
                let step = Step { time: *time, value: *revision, source: () };
                possible.push(step);
                certain.push(step);
            }
        }
        let mut earliest = BTreeMap::new();
        for Step { time, value, .. } in &possible {
            let known: &mut Micros = earliest.entry(*value).or_insert(*time);
            *known = (*known).min(*time);
        }
        let (possible, certain) = (RunningMaximum::new(possible), RunningMaximum::new(certain));
        Self { possible, certain, earliest }
    }

    /// Whether a compaction to exactly this revision may have taken effect by this time.
    pub fn may_include(&self, revision: i64, time: Micros) -> bool {
        self.earliest.get(&revision).is_some_and(|earliest| *earliest <= time)
    }

    /// The highest revision that may have been compacted by this time; -1 if there is none.
    pub fn possible_by(&self, time: Micros) -> i64 {
        self.possible.by(time).map_or(-1, |step| step.value)
    }

    /// The highest revision that was certainly compacted before this time; -1 if there is none.
    pub fn certain_before(&self, time: Micros) -> i64 {
        self.certain.before(time).map_or(-1, |step| step.value)
    }
}
