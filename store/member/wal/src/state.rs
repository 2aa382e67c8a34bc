//! The state shared by callers and the writing task: the log as readers see it, its durable part, and the queue of
//! pending writes. Nothing here waits or accesses the disk.

use std::collections::{BTreeMap, VecDeque};
use std::io;

use detcd_runtime::Runtime;
use openraft_rt::{Watch, WatchSender};

use super::cache::Cache;
use super::durable_offset::DurableEndReader;
use super::locations::Locations;
use super::log_ids::{LogIds, next_after};
use super::queue::{Batch, Op, Queue, Queued};
use super::recover::Recovery;
use super::segment::Segment;
use super::writer::Receipt;
use super::{Entry, Error, Position};

/// Why the log accepts no more operations.
#[derive(Debug, Clone)]
pub(super) enum Ended {
    Stopped,
    Failed { kind: io::ErrorKind, reason: String },
}

pub(super) struct State<R: Runtime> {
    /// The log ids as readers see them, including changes that are not durable yet.
    pub log_ids: LogIds,
    /// Where the durable entries are stored.
    pub locations: Locations,
    pub cache: Cache,
    pub segments: BTreeMap<u64, Segment>,
    pub ended: Option<Ended>,
    pub queue: Queue,
    /// The end of the last durable batch.
    pub reached: DurableEndReader,
    /// Whether to check for segments that hold no live entry and can be deleted.
    sweep_due: bool,
    durable: Durable<R>,
}

/// Tracks which of the readable entries are durable.
struct Durable<R: Runtime> {
    /// One past the index of the last entry on disk. Goes down when a truncation becomes durable.
    next: u64,
    /// For each truncation that is not durable yet, the first index that it drops. Entries at or above any of these
    /// indexes do not count as durable: readers may already see new entries there while the disk still holds the old
    /// ones.
    cuts: VecDeque<u64>,
    sender: <R::Watch as Watch>::Sender<Option<u64>>,
}

impl<R: Runtime> Durable<R> {
    /// One past the index of the last durable entry. Entries that a queued truncation will drop do not count.
    fn end(&self) -> u64 {
        self.cuts.iter().copied().fold(self.next, u64::min)
    }

    /// The index of the last durable entry, or `None` if there is none (0 is a valid index). Entries that a queued
    /// truncation will drop do not count.
    fn last(&self) -> Option<u64> {
        self.end().checked_sub(1)
    }

    fn publish(&self) {
        self.sender.send_if_different(self.last());
    }

    fn cut(&mut self, keep: u64) {
        self.cuts.push_back(keep);
        self.publish();
    }

    fn cut_written(&mut self) {
        let keep = self.cuts.pop_front().expect("every truncation is recorded when it is queued");
        self.next = self.next.min(keep);
    }
}

impl Ended {
    pub(super) fn error(&self) -> Error {
        match self {
            Self::Stopped => Error::Stopped,
            Self::Failed { reason, .. } => Error::Failed { reason: reason.clone() },
        }
    }

    pub(super) fn io_error(&self) -> io::Error {
        match self {
            Self::Stopped => io::Error::other(Error::Stopped),
            Self::Failed { kind, .. } => io::Error::new(*kind, self.error()),
        }
    }
}

impl<R: Runtime> State<R> {
    pub(super) fn new(recovery: Recovery) -> Self {
        let Recovery { replay, segments, .. } = recovery;
        let next = replay.log_ids.next();
        let (sender, _) = R::Watch::channel(next.checked_sub(1));
        Self {
            log_ids: replay.log_ids,
            locations: replay.locations,
            cache: replay.cache,
            segments,
            ended: None,
            queue: Queue::default(),
            reached: DurableEndReader::default(),
            sweep_due: true,
            durable: Durable { next, cuts: VecDeque::new(), sender },
        }
    }

    fn assert_consistent(&self) {
        let (next, cached, stored) =
            (self.log_ids.next(), self.cache.indexes(), self.locations.next());
        assert_eq!(cached.end, next, "the cache reaches the end of the log");
        assert!(cached.start <= stored, "entry {stored} is neither in memory nor on the disk");
        assert!(stored <= next, "entry {next} is on the disk, but not in the log");
        assert!(self.durable.end() <= next, "entry {next} is durable, but not in the log");
    }

