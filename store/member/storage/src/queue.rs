//! Applied changes that wait for their commit.

use std::collections::VecDeque;
use std::time::Duration;

use detcd_machine::Change;
use openraft_rt::Instant;

use super::Options;
use super::cache::{ROW_OVERHEAD, row_size};
use super::delta::Delta;
use super::last_applied::LastApplied;

/// A larger commit saves little, but needs more memory, and its sync delays the log's syncs for longer.
const URGENT_BYTES: usize = 4 << 20;

/// The changes of one call to `stage`, which become durable together.
#[derive(Debug)]
pub(super) struct Batch {
    sequence: u64,
    last_applied: LastApplied,
    changes: Vec<Change>,
    bytes: usize,
}

/// Staged batches that wait for the flusher, and their flush deadline.
#[derive(Debug)]
pub(super) struct Queue<I> {
    batches: VecDeque<Batch>,
    /// The sequence number of the last staged batch.
    sequence: u64,
    /// Batches up to this sequence number must be written without waiting for the flush interval.
    wanted: u64,
    changes: usize,
    bytes: usize,
    flushing_bytes: usize,
    /// When the oldest batch must be committed; `None` if the queue is empty.
    due_at: Option<I>,
}

/// The content of one commit.
#[derive(Debug)]
pub(super) struct Flush {
    pub(super) sequence: u64,
    pub(super) last_applied: LastApplied,
    batches: Vec<Batch>,
}

impl Flush {
    /// Merges the changes of all batches.
    pub(super) fn into_delta(self) -> Delta {
        let changes = self.batches.iter().map(|batch| batch.changes.len()).sum();
        let (mut delta, mut rows) = (Delta::default(), Vec::with_capacity(changes));
        for change in self.batches.into_iter().flat_map(|batch| batch.changes) {
            match change {
                Change::Put { revision, row } => rows.push((revision, Some(row))),
                Change::Remove { revision } => rows.push((revision, None)),
                Change::SetMeta { key, value } => {
                    delta.meta.insert(key, Some(value));
                }
                Change::RemoveMeta { key } => {
                    delta.meta.insert(key, None);
                }
            }
        }
        // A row that is put and then removed occurs twice. Only its removal is kept.
        rows.sort_by_key(|(revision, row)| (*revision, row.is_some()));
        rows.dedup_by_key(|(revision, _)| *revision);
        Delta { rows, ..delta }
    }
}

impl<I: Instant> Queue<I> {
    pub(super) fn new() -> Self {
        Self {
            batches: VecDeque::new(),
            sequence: 0,
            wanted: 0,
            changes: 0,
            bytes: 0,
            flushing_bytes: 0,
            due_at: None,
        }
    }

    /// Adds a batch and returns its sequence number.
    pub(super) fn push(
        &mut self,
        last_applied: LastApplied,
        changes: Vec<Change>,
        interval: Duration,
    ) -> u64 {
        if let Some(last) = self.batches.back() {
            let (last, next) = (last.last_applied.position.index, last_applied.position.index);
            assert!(last <= next, "index {next} was staged after index {last}");
        }
        if self.batches.is_empty() {
            self.due_at = Some(I::now() + interval);
        }
        let bytes = ROW_OVERHEAD + changes.iter().map(change_size).sum::<usize>();
        self.sequence += 1;
        self.bytes += bytes;
        self.changes += changes.len();
        self.batches.push_back(Batch { sequence: self.sequence, last_applied, changes, bytes });
        self.sequence
    }

    /// Requests that all staged batches are written without delay, and returns the number of the last batch.
    pub(super) fn want(&mut self) -> u64 {
        self.wanted = self.sequence;
        self.sequence
    }

    /// The sequence number of the last staged batch.
    pub(super) fn sequence(&self) -> u64 {
        self.sequence
    }

    /// The log index of the first batch in the queue.
    pub(super) fn first_index(&self) -> Option<u64> {
        self.batches.front().map(|batch| batch.last_applied.position.index)
    }

    /// Whether batches must be written before the flush interval has elapsed.
    pub(super) fn is_urgent(&self, options: &Options) -> bool {
        self.batches.front().is_some_and(|batch| batch.sequence <= self.wanted)
            || self.changes >= options.sizes.flush_changes
            || self.bytes >= URGENT_BYTES.min(options.sizes.pending_bytes / 2)
    }

    pub(super) fn due_at(&self) -> Option<I> {
        self.due_at
    }

    /// Size in bytes of all staged changes that are not durable yet.
    pub(super) fn pending_bytes(&self) -> usize {
        self.bytes + self.flushing_bytes
    }

    /// Takes all batches up to log index `covered_index`. `None` if there are no such batches.
    pub(super) fn take(&mut self, covered_index: Option<u64>, interval: Duration) -> Option<Flush> {
        assert_eq!(self.flushing_bytes, 0, "there is only one commit at a time");
        let is_covered = |batch: &Batch| Some(batch.last_applied.position.index) <= covered_index;
        let covered = self.batches.partition_point(is_covered);
        let batches: Vec<Batch> = self.batches.drain(..covered).collect();
        let last = batches.last()?;
        let (sequence, last_applied) = (last.sequence, last.last_applied.clone());
        let bytes = batches.iter().map(|batch| batch.bytes).sum::<usize>();
        self.bytes -= bytes;
        self.flushing_bytes += bytes;
        self.changes -= batches.iter().map(|batch| batch.changes.len()).sum::<usize>();
        self.due_at = (!self.batches.is_empty()).then(|| I::now() + interval);
        assert!(
            !self.batches.is_empty() || (self.bytes, self.changes) == (0, 0),
            "an empty queue has no bytes and no changes"
        );
        Some(Flush { sequence, last_applied, batches })
    }

    /// Records that the batches returned by `take` are durable.
    pub(super) fn settle(&mut self) {
        self.flushing_bytes = 0;
    }

    /// Drops all batches after a snapshot replaced the database.
    pub(super) fn clear(&mut self) {
        self.batches.clear();
        (self.bytes, self.changes, self.due_at) = (0, 0, None);
    }
}

fn change_size(change: &Change) -> usize {
    match change {
        Change::Put { row, .. } => row_size(row.into()),
        Change::Remove { .. } | Change::RemoveMeta { .. } => ROW_OVERHEAD,
        Change::SetMeta { value, .. } => ROW_OVERHEAD + value.len(),
    }
}
