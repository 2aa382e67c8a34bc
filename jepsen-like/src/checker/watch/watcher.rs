//! Follows one watch from creation to end, across resumes, and checks the guarantees for each of
//! its history entries in a fixed order. The first violation ends the check.

use super::cursor::{Cursor, Interest};
use super::received::{Phase, Received};
use super::recorded::Recorded;
use super::{
    Checked, Due, bookmarkable, cancel, compacted, created_first, fields, filter, gaps, liveness,
    ordered, phantom, prev_kv, resumable, unique,
};
use crate::checker::strict_serializability::Committed;
use crate::history::{KvEvent, Micros, WatchLine, WatchRecord};

#[derive(Debug, Default)]
pub(super) struct Watcher {
    received: Received,
    cursor: Cursor,
    /// Fragments of an unfinished response.
    parts: Vec<KvEvent>,
}

impl Watcher {
    /// Checks the watch's next history entry while the committed log is still unknown.
    pub(super) fn look(&mut self, line: &WatchLine) -> Checked {
        self.step(Recorded::online(line))
    }

    /// Checks all history entries of the watch, and stops at the first violation.
    pub(super) fn follow(
        mut self,
        lines: &[&WatchLine],
        committed: Option<&Committed<'_>>,
        must_be_there: Option<Micros>,
    ) -> Checked {
        let line = |number| Recorded::of_history(lines, number, committed);
        for recorded in (0..lines.len()).filter_map(line) {
            self.step(recorded)?;
        }
        match (lines.len().checked_sub(1).and_then(line), must_be_there) {
            (Some(last), Some(time)) => {
                let due = self.due(last);
                liveness::check(&self.received, last, due, time)
            }
            _ => Ok(()),
        }
    }

    fn step(&mut self, recorded: Recorded<'_>) -> Checked {
        cancel::nothing_after_it(&self.received, recorded)?;
        created_first::check(&self.received, recorded)?;
        match &recorded.line.record {
            WatchRecord::Created { .. } | WatchRecord::Resumed { .. } => self.begin(recorded),
            WatchRecord::Events { revision, fragment, events } => {
                if !*fragment && self.parts.is_empty() {
                    return self.deliver(recorded, *revision, events);
                }
                self.parts.extend(events.iter().cloned());
                if *fragment {
                    return Ok(());
                }
                let events = std::mem::take(&mut self.parts);
                self.deliver(recorded, *revision, &events)
            }
            WatchRecord::Progress { revision } => self.progress(recorded, *revision),
            WatchRecord::Canceled { compact_revision, reason, asked } => {
                self.received.phase = Phase::Canceled;
                cancel::has_a_reason(&self.received, recorded, *compact_revision, reason, *asked)
            }
            WatchRecord::Broken { .. } => {
                self.received.phase = Phase::Broken;
                self.parts.clear();
                Ok(())
            }
        }
    }

    /// Handles the server's confirmation of a new or resumed watch.
    fn begin(&mut self, recorded: Recorded<'_>) -> Checked {
        match &recorded.line.record {
            WatchRecord::Created {
                key,
                range_end,
                start_revision,
                prev_kv,
                filters,
                revision,
                ..
            } => {
                let (key, range_end, filters) = (key.clone(), range_end.clone(), filters.clone());
                self.received.interest = Interest { key, range_end, filters };
                self.received.prev_kv = *prev_kv;
                self.seek(recorded, *start_revision, *revision);
                phantom::could_be_committed(recorded, *revision)
            }
            WatchRecord::Resumed { start_revision, revision } => {
                let missed = self.due(recorded);
                self.seek(recorded, *start_revision, *revision);
                resumable::steps_over_nothing(&self.received, recorded, missed)?;
                phantom::could_be_committed(recorded, *revision)
            }
            _ => Ok(()),
        }
    }

    fn seek(&mut self, recorded: Recorded<'_>, start_revision: i64, revision: i64) {
        self.received.begin(start_revision, revision);
        self.parts.clear();
        if let Some(committed) = recorded.committed {
            let Received { interest, start, .. } = &self.received;
            self.cursor.seek(&committed.state, interest, *start);
        }
    }

    fn deliver(&mut self, recorded: Recorded<'_>, header: i64, events: &[KvEvent]) -> Checked {
        for event in events {
            let due = self.due_with(recorded, event);
            self.by_itself(recorded, header, event, due)?;
            if recorded.committed.is_some() {
                self.by_the_log(recorded, event, due)?;
            }
            self.received.deliver(event);
        }
        let due = self.due(recorded);
        gaps::none_in_last_revision(&self.received, recorded, events, due)
    }

    /// Runs the checks that need no committed log.
    fn by_itself(
        &self,
        recorded: Recorded<'_>,
        header: i64,
        event: &KvEvent,
        due: Option<Due<'_>>,
    ) -> Checked {
        filter::is_wanted(&self.received, recorded, event)?;
        unique::check(&self.received, recorded, event, due)?;
        filter::is_not_before_the_start(&self.received, recorded, event)?;
        ordered::does_not_go_back(&self.received, recorded, event)?;
        bookmarkable::header_covers(recorded, header, event)
    }

    /// Checks that the event equals the next expected change in the committed log.
    fn by_the_log(
        &mut self,
        recorded: Recorded<'_>,
        event: &KvEvent,
        due: Option<Due<'_>>,
    ) -> Checked {
        phantom::could_be_committed(recorded, event.kv.mod_revision)?;
        let change = gaps::none_before_event(&self.received, recorded, event, due)?;
        self.cursor.advance();
        fields::check(recorded, event, change)?;
        prev_kv::check(&self.received, recorded, event, change)
    }

    fn progress(&mut self, recorded: Recorded<'_>, revision: i64) -> Checked {
        bookmarkable::does_not_go_back(&self.received, recorded, revision)?;
        self.received.progress(revision);
        phantom::could_be_committed(recorded, revision)?;
        let due = self.due(recorded);
        bookmarkable::comes_after_its_events(recorded, revision, due)
    }

    /// The next change that the watch must receive. Changes that compaction may have removed are
    /// optional, so they are skipped.
    fn due<'a>(&mut self, recorded: Recorded<'a>) -> Option<Due<'a>> {
        let (state, interest) = (&recorded.committed?.state, &self.received.interest);
        let mut due = self.cursor.peek(state, interest)?;
        let mut ahead = self.cursor.clone();
        while compacted::may_be_gone(recorded, due) {
            ahead.advance();
            due = ahead.peek(state, interest)?;
        }
        Some(due)
    }

    /// The next change in the log to compare with `event`. Skips changes that compaction may have
    /// removed, unless one equals the event.
    fn due_with<'a>(&mut self, recorded: Recorded<'a>, event: &KvEvent) -> Option<Due<'a>> {
        loop {
            let due = self.cursor.peek(&recorded.committed?.state, &self.received.interest)?;
            if compacted::is_it(event, due) || !compacted::may_be_gone(recorded, due) {
                return Some(due);
            }
            self.cursor.advance();
        }
    }
}
