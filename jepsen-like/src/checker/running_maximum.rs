//! Records the maximum of a value over time, such as the highest observed revision.

use crate::history::Micros;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Step<S> {
    pub(super) time: Micros,
    pub(super) value: i64,
    pub(super) source: S,
}

/// Each increase of the maximum, oldest first.
#[derive(Debug, Clone)]
pub(super) struct RunningMaximum<S> {
    steps: Vec<Step<S>>,
}

impl<S: Copy> RunningMaximum<S> {
    /// Sorts the observations by time, and keeps only those that raised the maximum.
    pub(super) fn new(mut facts: Vec<Step<S>>) -> Self {
        facts.sort_by_key(|fact| fact.time);
        let mut highest = i64::MIN;
        facts.retain(|fact| {
            let news = fact.value > highest;
            highest = highest.max(fact.value);
            news
        });
        facts.shrink_to_fit();
        Self { steps: facts }
    }

    /// The maximum strictly before `time`.
    pub(super) fn before(&self, time: Micros) -> Option<&Step<S>> {
        self.last_of(self.steps.partition_point(|step| step.time < time))
    }

    /// The maximum at or before `time`.
    pub(super) fn by(&self, time: Micros) -> Option<&Step<S>> {
        self.last_of(self.steps.partition_point(|step| step.time <= time))
    }

    /// The first step that reaches at least `value`.
    pub(super) fn reaching(&self, value: i64) -> Option<&Step<S>> {
        self.steps.get(self.steps.partition_point(|step| step.value < value))
    }

    pub(super) fn highest(&self) -> Option<&Step<S>> {
        self.steps.last()
    }

    fn last_of(&self, count: usize) -> Option<&Step<S>> {
        self.steps.get(count.checked_sub(1)?)
    }
}
