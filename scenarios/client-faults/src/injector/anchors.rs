//! Describes a moment by the call before it. Such a description holds in a replay even if the program's timing drifts.

use std::collections::BTreeMap;
use std::time::Duration;

use scenario_language::Span;

use crate::call::Call;
use crate::{CallKind, Filter, ordinal};

/// A call takes its name from the first kind that matches.
const KINDS: [CallKind; 10] = [
    CallKind::Txn,
    CallKind::Put,
    CallKind::Delete,
    CallKind::Read,
    CallKind::Grant,
    CallKind::Revoke,
    CallKind::KeepAlive,
    CallKind::Watch,
    CallKind::Lock,
    CallKind::Login,
];
const STEPS_MAX: usize = 10_000;

#[derive(Default)]
pub(super) struct Anchors {
    replies: [u64; KINDS.len()],
    /// The kind of the latest reply, and its time.
    latest: Option<(usize, Duration)>,
    /// The trigger for the text of each step.
    pub(super) of_steps: BTreeMap<String, String>,
}

impl Anchors {
    pub(super) fn replied(&mut self, call: &Call, now: Duration) {
        for (at, kind) in KINDS.into_iter().enumerate().rev() {
            if (Filter { kind, prefix: None }).matches(call) {
                self.replies[at] += 1;
                self.latest = Some((at, now));
            }
        }
    }

    pub(super) fn began(&mut self, step: &str, now: Duration) {
        let Some((at, time)) = self.latest.filter(|_| self.of_steps.len() < STEPS_MAX) else {
            return;
        };
        let wait = Span(Duration::from_millis((now - time).as_millis() as u64 + 1));
        let trigger =
            format!("after {} {} wait {wait}", ordinal(self.replies[at]), KINDS[at].name());
        self.of_steps.insert(step.to_owned(), trigger);
    }
}
