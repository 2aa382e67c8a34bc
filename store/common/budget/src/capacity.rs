//! The size of the budget: a fixed number of bytes, or half of the memory that the member does not need for itself.
//!
//! The other half covers what no charge counts: the allocator's waste, connections, and the growth of the index.

use std::sync::Mutex;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use crate::{Clock, lock};

const MEASUREMENT_INTERVAL: Duration = Duration::from_millis(250);
/// Clients keep up to this much even without free memory, so that an operator can still delete and compact.
const FLOOR_BYTES_MAX: usize = 32 << 20;

/// Returns the limit of the process and its free memory.
pub(crate) type Measure = fn() -> Option<(u64, u64)>;

pub(crate) struct Capacity {
    bytes: AtomicUsize,
    /// The memory that the process has beyond the floor; `usize::MAX` for a fixed capacity.
    headroom: AtomicUsize,
    /// This much of the free memory does not count as free.
    pub(crate) set_aside: AtomicUsize,
    measure: Measure,
    next_measurement: Mutex<Duration>,
    now: Clock,
}

impl Capacity {
    /// `bytes` holds as long as `measure` has no answer.
    pub(crate) fn new(bytes: usize, measure: Measure, now: Clock) -> Self {
        let (bytes, headroom) = (bytes.into(), usize::MAX.into());
        let (set_aside, next_measurement) = Default::default();
        let capacity = Self { bytes, headroom, set_aside, measure, next_measurement, now };
        capacity.refresh(0);
        capacity
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    pub(crate) fn is_measured(&self) -> bool {
        self.headroom.load(Relaxed) != usize::MAX
    }

    pub(crate) fn is_nearly_out_of_memory(&self) -> bool {
        self.headroom.load(Relaxed) == 0
    }

    /// Measures again, unless the last measurement is recent. Clients hold `charged` bytes.
    pub(crate) fn refresh(&self, charged: usize) {
        let (now, mut next) = ((self.now)(), lock(&self.next_measurement));
        if now < *next {
            return;
        }
        *next = now + MEASUREMENT_INTERVAL;
        drop(next);
        let Some((limit, free)) = (self.measure)() else { return };
        let [limit, free] = [limit, free].map(|it| usize::try_from(it).unwrap_or(usize::MAX));
        let floor = (limit / 16).min(FLOOR_BYTES_MAX);
        let spare = free.saturating_add(charged).saturating_sub(self.set_aside.load(Relaxed));
        self.bytes.store((spare / 2).clamp(floor, limit / 2), Relaxed);
        self.headroom.store(free.saturating_sub(floor), Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::AtomicU64;

    use super::*;

    #[test]
    fn the_capacity_shrinks_as_the_member_grows_but_not_as_clients_use_it() {
        static FREE: AtomicU64 = AtomicU64::new(1600);
        let seconds = AtomicU64::new(0);
        let now = Arc::new(move || Duration::from_secs(seconds.fetch_add(1, Relaxed)));
        let capacity = Capacity::new(1, || Some((1600, FREE.load(Relaxed))), now);
        for (free, charged, set_aside, expected) in [
            (1000, 0, 0, 500),
            (700, 300, 0, 500),
            (700, 300, 400, 300),
            (1500, 900, 0, 800),
            (0, 0, 0, 100),
        ] {
            capacity.set_aside.store(set_aside, Relaxed);
            FREE.store(free, Relaxed);
            capacity.refresh(charged);
            assert_eq!(
                (capacity.bytes(), capacity.is_nearly_out_of_memory()),
                (expected, free == 0)
            );
        }
    }
}
