//! Buffers audit records for the writer task. A full queue drops new records and notes their revisions as a gap.

use std::mem;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

use crate::record::{Changes, Gap, GapReason, Record};

pub(crate) struct Queue {
    state: Mutex<State>,
    wake: Notify,
    /// The queue is full at this size. Below it, a record of any size is accepted, so that even a deletion whose record
    /// exceeds the limit can be logged.
    bytes_max: usize,
}

#[derive(Default)]
struct State {
    records: Vec<Record>,
    bytes: usize,
    /// Each revision up to this one was queued, was filtered out, or is part of a gap.
    revision: i64,
    has_news: bool,
    is_closed: bool,
}

impl Queue {
    /// The log already covers all revisions up to `revision`.
    pub(crate) fn new(revision: i64, bytes_max: usize) -> Self {
        let state = Mutex::new(State { revision, ..State::default() });
        Self { state, wake: Notify::new(), bytes_max }
    }

    /// Adds the next revision. `changes` is `None` if it was filtered out.
    pub(crate) fn push(&self, revision: i64, changes: Option<Changes>) {
        let mut state = self.lock();
        match changes {
            Some(changes) if state.bytes < self.bytes_max => {
                state.bytes += changes.bytes_in_memory();
                state.records.push(Record::Changes(changes));
            }
            Some(_) => {
                state.add_gap(Gap { first: revision, last: revision, reason: GapReason::Overflow })
            }
            None => {}
        }
        self.advance(&mut state, revision);
    }

    /// Records that the member's state jumped to `revision`, at startup or through a snapshot. Skipped revisions become
    /// a gap.
    ///
    /// After a jump backwards, the member replays commands, and their revisions are logged a second time. These records
    /// are not always duplicates: after `--force-new-cluster`, the same revisions can belong to other commands.
    pub(crate) fn jump(&self, revision: i64, reason: GapReason) {
        let mut state = self.lock();
        if revision > state.revision {
            let first = state.revision + 1;
            state.add_gap(Gap { first, last: revision, reason });
        }
        self.advance(&mut state, revision);
    }

    pub(crate) fn close(&self) {
        self.lock().is_closed = true;
        self.wake.notify_one();
    }

    /// Waits for new revisions, and returns their records and the last revision. Returns `None` once the queue is
    /// closed and empty.
    pub(crate) async fn take(&self) -> Option<(Vec<Record>, i64)> {
        while self.is_idle() {
            self.wake.notified().await;
        }
        let mut state = self.lock();
        state.bytes = 0;
        mem::take(&mut state.has_news).then(|| (mem::take(&mut state.records), state.revision))
    }

    fn is_idle(&self) -> bool {
        let state = self.lock();
        !state.has_news && !state.is_closed
    }

    fn advance(&self, state: &mut State, revision: i64) {
        state.revision = revision;
        if !mem::replace(&mut state.has_news, true) {
            self.wake.notify_one();
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Merges consecutive gaps with the same reason, so that a full queue stops growing.
    fn add_gap(&mut self, gap: Gap) {
        match self.records.last_mut() {
            Some(Record::Gap(previous)) if previous.reason == gap.reason => {
                previous.last = gap.last
            }
            _ => self.records.push(Record::Gap(gap)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changes() -> Record {
        Record::Changes(Changes::default())
    }

    #[tokio::test]
    async fn a_full_queue_records_one_gap_and_recovers() {
        let queue = Queue::new(1, 1);
        (2..=100).for_each(|revision| queue.push(revision, Some(Changes::default())));
        let gap = Record::Gap(Gap { first: 3, last: 100, reason: GapReason::Overflow });
        assert_eq!(queue.take().await, Some((vec![changes(), gap], 100)));
        queue.push(101, Some(Changes::default()));
        queue.close();
        assert_eq!(queue.take().await, Some((vec![changes()], 101)));
        assert_eq!(queue.take().await, None);
    }

    #[tokio::test]
    async fn gaps_with_different_reasons_stay_separate() {
        let queue = Queue::new(1, 1);
        queue.jump(5, GapReason::Start);
        queue.jump(9, GapReason::Snapshot);
        let start = Record::Gap(Gap { first: 2, last: 5, reason: GapReason::Start });
        let snapshot = Record::Gap(Gap { first: 6, last: 9, reason: GapReason::Snapshot });
        assert_eq!(queue.take().await, Some((vec![start, snapshot], 9)));
    }

    #[tokio::test]
    async fn replayed_and_filtered_revisions_are_no_gap() {
        let queue = Queue::new(7, 1);
        queue.jump(5, GapReason::Start);
        queue.push(6, Some(Changes::default()));
        (7..=8).for_each(|revision| queue.push(revision, None));
        queue.jump(20, GapReason::Snapshot);
        let gap = Record::Gap(Gap { first: 9, last: 20, reason: GapReason::Snapshot });
        assert_eq!(queue.take().await, Some((vec![changes(), gap], 20)));
    }
}
