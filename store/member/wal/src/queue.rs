//! The queue of operations to write.

use std::collections::VecDeque;
use std::io;

use bytes::Bytes;

use super::frame::{ALIGN, HEAD_BYTES, entry_bytes};
use super::{Entry, Position};

/// Called once, when an operation is durable or has failed.
pub(super) type Done = Box<dyn FnOnce(io::Result<()>) + Send>;

/// An operation that has passed all checks.
#[derive(Debug)]
pub(super) enum Op {
    /// Appends entries. With no entries, it is a barrier that completes when all earlier operations are durable.
    Append(Vec<Entry>),
    Vote(Bytes),
    Truncate(Option<Position>),
    Purge(Position),
    Install(Position),
    /// Stores the commit index. It causes no write by itself, but is written with the next operation.
    Commit(Position),
}

pub(super) struct Queued {
    pub op: Op,
    pub done: Done,
    bytes: usize,
}

/// Operations that are made durable with one sync.
pub(super) struct Batch {
    pub ops: Vec<Queued>,
    /// Upper bound of the encoded size in bytes.
    pub bytes: usize,
}

/// Passes operations from the callers to the writing task.
#[derive(Default)]
pub(super) struct Queue {
    ops: VecDeque<Queued>,
    /// Size of the operations that are queued or being written.
    bytes: usize,
    /// Number of truncations, purges and snapshot installations that are not durable yet.
    drops: usize,
}

impl Op {
    /// Upper bound of the encoded size in bytes.
    fn bytes(&self) -> usize {
        match self {
            Self::Append(entries) => {
                entries.iter().map(|entry| entry_bytes(entry.payload.len())).sum()
            }
            Self::Vote(vote) => (HEAD_BYTES + vote.len()).next_multiple_of(ALIGN),
            Self::Truncate(_) | Self::Purge(_) | Self::Install(_) | Self::Commit(_) => {
                entry_bytes(0)
            }
        }
    }

    pub(super) fn drops(&self) -> bool {
        matches!(self, Self::Truncate(_) | Self::Purge(_) | Self::Install(_))
    }
}

impl Queue {
    /// A commit index alone never fills the queue, because it leaves only with the next operation.
    pub(super) fn is_full(&self, bytes_max: usize) -> bool {
        self.bytes >= bytes_max && self.bytes > entry_bytes(0)
    }

    /// Whether a truncation, purge or snapshot installation is still waiting to become durable.
    pub(super) fn has_drops(&self) -> bool {
        self.drops > 0
    }

    pub(super) fn push(&mut self, op: Op, done: Done) {
        let bytes = op.bytes();
        self.bytes += bytes;
        self.drops += usize::from(op.drops());
        self.ops.push_back(Queued { op, done, bytes });
    }

    /// Queues the commit index. It replaces an older commit index at the end of the queue.
    pub(super) fn push_commit(&mut self, position: Position) {
        match self.ops.back_mut() {
            Some(Queued { op: Op::Commit(mark), .. }) => *mark = position,
            _ => self.push(Op::Commit(position), Box::new(drop)),
        }
    }

    /// Whether anything must be written now. A commit index alone can wait.
    pub(super) fn is_urgent(&self) -> bool {
        self.ops.iter().any(|queued| !matches!(queued.op, Op::Commit(_)))
    }

    /// Takes operations of up to `bytes_max` bytes, but at least one operation. `None` if the queue is empty.
    pub(super) fn take(&mut self, bytes_max: usize) -> Option<Batch> {
        let mut batch = Batch { ops: Vec::new(), bytes: 0 };
        while let Some(next) = self.ops.front() {
            if !batch.ops.is_empty() && batch.bytes + next.bytes > bytes_max {
                break;
            }
            batch.bytes += next.bytes;
            batch.ops.extend(self.ops.pop_front());
        }
        assert!(batch.ops.len() <= 1 || batch.bytes <= bytes_max, "a batch exceeds its limit");
        (!batch.ops.is_empty()).then_some(batch)
    }

    /// Records that an operation returned by `take` is durable.
    pub(super) fn written(&mut self, queued: &Queued) {
        self.bytes -= queued.bytes;
        self.drops -= usize::from(queued.op.drops());
        assert!(self.bytes > 0 || self.drops == 0, "an empty queue drops no entries");
    }

    /// Returns all waiting operations after a failure.
    pub(super) fn give_up(&mut self) -> VecDeque<Queued> {
        std::mem::take(self).ops
    }
}
