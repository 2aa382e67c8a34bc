//! Counts the bytes that connections hold, and decides who may take more.
//!
//! All kinds of memory come from one pool. A connection has room for a kind while its own bytes of that kind, added to
//! everyone's, stay below a multiple of the free bytes. So greedy connections get equal shares, and always leave a part
//! to other connections and other kinds. Switches share their buffers in this way, as "dynamic thresholds".

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use tokio::sync::Notify;

use crate::capacity::Capacity;

/// A connection may hold this much of each kind even of a full pool, so that small requests always pass.
pub(crate) const GUARANTEED_BYTES: usize = 128 << 10;
/// A connection that holds no more than this has a client that keeps up.
pub(crate) const DRAINED_BYTES: usize = 16 << 10;
/// One part in this many counts as free even in a full pool, so that one kind cannot stop the others.
const RESERVE_PARTS: usize = 32;
/// The capacity is refreshed whenever clients have been charged this much.
const TURNOVER_BYTES: usize = 1 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the memory budget is exhausted")]
pub struct Exhausted;

/// Work takes memory of these kinds in this order. What it holds while it waits never blocks a later kind for good.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Lease renewals and health checks.
    Urgent,
    /// Watchers, and calls that may last for any time.
    Streams,
    /// Requests that the service of a stream has not taken yet.
    Queued,
    Calls,
    /// Requests that wait for memory, as far as they have arrived.
    Unread,
    /// Requests that are being read.
    Arriving,
    Requests,
    /// Rows that a read has collected.
    Results,
    /// Events that are not yet part of a response.
    Events,
    /// Room for a response that the member is still loading. The client cannot free it.
    Reserved,
    /// Bytes that only wait for the client.
    Responses,
}

/// What short calls hold before they have a result.
pub(crate) const INPUT: &[Kind] = &[Kind::Calls, Kind::Unread, Kind::Arriving, Kind::Requests];
/// What waits for a client's streams.
pub(crate) const OUTPUT: &[Kind] = &[Kind::Events, Kind::Reserved, Kind::Responses];
/// Responses, whether they are complete or not.
pub(crate) const REPLIES: &[Kind] = &[Kind::Reserved, Kind::Responses];

/// What happens to a piece of work without room. Its threshold is the free bytes times half of this value.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Need {
    /// It can read its data again later. One connection gets a fifth of the pool.
    Spare = 1,
    /// A stream would wait. One connection gets a third.
    Stream = 2,
    /// A call would wait. One connection gets a half.
    Call = 4,
    /// It would fail or start over. One connection gets three quarters.
    Vital = 12,
}

#[derive(Debug, Default)]
struct Counts([AtomicUsize; Kind::Responses as usize + 1]);

impl Counts {
    fn of(&self, kinds: &[Kind]) -> usize {
        kinds.iter().map(|kind| self.0[*kind as usize].load(SeqCst)).sum()
    }
}

pub(crate) struct Pool {
    pub(crate) capacity: Capacity,
    held: Counts,
    used: AtomicUsize,
    turnover: AtomicUsize,
}

impl Pool {
    pub(crate) fn new(capacity: Capacity) -> Arc<Self> {
        Arc::new(Self { capacity, held: Counts::default(), used: 0.into(), turnover: 0.into() })
    }

    pub(crate) fn held(&self, kinds: &[Kind]) -> usize {
        self.held.of(kinds)
    }

    pub(crate) fn used(&self) -> usize {
        self.used.load(Relaxed)
    }

    pub(crate) fn free(&self) -> usize {
        self.capacity.bytes().saturating_sub(self.used())
    }

    pub(crate) fn refresh(&self) {
        self.capacity.refresh(self.used());
    }
}

/// How many of the `free` bytes a charge may take, if `counted` bytes already count against its threshold.
pub(crate) fn vital_part(free: usize, counted: usize) -> usize {
    let multiple = Need::Vital as usize / 2;
    free.saturating_mul(multiple).saturating_sub(counted) / (multiple + 1)
}