    /// Fails if the log has stopped or failed.
    pub(super) fn check_open(&self) -> Result<(), Error> {
        self.ended.as_ref().map_or(Ok(()), |ended| Err(ended.error()))
    }

    pub(super) fn durable(&self) -> Option<u64> {
        self.durable.last()
    }

    pub(super) fn subscribe(&self) -> <R::Watch as Watch>::Receiver<Option<u64>> {
        self.durable.sender.subscribe()
    }

    /// Makes entries visible to readers. They must have passed `check_append`.
    pub(super) fn append(&mut self, entries: &[Entry]) {
        for entry in entries {
            self.log_ids.append(entry.position);
            self.cache.push(entry.clone());
        }
        self.assert_consistent();
    }

    /// Updates the state after a truncation.
    pub(super) fn truncated(&mut self, keep: u64) {
        self.locations.truncate(keep);
        self.cache.truncate(keep);
        self.durable.cut(keep);
        self.assert_consistent();
    }

    /// Updates the state after a purge.
    pub(super) fn purged(&mut self) {
        let first = next_after(self.log_ids.purged());
        self.locations.purge(first);
        self.cache.purge(first);
        self.assert_consistent();
    }

    /// Updates the state after a snapshot has replaced all entries.
    pub(super) fn reset(&mut self) {
        let next = self.log_ids.next();
        self.locations = Locations::starting_at(next);
        self.cache.reset(next);
        self.durable.cut(next);
        self.assert_consistent();
    }

    /// Advances the commit index. It is written together with the next operation, but never before the operations that
    /// are already queued.
    pub(super) fn commit(&mut self, position: Position) {
        if self.log_ids.commit(position) {
            self.queue.push_commit(position);
        }
    }

    /// Takes the next batch to write. A commit index alone causes no write, unless the log is stopping.
    pub(super) fn next_batch(&mut self, bytes_max: usize) -> Option<Batch> {
        let due = self.ended.is_some() || self.queue.is_urgent();
        if due { self.queue.take(bytes_max) } else { None }
    }

    /// Records a durable batch.
    pub(super) fn complete(&mut self, batch: &Batch, receipt: Receipt) {
        if let Some(segment) = receipt.created {
            self.segments.insert(segment.sequence, segment);
            self.sweep_due = true;
        }
        self.reached.set(receipt.reach);
        let mut locations = receipt.locations.into_iter();
        for queued in &batch.ops {
            self.queue.written(queued);
            self.sweep_due |= queued.op.drops();
            match &queued.op {
                Op::Append(entries) => {
                    let keep = self.durable.cuts.iter().copied().fold(u64::MAX, u64::min);
                    for entry in entries {
                        let location = locations.next().expect("one location per entry");
                        let index = entry.position.index;
                        self.durable.next = next_after(Some(entry.position));
                        if (self.locations.first()..keep).contains(&index) {
                            self.locations.push(index, location);
                        }
                    }
                }
                Op::Truncate(_) => self.durable.cut_written(),
                Op::Install(upto) => {
                    self.durable.cut_written();
                    self.durable.next = next_after(Some(*upto));
                }
                Op::Vote(_) | Op::Purge(_) | Op::Commit(_) => {}
            }
        }
        assert!(locations.next().is_none(), "the batch has an entry for each location");
        self.cache.shrink(self.locations.next());
        self.assert_consistent();
        self.durable.publish();
    }

    /// Returns the oldest segment for deletion if none of its entries is still part of the log. Never returns
    /// `current`, the segment being written. Returns `None` while a truncation, purge or snapshot installation is not
    /// durable yet: a crash would undo that operation, and recovery would need the segment again.
    pub(super) fn take_empty_segment(&mut self, current: u64) -> Option<Segment> {
        if !self.sweep_due || self.queue.has_drops() {
            return None;
        }
        let oldest = self.locations.oldest_segment().unwrap_or(current);
        let empty = self.segments.first_entry().filter(|first| *first.key() < oldest.min(current));
        self.sweep_due = empty.is_some();
        empty.map(|first| first.remove())
    }

    /// Closes the log and returns all waiting operations, whose callers must be notified.
    pub(super) fn fail(&mut self, ended: Ended) -> VecDeque<Queued> {
        self.ended = Some(ended);
        self.queue.give_up()
    }
}
