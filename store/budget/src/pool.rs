//! Counts the bytes that connections hold.
//!
//! A connection has room while it holds less than is free. So one greedy connection gets half of a pool, two get a
//! third each, and a part stays free for others. Switches share their buffers by this rule, as "dynamic thresholds".

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use tokio::sync::Notify;

/// A connection may hold this much even of a full pool, so that small requests always pass.
const GUARANTEED_BYTES: usize = 128 << 10;
/// A connection that holds no more than this has a client that keeps up.
pub(crate) const DRAINED_BYTES: usize = 16 << 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the memory budget is exhausted")]
pub struct Exhausted;

#[derive(Debug)]
pub(crate) struct Pool {
    pub(crate) limit: usize,
    used: AtomicUsize,
}

impl Pool {
    pub(crate) fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self { limit, used: AtomicUsize::new(0) })
    }

    pub(crate) fn used(&self) -> usize {
        self.used.load(Relaxed)
    }
}

/// The part of a pool that one connection holds.
#[derive(Debug)]
pub(crate) struct Share {
    pool: Arc<Pool>,
    used: AtomicUsize,
    /// Notified when this connection frees bytes.
    pub(crate) freed: Notify,
}

impl Share {
    pub(crate) fn of(pool: &Arc<Pool>) -> Arc<Self> {
        Arc::new(Self { pool: Arc::clone(pool), used: AtomicUsize::new(0), freed: Notify::new() })
    }

    pub(crate) fn used(&self) -> usize {
        self.used.load(SeqCst)
    }

    pub(crate) fn has_room(&self) -> bool {
        self.used() < GUARANTEED_BYTES || self.used() + self.pool.used() < self.pool.limit
    }

    /// Work that can be postponed leaves a quarter of the pool to other work, and has no guaranteed bytes.
    pub(crate) fn has_spare_room(&self) -> bool {
        self.used() + self.pool.used() <= self.pool.limit / 4 * 3
    }

    /// A connection whose client keeps up may also use the last quarter.
    pub(crate) fn has_room_for_stream(&self) -> bool {
        self.has_spare_room() || self.used() <= DRAINED_BYTES && self.pool.used() < self.pool.limit
    }

    /// Whether this connection alone holds more than the pool has.
    pub(crate) fn is_overdrawn(&self) -> bool {
        self.used() > self.pool.limit.max(GUARANTEED_BYTES)
    }

    pub(crate) fn charge(self: &Arc<Self>, bytes: usize) -> Charge {
        let mut charge = Charge { share: Some(Arc::clone(self)), bytes: 0 };
        charge.set(bytes);
        charge
    }
}

/// Counts bytes until it is dropped. The default belongs to no pool, and always has room.
#[derive(Debug, Default)]
pub struct Charge {
    share: Option<Arc<Share>>,
    bytes: usize,
}

impl Charge {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the size, even if the pool has no room.
    pub fn set(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        let Some(share) = &self.share else { return };
        if bytes > before {
            share.pool.used.fetch_add(bytes - before, Relaxed);
            share.used.fetch_add(bytes - before, SeqCst);
        } else if bytes < before {
            share.pool.used.fetch_sub(before - bytes, Relaxed);
            share.used.fetch_sub(before - bytes, SeqCst);
            share.freed.notify_waiters();
        }
    }

    /// Adds bytes that the work cannot do without. A connection's only charge may fill the whole pool.
    pub fn grow(&mut self, more: usize) -> Result<(), Exhausted> {
        let fits = |share: &Arc<Share>| {
            let others = share.used() - self.bytes;
            others + share.pool.used() + more <= share.pool.limit
        };
        if more > 0 && self.bytes + more > GUARANTEED_BYTES && !self.share.as_ref().is_none_or(fits)
        {
            return Err(Exhausted);
        }
        self.set(self.bytes + more);
        Ok(())
    }

    /// Whether the connection may hold more bytes for work that could be postponed.
    pub fn has_spare_room(&self) -> bool {
        self.share.as_ref().is_none_or(|share| share.has_spare_room())
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn greedy_connections_get_equal_shares_and_leave_one_free() {
        for (connections, expected) in [(1, 60), (2, 40), (5, 20)] {
            let pool = Pool::new(120 * MIB);
            let shares: Vec<_> = (0..connections).map(|_| Share::of(&pool)).collect();
            let greedy = shares.iter().cycle().take(1000).filter(|share| share.has_room());
            let held: Vec<_> = greedy.map(|share| share.charge(MIB)).collect();
            assert!(shares.iter().all(|share| share.used() == expected * MIB), "{shares:?}");
            drop(held);
            assert_eq!(pool.used(), 0);
        }
    }

    #[test]
    fn a_full_pool_refuses_all_but_small_charges() {
        let pool = Pool::new(8 * MIB);
        let (mut large, mut small) = (Share::of(&pool).charge(0), Share::of(&pool).charge(0));
        assert_eq!((large.grow(8 * MIB), large.grow(1)), (Ok(()), Err(Exhausted)));
        assert_eq!((small.grow(GUARANTEED_BYTES), small.grow(1)), (Ok(()), Err(Exhausted)));
        assert_eq!(pool.used(), 8 * MIB + GUARANTEED_BYTES);
    }
}
