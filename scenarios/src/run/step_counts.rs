//! Counts the executed and the skipped steps of a run by kind, and records why steps were skipped.

use std::collections::{BTreeMap, BTreeSet};

use super::faults::fault_log::{FaultLog, Slot};
use super::shared::Shared;
use crate::step::{Action, StepKind, Who};

/// How often each kind of step was executed.
pub type Struck = BTreeMap<StepKind, u64>;
/// For each kind of step: why steps were skipped, and how often for each reason.
pub type Spared = BTreeMap<StepKind, BTreeMap<String, u64>>;

/// Counts executed (`struck`) and skipped (`spared`) steps. Clones share the counts.
#[derive(Debug, Clone)]
pub(crate) struct StepCounts {
    log: FaultLog,
    counts: Shared<Counts>,
}

#[derive(Debug, Default)]
struct Counts {
    struck: Struck,
    spared: Spared,
    attempted: BTreeSet<StepKind>,
    unmatched: BTreeSet<StepKind>,
    /// Whether a selection of the current step matched no member.
    is_unmatched: bool,
    /// The reason why the current step has had no effect, if known.
    reason: Option<String>,
}

impl StepCounts {
    /// Creates empty counts. Each skipped step will be logged to `log`.
    pub(super) fn new(log: FaultLog) -> Self {
        Self { log, counts: Shared::default() }
    }

    pub(super) fn struck(&self) -> Struck {
        self.counts.lock().struck.clone()
    }

    pub(super) fn spared(&self) -> Spared {
        self.counts.lock().spared.clone()
    }

    pub(super) fn attempted(&self) -> BTreeSet<StepKind> {
        self.counts.lock().attempted.clone()
    }

    pub(super) fn unmatched(&self) -> BTreeSet<StepKind> {
        self.counts.lock().unmatched.clone()
    }

    /// Notes that a step's request is being sent.
    pub(super) fn note_attempt(&self, kind: impl Into<StepKind>) {
        self.counts.lock().attempted.insert(kind.into());
    }

    pub(super) fn count_executed(&self, kind: impl Into<StepKind>) {
        *self.counts.lock().struck.entry(kind.into()).or_default() += 1;
    }

    pub(super) fn count_skipped(&self, kind: impl Into<StepKind>, reason: &str) {
        let kind = kind.into();
        let mut counts = self.counts.lock();
        *counts.spared.entry(kind).or_default().entry(reason.to_owned()).or_default() += 1;
        drop(counts);
        self.log.note(&format!("skipped {kind}: {reason}"));
    }

    /// Records why the current step does not affect a member.
    pub(super) fn skip_current(&self, reason: String) {
        self.counts.lock().reason = Some(reason);
    }

    pub(super) fn skip_unmatched(&self, who: &Who) {
        self.counts.lock().is_unmatched = true;
        self.skip_current(no_match(who));
    }

    /// Returns whether to skip a fault whose duration or size is zero, and records the reason.
    /// The fault is not skipped if `slot` is occupied, because running it ends the earlier fault.
    pub(super) fn skips_zero(&self, slot: Option<Slot>) -> bool {
        let is_skipped = !slot.is_some_and(|slot| self.log.is_occupied(slot));
        if is_skipped {
            self.skip_current("its duration or size was zero".to_owned());
        }
        is_skipped
    }

    /// Clears the previous step's skip reason. Call this before each step.
    pub(super) fn begin_step(&self) {
        let mut counts = self.counts.lock();
        (counts.reason, counts.is_unmatched) = (None, false);
    }

    /// Counts the step as executed or skipped. Call this after each step. `has_hit` says whether the step injected a
    /// fault.
    pub(super) fn end_step(&self, action: &Action, has_hit: bool) {
        if !action.is_class() {
            return;
        }
        let (kind, reason) = (action.kind(), self.counts.lock().reason.take());
        if !has_hit && self.counts.lock().is_unmatched {
            self.counts.lock().unmatched.insert(kind);
        }
        match reason {
            _ if has_hit => self.count_executed(kind),
            Some(reason) => self.count_skipped(kind, &reason),
            // The step continues in the background, and is counted when its result is known.
            None if action.is_told_later() => {}
            None if action.hurts() => self.count_skipped(kind, "the step changed nothing"),
            None => self.count_executed(kind),
        }
    }
}

/// The reason to report for a selection that matches no member.
pub(super) fn no_match(who: &Who) -> String {
    format!("no member matched `{who}`")
}
