//! The event log of a run and its hash, which is used to compare two runs.
//!
//! Every event is hashed with its simulated time. Every poll of a task advances the time, so a different order of polls
//! changes the hash of the next event. The log can also keep all events or the latest ones.
//! [`Recording::first_difference`] then returns the first event that differs between two runs.

use std::collections::VecDeque;
use std::fmt::{self, Write};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Poll, Waker};
use std::time::Duration;

use crate::context;

/// The log of one run; clones share it.
#[derive(Debug, Clone, Default)]
pub struct Trace {
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    hash: Hash,
    count: u64,
    kept: VecDeque<Event>,
    kept_max: usize,
    /// The event count that a call of [`Trace::reaches`] waits for, and the waker of its task.
    waiting: Option<(u64, Waker)>,
    origin: Origin,
}

/// The moment from which the times in reports and logs count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// The run is still being set up, so the origin is not known yet.
    Pending,
    /// The origin, in true time.
    At(Duration),
}

impl Default for Origin {
    fn default() -> Self {
        Self::At(Duration::ZERO)
    }
}

impl Origin {
    /// The origin in true time. A pending origin gives zero, which is the start of the run.
    pub fn true_time(self) -> Duration {
        match self {
            Self::Pending => Duration::ZERO,
            Self::At(time) => time,
        }
    }

    /// Converts a true time to the time that reports show. All times before the origin become zero.
    pub fn elapsed(self, true_time: Duration) -> Duration {
        true_time.saturating_sub(self.true_time())
    }

    pub(crate) fn prefix(self) -> &'static str {
        if self == Self::Pending { "setup " } else { "" }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// When the event happened, in simulated time since the start of the run.
    pub at: Duration,
    pub origin: Origin,
    pub kind: &'static str,
    /// The details as `name=value` words.
    pub fields: String,
}

impl fmt::Display for Event {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nanos = self.origin.elapsed(self.at).as_nanos();
        let (millis, rest) = (nanos / 1_000_000, nanos % 1_000_000);
        write!(out, "{}{millis}.{rest:06}ms {}{}", self.origin.prefix(), self.kind, self.fields)
    }
}

#[derive(Debug, Clone, Copy)]
pub enum Value<'a> {
    /// A counter, size, identity or time in nanoseconds.
    Number(u64),
    Text(&'a str),
    /// Binary data. The trace keeps only its hash.
    Bytes(&'a [u8]),
}

impl From<u64> for Value<'_> {
    fn from(number: u64) -> Self {
        Self::Number(number)
    }
}

impl From<usize> for Value<'_> {
    fn from(number: usize) -> Self {
        Self::Number(number as u64)
    }
}

impl<'a> From<&'a [u8]> for Value<'a> {
    fn from(bytes: &'a [u8]) -> Self {
        Self::Bytes(bytes)
    }
}

impl<'a> From<&'a str> for Value<'a> {
    fn from(text: &'a str) -> Self {
        Self::Text(text)
    }
}

/// A summary of a run's events. Runs with the same events have equal digests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Digest {
    /// The hash of all events in order.
    pub hash: u64,
    pub count: u64,
}

impl fmt::Display for Digest {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:016x}/{}", self.hash, self.count)
    }
}

impl Trace {
    pub fn recorded() -> Self {
        Self::with_tail(usize::MAX)
    }

    /// A log that keeps its last `count` events.
    pub fn with_tail(count: usize) -> Self {
        let trace = Self::default();
        trace.lock().kept_max = count;
        trace
    }

    /// Adds an event at the current time.
    pub fn event(&self, kind: &'static str, fields: &[(&'static str, Value<'_>)]) {
        let now = context::true_nanos();
        let mut state = self.lock();
        state.count += 1;
        let count = state.count;
        if let Some((_, waker)) = state.waiting.take_if(|(wanted, _)| *wanted <= count) {
            waker.wake();
        }
        state.hash.number(now);
        state.hash.text(kind);
        for (name, value) in fields {
            state.hash.text(name);
            match value {
                Value::Number(number) => state.hash.number(*number),
                Value::Text(text) => state.hash.text(text),
                Value::Bytes(bytes) => state.hash.bytes(bytes),
            }
        }
        if state.kept_max == 0 {
            return;
        }
        if state.kept.len() == state.kept_max {
            state.kept.pop_front();
        }
        let (at, origin) = (Duration::from_nanos(now), state.origin);
        state.kept.push_back(Event { at, origin, kind, fields: words(fields) });
    }

    pub fn origin(&self) -> Origin {
        self.lock().origin
    }

    /// Makes the printed times of later events and log lines count from `origin`. The event hash does not change.
    pub fn set_origin(&self, origin: Origin) {
        self.lock().origin = origin;
    }

    /// Waits until the trace has `count` events. This sets no timer, because an extra timer would change the run. Only
    /// one task may wait.
    pub async fn reaches(&self, count: u64) {
        std::future::poll_fn(|task| {
            let mut state = self.lock();
            if state.count >= count {
                return Poll::Ready(());
            }
            state.waiting = Some((count, task.waker().clone()));
            Poll::Pending
        })
        .await;
    }

