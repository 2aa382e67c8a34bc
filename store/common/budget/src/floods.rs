//! Trades the throughput of a flood of writes for the latency of other writers, but only while there are any.
//!
//! Even a write that goes first must wait for the writes in flight. So a restrained flood gets fewer writes in flight.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use crate::turns::{Party, Turns};

/// A party floods if its unfinished writes exceed this size.
const FLOOD_BYTES: usize = 512 << 10;
/// The size of the restrained writes in flight.
const RESTRAINED_BYTES: usize = 1 << 20;
/// A restraint ends after this much flooding, which takes about ten seconds at full speed.
const RESTRAINT_LENGTH_BYTES: usize = 1 << 30;

#[derive(Debug)]
pub(crate) struct Floods {
    /// A restrained write takes one of these turns before its ordinary turn.
    pub(crate) turns: Arc<Turns>,
    /// The number of unfinished writes that belong to floods.
    writes: AtomicUsize,
    restraint_bytes: AtomicUsize,
}

/// A write that waits for its turn or is in flight.
#[derive(Debug)]
pub(crate) struct Unfinished {
    pub(crate) is_restrained: bool,
    party: Arc<Party>,
    size: usize,
    /// Set if the write belongs to a flood.
    floods: Option<Arc<Floods>>,
}

impl Floods {
    pub(crate) fn new() -> Arc<Self> {
        let turns = Turns::new(RESTRAINED_BYTES);
        Arc::new(Self { turns, writes: 0.into(), restraint_bytes: 0.into() })
    }

    pub(crate) fn writes(&self) -> usize {
        self.writes.load(SeqCst)
    }

    pub(crate) fn begin(self: &Arc<Self>, party: &Arc<Party>, size: usize) -> Unfinished {
        let is_flood = party.unfinished_bytes.fetch_add(size, Relaxed) > FLOOD_BYTES;
        // This is checked twice, because another thread may begin or end the party's own flood meanwhile.
        let is_calm = || party.flood_writes.load(SeqCst) == 0;
        if is_flood {
            party.flood_writes.fetch_add(1, SeqCst);
            self.writes.fetch_add(1, SeqCst);
        } else if is_calm() && self.writes() > 0 && is_calm() {
            self.restraint_bytes.store(RESTRAINT_LENGTH_BYTES, Relaxed);
        }
        let spend = |left: usize| left.checked_sub(size);
        let is_restrained =
            is_flood && self.restraint_bytes.fetch_update(Relaxed, Relaxed, spend).is_ok();
        let floods = is_flood.then(|| Arc::clone(self));
        Unfinished { is_restrained, party: Arc::clone(party), size, floods }
    }
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        if let Some(floods) = &self.floods {
            // In the other order, a party could take the end of its own flood for another party's.
            for writes in [&floods.writes, &self.party.flood_writes] {
                assert!(writes.fetch_sub(1, SeqCst) > 0, "a flood ends a write that has not begun");
            }
        }
        let unfinished = self.party.unfinished_bytes.fetch_sub(self.size, Relaxed);
        assert!(unfinished >= self.size, "a party ends a write that has not begun");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn a_flood_is_restrained_only_for_a_while_after_it_meets_another_writer() {
        let (floods, [careless, polite]) = (Floods::new(), ["a", "b"].map(Party::new));
        let _overlapping = floods.begin(&polite, 1);
        let burst = || [(); 3].map(|()| floods.begin(&careless, MIB));
        drop(burst());
        let alone = burst();
        assert!(alone.iter().all(|write| !write.is_restrained));
        assert!(!floods.begin(&polite, 1).is_restrained);
        let restrained = (0..2000).take_while(|_| floods.begin(&careless, MIB).is_restrained);
        assert_eq!(restrained.count(), 1024);
    }
}