/// The part of the pool that one connection holds.
pub(crate) struct Share {
    pub(crate) pool: Arc<Pool>,
    held: Counts,
    /// Notified when this connection frees bytes.
    pub(crate) freed: Notify,
}

impl fmt::Debug for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.held.fmt(f)
    }
}

impl Share {
    pub(crate) fn of(pool: &Arc<Pool>) -> Arc<Self> {
        Arc::new(Self { pool: Arc::clone(pool), held: Counts::default(), freed: Notify::new() })
    }

    pub(crate) fn held(&self, kinds: &[Kind]) -> usize {
        self.held.of(kinds)
    }

    pub(crate) fn is_below(&self, kinds: &[Kind], need: Need) -> bool {
        let free = self.pool.free().max(self.pool.capacity.bytes() / RESERVE_PARTS);
        self.held(kinds) + self.pool.held(kinds) < free.saturating_mul(need as usize) / 2
    }

    /// Whether there is room for a few more bytes.
    pub(crate) fn has_room(&self, kinds: &[Kind], need: Need) -> bool {
        self.held(kinds) < GUARANTEED_BYTES || self.is_below(kinds, need)
    }

    /// Whether there is room for a whole value or chunk. A client that keeps up makes progress in a pool that other
    /// kinds have filled.
    pub(crate) fn has_room_for_step(&self, kinds: &[Kind], need: Need) -> bool {
        self.is_below(kinds, need) || self.held(kinds) <= DRAINED_BYTES && !self.is_flooded(kinds)
    }

    /// Whether the pool is full, and these kinds have a large part of it.
    pub(crate) fn is_flooded(&self, kinds: &[Kind]) -> bool {
        self.pool.free() == 0 && self.pool.held(kinds) > self.pool.capacity.bytes() / 8
    }

    pub(crate) fn charge(self: &Arc<Self>, kind: Kind, bytes: usize) -> Charge {
        self.count(kind, 0, bytes);
        Charge { owner: Some((Arc::clone(self), kind)), bytes, reserved: 0, wanted: 0 }
    }

    fn count(&self, kind: Kind, before: usize, after: usize) {
        let counters =
            [&self.pool.used, &self.pool.held.0[kind as usize], &self.held.0[kind as usize]];
        if after > before {
            let more = after - before;
            for counter in counters {
                counter.fetch_add(more, SeqCst);
            }
            // The applier charges for events, and must not wait for a measurement.
            if kind != Kind::Events
                && self.pool.turnover.fetch_add(more, Relaxed) % TURNOVER_BYTES + more
                    >= TURNOVER_BYTES
            {
                self.pool.refresh();
            }
        } else if after < before {
            for counter in counters {
                let held = counter.fetch_sub(before - after, SeqCst);
                assert!(held >= before, "{kind:?} frees bytes that it does not hold");
            }
            self.freed.notify_waiters();
        }
    }
}

/// Counts bytes until it is dropped. The default belongs to no pool, and always has room.
#[derive(Debug, Default)]
pub struct Charge {
    owner: Option<(Arc<Share>, Kind)>,
    bytes: usize,
    /// The pool counts at least this much, so that a read which has waited does not lose its room.
    reserved: usize,
    /// The size at which [`Self::grow`] has last failed.
    pub(crate) wanted: usize,
}

impl Charge {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    fn counted(&self) -> usize {
        self.bytes.max(self.reserved)
    }

    /// Changes the size, even if the pool has no room.
    pub fn set(&mut self, bytes: usize) {
        self.resize(bytes, self.reserved);
    }

    /// Tells that a request has arrived, that a response now waits for its client, or that a result is complete and
    /// needs no more of its reserved room.
    pub fn settle(&mut self) {
        match &self.owner {
            Some((share, Kind::Arriving)) => *self = share.charge(Kind::Requests, self.bytes),
            Some((share, Kind::Reserved)) => *self = share.charge(Kind::Responses, self.bytes),
            _ => self.resize(self.bytes, 0),
        }
    }

