//! Tells the processes of a client apart.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;

use super::TRACKED_MAX;

/// The process that has sent a call.
#[derive(Clone, Copy, Default)]
pub(crate) struct Sender {
    pub(super) process: u32,
    first_call: Duration,
}

impl Sender {
    /// Whether the sender may retry a call of `process` that ended at the time `ended`. A script starts a new process for
    /// each attempt, but a process that was already at work has its own tasks.
    pub(super) fn may_retry(self, process: u32, ended: Duration) -> bool {
        self.process == process || self.first_call > ended
    }
}

/// The entries of `key` in a map by key and process.
pub(super) fn of_key(key: &Bytes) -> RangeInclusive<(Bytes, u32)> {
    (key.clone(), 0)..=(key.clone(), u32::MAX)
}

/// The time of each process's first call.
#[derive(Default)]
pub(super) struct Senders(BTreeMap<u32, Duration>);

impl Senders {
    pub(super) fn called(&mut self, process: u32, now: Duration) -> Sender {
        if self.0.len() == TRACKED_MAX {
            self.0.clear();
        }
        Sender { process, first_call: *self.0.entry(process).or_insert(now) }
    }
}
