//! One history entry of a watch, with the context that the checks need.

use super::Violation;
use crate::checker::strict_serializability::Committed;
use crate::history::{KeyValue, KvEvent, WatchLine, WatchRecord};
use crate::model::Change;

#[derive(Debug, Clone, Copy)]
pub(super) struct Recorded<'a> {
    pub(super) line: &'a WatchLine,
    pub(super) committed: Option<&'a Committed<'a>>,
    /// Whether the run is still in progress, so that the committed log is unknown.
    pub(super) is_online: bool,
    earlier: &'a [&'a WatchLine],
    later: &'a [&'a WatchLine],
}

impl<'a> Recorded<'a> {
    pub(super) fn online(line: &'a WatchLine) -> Self {
        Self { line, committed: None, is_online: true, earlier: &[], later: &[] }
    }

    pub(super) fn of_history(
        lines: &'a [&'a WatchLine],
        number: usize,
        committed: Option<&'a Committed<'a>>,
    ) -> Option<Self> {
        let (earlier, rest) = lines.split_at_checked(number)?;
        let (line, later) = rest.split_first()?;
        Some(Self { line, committed, is_online: false, earlier, later })
    }

    pub(super) fn breaks(&self, guarantee: &'static str, text: &str) -> Violation {
        super::violation(guarantee, self.line, text)
    }

    /// Creates the violation for a watch that received `event` instead of the expected change
    /// `due`.
    pub(super) fn breaks_at(
        &self,
        guarantee: &'static str,
        event: &KvEvent,
        due: &Change,
    ) -> Violation {
        let text = format!(
            "got the event of {} at revision {} where that of {} at revision {} was due",
            event.kv.key, event.kv.mod_revision, due.kv.key, due.kv.mod_revision
        );
        self.breaks(guarantee, &text)
    }

    /// Whether the watch received the event in an earlier response. Used only to decide which guarantee was broken.
    pub(super) fn earlier_has(&self, event: &KvEvent) -> bool {
        has(self.earlier, &event.kv)
    }

    /// Whether the watch receives the change in a later response. Used only to decide which guarantee was broken.
    pub(super) fn later_has(&self, change: &Change) -> bool {
        has(self.later, &change.kv)
    }
}

fn has(lines: &[&WatchLine], kv: &KeyValue) -> bool {
    lines.iter().any(|line| match &line.record {
        WatchRecord::Events { events, .. } => events
            .iter()
            .any(|event| event.kv.mod_revision == kv.mod_revision && event.kv.key == kv.key),
        _ => false,
    })
}