    pub(crate) fn resize(&mut self, bytes: usize, reserved: usize) {
        let before = self.counted();
        (self.bytes, self.reserved) = (bytes, reserved);
        if let Some((share, kind)) = &self.owner {
            share.count(*kind, before, self.counted());
        }
    }

    /// Adds bytes that the work cannot do without. A connection's only charge may fill most of the pool.
    pub fn grow(&mut self, more: usize) -> Result<(), Exhausted> {
        let wanted = self.bytes.saturating_add(more);
        if wanted > GUARANTEED_BYTES && wanted > self.bytes_max(0) {
            self.wanted = wanted;
            return Err(Exhausted);
        }
        self.set(wanted);
        Ok(())
    }

    /// The size to which this charge could grow now, in a pool of at least `capacity_min`.
    pub(crate) fn bytes_max(&self, capacity_min: usize) -> usize {
        let Some((share, kind)) = &self.owner else { return usize::MAX };
        let pool = &share.pool;
        let free = pool.capacity.bytes().max(capacity_min).saturating_sub(pool.used());
        let own = share.held(&[*kind]);
        assert!(own >= self.counted(), "a charge is part of its connection's share");
        // Beside another connection's huge result, a connection still gets a third of the rest.
        let beside_others = free.saturating_sub(2 * own) / 3;
        self.counted()
            + vital_part(free, own - self.counted() + pool.held(&[*kind])).max(beside_others)
    }

    /// How many more bytes work should take if it can also do with fewer.
    pub fn spare_bytes(&self) -> usize {
        self.bytes_max(0).saturating_sub(self.bytes) / 4
    }

    /// Whether the connection may hold more bytes for work that could be postponed.
    pub fn has_spare_room(&self) -> bool {
        self.owner.as_ref().is_none_or(|(share, kind)| match kind {
            kind if OUTPUT.contains(kind) => share.is_below(OUTPUT, Need::Spare),
            kind => share.is_below(&[*kind], Need::Spare),
        })
    }

    /// Whether a stream of the connection may get a few more bytes of events.
    pub fn has_room_for_small_events(&self) -> bool {
        self.owner.as_ref().is_none_or(|(share, _)| share.has_room(OUTPUT, Need::Stream))
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.resize(0, 0);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const MIB: usize = 1 << 20;

    fn pool(bytes: usize) -> Arc<Pool> {
        Pool::new(Capacity::new(bytes, || None, Arc::new(|| Duration::ZERO)))
    }

    #[test]
    fn greedy_connections_get_equal_shares_and_leave_room_for_others() {
        for (connections, need, expected) in
            [(1, Need::Spare, 24), (1, Need::Vital, 90), (2, Need::Vital, 48), (5, Need::Call, 15)]
        {
            let (pool, kinds) = (pool(120 * MIB), &[Kind::Streams]);
            let shares: Vec<_> = (0..connections).map(|_| Share::of(&pool)).collect();
            let greedy = shares.iter().cycle().take(1000).filter(|it| it.has_room(kinds, need));
            let held: Vec<_> = greedy.map(|share| share.charge(Kind::Streams, MIB)).collect();
            assert!(shares.iter().all(|share| share.held(kinds) == expected * MIB), "{shares:?}");
            assert!(Share::of(&pool).is_below(kinds, need));
            assert!(shares[0].is_below(&[Kind::Calls], need));
            drop(held);
            assert_eq!(pool.free(), 120 * MIB);
        }
    }

    #[test]
    fn the_largest_result_leaves_room_for_smaller_ones() {
        let pool = pool(7 * MIB);
        let [mut large, mut small] = [(); 2].map(|()| Share::of(&pool).charge(Kind::Results, 0));
        assert_eq!((large.grow(6 * MIB), large.grow(1)), (Ok(()), Err(Exhausted)));
        assert_eq!((small.grow(MIB / 3), small.grow(1)), (Ok(()), Err(Exhausted)));
        assert_eq!(pool.free(), MIB - MIB / 3);
    }
}
