//! Records the events of programs, and the first problem of a run.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use jepsen_like::checker::Violation;
use reports::{Finding, When, micros};
use sim::World;

use crate::failure::FailureKind;

/// The number of recent events that the journal keeps. Older events are dropped, but still count in the run's event
/// hash.
const EVENTS_MAX: usize = 10_000;
const TEXT_CHARS_MAX: usize = 1_000;

#[derive(Debug, Clone)]
pub(crate) struct Event {
    pub(crate) at_us: u64,
    pub(crate) program: String,
    pub(crate) text: String,
}

#[derive(Debug, Clone)]
pub(crate) struct Problem {
    pub(crate) kind: FailureKind,
    pub(crate) finding: Finding,
    /// The evidence, if a built-in checker made the finding.
    pub(crate) violation: Option<Violation>,
}

#[derive(Debug, Default)]
pub(crate) struct Entries {
    pub(crate) events: VecDeque<Event>,
    pub(crate) problem: Option<Problem>,
    /// Makes the run inconclusive, unless it fails.
    pub(crate) doubt: Option<Finding>,
    pub(crate) faults_are_over: bool,
}

/// Records the events and the first failure of a run. Clones write to the same journal.
#[derive(Debug, Clone)]
pub(crate) struct Journal {
    world: World,
    entries: Arc<Mutex<Entries>>,
}

impl Journal {
    pub(crate) fn new(world: &World) -> Self {
        Self { world: world.clone(), entries: Arc::default() }
    }

    /// Adds a program's event to the trace. The journal also keeps the event, unless the run has already failed.
    pub(crate) fn event(&self, program: &str, text: &str) {
        self.world.trace().event("program", &[("host", program.into()), ("text", text.into())]);
        let at_us = micros(self.world.script_time());
        let Entries { events, problem: None, .. } = &mut *self.entries() else { return };
        if events.len() == EVENTS_MAX {
            events.pop_front();
        }
        events.push_back(Event { at_us, program: program.to_owned(), text: one_line(text) });
    }

    /// Records why the run failed. Only the first failure is kept.
    pub(crate) fn fail(&self, kind: FailureKind, message: &str, state: Option<&dyn Debug>) {
        self.entries().problem.get_or_insert_with(|| {
            let finding = Finding {
                when: Some(When::at(micros(self.world.script_time()))),
                details: state.iter().map(|it| one_line(&format!("state: {it:?}"))).collect(),
                ..Finding::new(&kind.to_string(), one_line(message))
            };
            Problem { kind, finding, violation: None }
        });
    }

    /// Like [`Self::fail`], for a complete finding.
    pub(crate) fn report(&self, kind: FailureKind, finding: Finding) {
        self.entries().problem.get_or_insert(Problem { kind, finding, violation: None });
    }

    pub(crate) fn entries(&self) -> MutexGuard<'_, Entries> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Shortens the text and blanks its control characters, which a terminal would execute.
fn one_line(text: &str) -> String {
    let mut letters = text.chars().map(|it| if it.is_control() { ' ' } else { it });
    let mut line: String = letters.by_ref().take(TEXT_CHARS_MAX).collect();
    line.extend(letters.next().map(|_| '…'));
    line
}