    pub fn digest(&self) -> Digest {
        let state = self.lock();
        Digest { hash: state.hash.0, count: state.count }
    }

    pub fn recording(&self) -> Recording {
        let state = self.lock();
        let events: Vec<_> = state.kept.iter().cloned().collect();
        Recording { first: state.count - events.len() as u64, events }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn words(fields: &[(&'static str, Value<'_>)]) -> String {
    let mut words = String::new();
    for (name, value) in fields {
        match value {
            Value::Number(number) => write!(words, " {name}={number}"),
            Value::Text(text) => write!(words, " {name}={text}"),
            Value::Bytes(bytes) => {
                let mut hash = Hash::default();
                hash.bytes(bytes);
                write!(words, " {name}={:016x}", hash.0)
            }
        }
        .expect("writing to a String does not fail");
    }
    words
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recording {
    /// The number of the first kept event. The first event of the run has number 0.
    pub first: u64,
    pub events: Vec<Event>,
}

/// The first difference of two runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// The number of the event. The first event of the run has number 0.
    pub number: u64,
    /// The event of the first run; `None` if the run had ended.
    pub left: Option<Event>,
    /// The event of the second run; `None` if the run had ended.
    pub right: Option<Event>,
}

impl fmt::Display for Difference {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let side = |event: &Option<Event>| match event {
            Some(event) => event.to_string(),
            None => "(ended)".to_owned(),
        };
        let Self { number, left, right } = self;
        write!(out, "event {number} differs: {} | {}", side(left), side(right))
    }
}

impl Recording {
    /// The first event that differs, among the events that both runs kept.
    pub fn first_difference(&self, other: &Self) -> Option<Difference> {
        let first = self.first.max(other.first);
        let end = self.end().max(other.end());
        (first..end).find_map(|number| {
            let (left, right) = (self.get(number), other.get(number));
            (left != right).then(|| Difference {
                number,
                left: left.cloned(),
                right: right.cloned(),
            })
        })
    }

    fn get(&self, number: u64) -> Option<&Event> {
        let index = usize::try_from(number.checked_sub(self.first)?).ok()?;
        self.events.get(index)
    }

    fn end(&self) -> u64 {
        self.first + self.events.len() as u64
    }
}

/// FNV-1a over 64-bit words. The rotation after each word lets its high bits affect the low bits of the hash.
#[derive(Debug, Clone, Copy)]
struct Hash(u64);

impl Default for Hash {
    fn default() -> Self {
        Self(0xCBF2_9CE4_8422_2325)
    }
}

impl Hash {
    fn number(&mut self, word: u64) {
        self.0 = (self.0 ^ word).wrapping_mul(0x0000_0100_0000_01B3).rotate_left(29);
    }

    fn text(&mut self, text: &str) {
        self.bytes(text.as_bytes());
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u64);
        // Hashes eight bytes at a time for speed, because all network and disk data passes through here.
        let (words, rest) = bytes.as_chunks::<8>();
        for word in words {
            self.number(u64::from_le_bytes(*word));
        }
        if !rest.is_empty() {
            let mut word = [0; 8];
            word[..rest.len()].copy_from_slice(rest);
            self.number(u64::from_le_bytes(word));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trace(names: &[&'static str]) -> Trace {
        let trace = Trace::recorded();
        for (index, name) in names.iter().enumerate() {
            trace.event(name, &[("index", index.into()), ("name", (*name).into())]);
        }
        trace
    }

    #[test]
    fn equal_events_give_equal_digests_and_others_do_not() {
        assert_eq!(trace(&["a", "b"]).digest(), trace(&["a", "b"]).digest());
        assert_ne!(trace(&["a", "b"]).digest(), trace(&["b", "a"]).digest());
        assert_ne!(trace(&["a", "b"]).digest(), trace(&["ab"]).digest());
    }

    #[test]
    fn the_first_event_that_differs_is_named() {
        let recording = |names| trace(names).recording();
        let difference = recording(&["a", "b", "c"]).first_difference(&recording(&["a", "x"]));
        let difference = difference.expect("they differ");
        assert_eq!(difference.number, 1);
        assert_eq!(
            difference.to_string(),
            "event 1 differs: 0.000000ms b index=1 name=b | 0.000000ms x index=1 name=x"
        );
        assert_eq!(recording(&["a"]).first_difference(&recording(&["a"])), None);
        assert!(recording(&["a"]).first_difference(&recording(&["a", "b"])).is_some());
    }

    #[test]
    fn a_tail_keeps_the_last_events_and_the_hash_of_all() {
        let tail = Trace::with_tail(2);
        for (index, name) in ["a", "b", "c"].into_iter().enumerate() {
            tail.event(name, &[("index", index.into()), ("name", name.into())]);
        }
        let all = trace(&["a", "b", "c"]);
        assert_eq!(tail.digest(), all.digest());
        assert_eq!(tail.recording().first, 1);
        assert_eq!(tail.recording().events, all.recording().events[1..]);
        assert_eq!(tail.recording().first_difference(&all.recording()), None);
        assert!(Trace::default().recording().events.is_empty());
    }
}
