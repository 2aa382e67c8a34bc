//! The state shared by callers and the writing task: the submitted log, the durable log, and the queue between them.
//! Nothing here waits or accesses the disk.

use std::collections::{BTreeMap, VecDeque};
use std::io;

use openraft_rt::{Watch, WatchSender};

use super::cache::Cache;
use super::locations::Locations;
use super::outline::{Outline, next_after};
use super::queue::{Batch, Op, Queue, Queued};
use super::reach::Reached;
use super::recover::Recovery;
use super::segment::Segment;
use super::writer::Receipt;
use super::{Entry, Error, Position};
use crate::runtime::Runtime;

/// Why a log has ended.
#[derive(Debug, Clone)]
pub(super) enum Ended {
    Stopped,
    Failed { kind: io::ErrorKind, reason: String },
}

pub(super) struct State<R: Runtime> {
    /// The submitted log, which readers see.
    pub outline: Outline,
    /// Where the durable entries are stored.
    pub locations: Locations,
    pub cache: Cache,
    pub segments: BTreeMap<u64, Segment>,
    pub ended: Option<Ended>,
    pub queue: Queue,
    /// The end of the last durable batch.
    pub reached: Reached,
    /// Whether some segments may no longer contain any entry of the log.
    sweep_due: bool,
    durable: Durable<R>,
}

/// Tracks which of the readable entries are durable.
struct Durable<R: Runtime> {
    /// The index after the last written entry, reduced by later truncations.
    next: u64,
    /// For each truncation that is not durable yet, the index after the last entry that it keeps. From the lowest of
    /// these indexes on, the readable log may already contain new entries while the disk still contains the old ones.
    cuts: VecDeque<u64>,
    sender: <R::Watch as Watch>::Sender<Option<u64>>,
}

impl<R: Runtime> Durable<R> {
    /// The index after the last entry that is durable and stays.
    fn end(&self) -> u64 {
        self.cuts.iter().copied().fold(self.next, u64::min)
    }

    /// The index of the last entry that is durable and stays. `None` if there is no such entry, because 0 is a valid
    /// index.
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
        let keep = self.cuts.pop_front().expect("every cut was announced when it was queued");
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
    /// Starts with a recovered log.
    pub(super) fn new(recovery: Recovery) -> Self {
        let Recovery { replay, segments, .. } = recovery;
        let next = replay.outline.next();
        let (sender, _) = R::Watch::channel(next.checked_sub(1));
        Self {
            outline: replay.outline,
            locations: replay.locations,
            cache: replay.cache,
            segments,
            ended: None,
            queue: Queue::default(),
            reached: Reached::default(),
            sweep_due: true,
            durable: Durable { next, cuts: VecDeque::new(), sender },
        }
    }

    /// Fails if the log has ended.
    pub(super) fn check_open(&self) -> Result<(), Error> {
        self.ended.as_ref().map_or(Ok(()), |ended| Err(ended.error()))
    }

    pub(super) fn durable(&self) -> Option<u64> {
        self.durable.last()
    }

    pub(super) fn subscribe(&self) -> <R::Watch as Watch>::Receiver<Option<u64>> {
        self.durable.sender.subscribe()
    }

    /// Makes checked entries readable.
    pub(super) fn append(&mut self, entries: &[Entry]) {
        for entry in entries {
            self.outline.append(entry.position);
            self.cache.push(entry.clone());
        }
    }

    /// Updates the state after a truncation.
    pub(super) fn truncated(&mut self, keep: u64) {
        self.locations.truncate(keep);
        self.cache.truncate(keep);
        self.durable.cut(keep);
    }

    /// Updates the state after a purge.
    pub(super) fn purged(&mut self) {
        let first = next_after(self.outline.purged());
        self.locations.purge(first);
        self.cache.purge(first);
    }

    /// Updates the state after a reset.
    pub(super) fn reset(&mut self) {
        let next = self.outline.next();
        self.locations = Locations::starting_at(next);
        self.cache.reset(next);
        self.durable.cut(next);
    }

    /// Advances the commit index. It is written together with the next operation, but never before the operations that
    /// are already queued.
    pub(super) fn commit(&mut self, position: Position) {
        if self.outline.commit(position) {
            self.queue.push_commit(position);
        }
    }

    /// The next batch, if anything must be written. A commit index alone can wait until the log stops.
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
        self.cache.shrink(self.locations.next());
        self.durable.publish();
    }

    /// Takes the oldest segment if it no longer contains any entry of the log, unless it is `current`, which is being
    /// written. Takes none while an operation that drops entries is not durable yet: the dropped entries no longer have
    /// a location, but a crash would bring them back.
    pub(super) fn take_empty_segment(&mut self, current: u64) -> Option<Segment> {
        if !self.sweep_due || self.queue.has_drops() {
            return None;
        }
        let oldest = self.locations.oldest_segment().unwrap_or(current);
        let empty = self.segments.first_entry().filter(|first| *first.key() < oldest.min(current));
        self.sweep_due = empty.is_some();
        empty.map(|first| first.remove())
    }

    /// Ends the log and returns all waiting operations, whose callers must be notified.
    pub(super) fn fail(&mut self, ended: Ended) -> VecDeque<Queued> {
        self.ended = Some(ended);
        self.queue.give_up()
    }
}
