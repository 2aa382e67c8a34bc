//! The clock of a run, and its calls and faults.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use reports::Tone;
use tokio::time::Instant;

use crate::Ends;

/// The journal keeps this many first calls, and as many last calls.
const CALLS_KEPT: usize = 10_000;
const FAULTS_MAX: usize = 10_000;

#[derive(Debug, Clone)]
pub struct CallRecord {
    pub ends: Ends,
    pub from: Duration,
    pub to: Duration,
    pub request: String,
    pub result: String,
    pub tone: Tone,
}

#[derive(Debug, Clone)]
pub struct FaultRecord {
    pub text: String,
    pub from: Duration,
    /// `None` while the fault lasts.
    pub to: Option<Duration>,
    /// False if the fault found no target, or if its request to the cluster failed.
    pub had_effect: bool,
}

#[derive(Debug, Clone, Default)]
pub struct Journal {
    start: Option<Instant>,
    first_calls: Vec<CallRecord>,
    last_calls: VecDeque<CallRecord>,
    faults: BTreeMap<u64, FaultRecord>,
    /// Includes the calls that the journal has dropped.
    pub call_count: u64,
    pub acknowledged_writes: u64,
    /// The member that has served the latest serializable read.
    pub serializable_reader: Option<usize>,
}

impl Journal {
    /// Returns false if the clock already runs.
    pub(crate) fn start_clock(&mut self) -> bool {
        let is_first = self.start.is_none();
        self.start.get_or_insert_with(Instant::now);
        is_first
    }

    pub fn has_started(&self) -> bool {
        self.start.is_some()
    }

    pub fn now(&self) -> Duration {
        self.start.map_or(Duration::ZERO, |start| start.elapsed())
    }

    pub fn calls(&self) -> impl DoubleEndedIterator<Item = &CallRecord> {
        self.first_calls.iter().chain(&self.last_calls)
    }

    pub fn faults(&self) -> impl Iterator<Item = &FaultRecord> {
        self.faults.values()
    }

    pub(super) fn add(&mut self, call: CallRecord) {
        self.call_count += 1;
        if self.first_calls.len() < CALLS_KEPT {
            return self.first_calls.push(call);
        }
        if self.last_calls.len() == CALLS_KEPT {
            self.last_calls.pop_front();
        }
        self.last_calls.push_back(call);
    }

    /// Records a message of a stream.
    pub(super) fn note(&mut self, ends: Ends, request: String, result: String, tone: Tone) {
        let now = self.now();
        self.add(CallRecord { ends, from: now, to: now, request, result, tone });
    }

    pub fn begin_fault(&mut self, text: String) -> u64 {
        let id = self.faults.last_key_value().map_or(0, |(last, _)| last + 1);
        self.faults.insert(id, FaultRecord { text, from: self.now(), to: None, had_effect: true });
        if self.faults.len() > FAULTS_MAX {
            self.faults.pop_first();
        }
        id
    }

    pub fn end_fault(&mut self, id: u64, had_effect: bool) {
        let now = self.now();
        if let Some(fault) = self.faults.get_mut(&id) {
            (fault.to, fault.had_effect) = (Some(now), had_effect);
        }
    }

    /// The latest time at which a fault was active.
    pub fn last_fault(&self) -> Duration {
        self.faults().map(|it| it.to.unwrap_or_else(|| self.now())).max().unwrap_or_default()
    }

    /// The earliest time from `time` on at which a fault was active.
    pub(super) fn next_fault(&self, time: Duration) -> Option<Duration> {
        let later = self.faults().filter(|it| it.had_effect && it.to.is_none_or(|to| to >= time));
        later.map(|it| it.from.max(time)).min()
    }
}
