//! Trades the throughput of a flood of writes for the latency of other writers, but only while there are any.
//!
//! A write passes the queue for turns, but not the writes in flight. So a restrained flood gets fewer of those.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use crate::turns::Party;

/// A party floods if its unfinished writes exceed this size.
const FLOOD_BYTES: usize = 512 << 10;
/// A restrained write counts this many times towards the writes in flight.
const FACTOR: usize = 6;
/// A restraint ends after this much flooding, which takes about ten seconds at full speed.
const RESTRAINT_BYTES: usize = 1 << 30;

#[derive(Debug, Default)]
pub(crate) struct Floods {
    /// Each unfinished write of a flood holds a clone.
    flooding: Arc<()>,
    restraint_bytes: AtomicUsize,
}

/// A write that waits for its turn or is in flight.
#[derive(Debug)]
pub(crate) struct Unfinished {
    /// The write's part of the writes in flight.
    pub(crate) weight: usize,
    party: Arc<Party>,
    size: usize,
    flooding: Option<Arc<()>>,
}

impl Floods {
    pub(crate) fn begin(&self, party: &Arc<Party>, size: usize) -> Unfinished {
        let earlier = party.unfinished_bytes.fetch_add(size, Relaxed);
        if earlier == 0 && Arc::strong_count(&self.flooding) > 1 {
            self.restraint_bytes.store(RESTRAINT_BYTES, Relaxed);
        }
        let is_flood = earlier > FLOOD_BYTES;
        let spend = |left: usize| left.checked_sub(size);
        let is_restrained =
            is_flood && self.restraint_bytes.fetch_update(Relaxed, Relaxed, spend).is_ok();
        Unfinished {
            weight: if is_restrained { FACTOR * size } else { size },
            party: Arc::clone(party),
            size,
            flooding: is_flood.then(|| Arc::clone(&self.flooding)),
        }
    }
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        // This comes first, or the party's next write could take the end of its own flood for another party's.
        self.flooding = None;
        self.party.unfinished_bytes.fetch_sub(self.size, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn a_flood_is_restrained_only_for_a_while_after_it_meets_another_writer() {
        let (floods, [careless, polite]) = (Floods::default(), ["a", "b"].map(Party::new));
        drop(floods.begin(&polite, 1));
        let burst = || [(); 3].map(|()| floods.begin(&careless, MIB));
        drop(burst());
        let alone = burst();
        assert!(alone.iter().all(|write| write.weight == MIB));
        assert_eq!(floods.begin(&polite, 1).weight, 1);
        let restrained = (0..2000).take_while(|_| floods.begin(&careless, MIB).weight == 6 * MIB);
        assert_eq!(restrained.count(), 1024);
    }
}
