//! Collects the problems that the run detects without a history checker, such as a missed deadline.

use std::time::Duration;

use jepsen_like::checker::Violation;
use jepsen_like::finding;
use jepsen_like::history::{Event, History};
use reports::{Finding, When, micros};
use sim::World;

use super::properties::rule_of;
use crate::run::shared::Shared;

/// In a message, introduces the details that differ between two runs with the same bug.
pub(crate) const DETAILS: &str = "; details: ";

/// Formats a time or duration as report pages do, such as `1.250 s`.
pub(crate) fn seconds(time: Duration) -> String {
    format!("{} s", reports::seconds(micros(time)))
}

/// The findings of a run, with their simulated times. Clones share the list.
#[derive(Debug, Clone)]
pub(crate) struct Findings {
    world: World,
    list: Shared<Vec<Finding>>,
}

impl Findings {
    pub(crate) fn new(world: World) -> Self {
        Self { world, list: Shared::default() }
    }

    /// Adds a problem that exists now.
    pub(crate) fn add(&self, checker: &str, message: String) {
        self.add_since(self.world.true_time(), checker, message);
    }

    /// Adds a problem that started earlier and is noticed now.
    pub(crate) fn add_since(&self, since: Duration, checker: &str, message: String) {
        let noticed_us = micros(self.world.true_time());
        self.push(checker, message, When { began_us: micros(since).min(noticed_us), noticed_us });
    }

    /// Adds a problem that occurred at an earlier time.
    pub(crate) fn add_at(&self, at: Duration, checker: &str, message: String) {
        self.push(checker, message, When::at(micros(at)));
    }

    /// Runs a history checker on events with true times. Its message gets the times of the script.
    pub(crate) fn check(
        &self,
        mut events: Vec<Event>,
        check: impl FnOnce(&History) -> Option<Violation>,
    ) {
        let origin = micros(self.world.trace().origin().true_time());
        events.iter_mut().for_each(|event| event.count_from(origin));
        let history = History::from(events);
        let Some(violation) = check(&history) else { return };
        let mut finding = finding(&violation, &history);
        if let Some(when) = &mut finding.when {
            (when.began_us, when.noticed_us) = (when.began_us + origin, when.noticed_us + origin);
        }
        self.list.lock().push(finding);
    }

    pub(crate) fn list(&self) -> Vec<Finding> {
        self.list.lock().clone()
    }

    fn push(&self, checker: &str, message: String, when: When) {
        let rule = rule_of(checker).unwrap_or_default().to_owned();
        let finding = Finding { rule, when: Some(when), ..Finding::new(checker, message) };
        self.list.lock().push(finding);
    }
}
