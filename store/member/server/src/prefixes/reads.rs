//! Counts reads by prefix while a `/debug/prefixes` request is running. At other times, the overhead per read is one
//! atomic load.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::tally::Tally;

pub(super) const SAMPLES_MAX: usize = 8;

#[derive(Debug, Default)]
pub(crate) struct Reads {
    /// Whether any element of `slots` is in use. Written only while `slots` is locked.
    is_sampled: AtomicBool,
    slots: Mutex<[Option<Tally>; SAMPLES_MAX]>,
}

impl Reads {
    /// Counts a read of a range that begins at `key`.
    pub(crate) fn note(&self, key: &[u8]) {
        if self.is_sampled.load(Ordering::Relaxed) {
            self.slots().iter_mut().flatten().for_each(|tally| tally.add(key));
        }
    }

    /// Starts counting reads in `tally`. Returns `None` if `SAMPLES_MAX` samples are already running.
    pub(super) fn sample(&self, tally: Tally) -> Option<Sample<'_>> {
        let mut slots = self.slots();
        let slot = slots.iter().position(Option::is_none)?;
        slots[slot] = Some(tally);
        self.is_sampled.store(true, Ordering::Relaxed);
        Some(Sample { reads: self, slot: Some(slot) })
    }

    fn slots(&self) -> MutexGuard<'_, [Option<Tally>; SAMPLES_MAX]> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A running count of reads. Dropping it stops the count and frees its slot in `Reads`, so a client that disconnects
/// early does not leak the slot.
pub(super) struct Sample<'a> {
    reads: &'a Reads,
    slot: Option<usize>,
}

impl Sample<'_> {
    /// Stops counting. Only the first call returns the tally.
    pub(super) fn finish(&mut self) -> Option<Tally> {
        let mut slots = self.reads.slots();
        let tally = slots[self.slot.take()?].take();
        self.reads.is_sampled.store(slots.iter().any(Option::is_some), Ordering::Relaxed);
        tally
    }
}

impl Drop for Sample<'_> {
    fn drop(&mut self) {
        self.finish();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Grouping;

    #[test]
    fn slots_are_limited_and_a_dropped_sample_frees_its_own() {
        let reads = Reads::default();
        let sample = || reads.sample(Tally::new(Grouping { prefix: Vec::new(), depth: 1 }));
        let mut open: Vec<_> = (0..SAMPLES_MAX).map(|_| sample().unwrap()).collect();
        assert!(sample().is_none());
        open.pop();
        assert!(sample().is_some());
        reads.note(b"k");
        assert_eq!(open[0].finish().unwrap().json()["prefixes"][""], 1);
        drop(open);
        assert!(!reads.is_sampled.load(Ordering::Relaxed));
    }
}
