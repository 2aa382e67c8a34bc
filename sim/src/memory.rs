//! Measures how much memory each machine has allocated.
//!
//! All machines of a run share one thread. Allocations during a poll of a task are charged to the task's machine. The
//! allocator stores the account beside each allocation, so memory that another task frees is credited to the right
//! machine. This works only in programs whose global allocator is [`tracking_allocator::Allocator`]. It makes
//! allocations slower, so it is off unless a run requests it.

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use tracking_allocator::{
    AllocationGroupId, AllocationGroupToken, AllocationRegistry, AllocationTracker,
};

/// An account uses the slot `id % SLOTS`, so fewer than `SLOTS` accounts may be open at once.
const SLOTS: usize = 1 << 12;

static COUNTERS: [Counters; SLOTS] = [const { Counters::new() }; SLOTS];

/// Number of runs in this process that measure memory.
static METERS: Mutex<usize> = Mutex::new(0);

/// The work of a machine's processes since the machine was added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Usage {
    /// The bytes that are allocated now.
    pub live_bytes: u64,
    /// The highest `live_bytes` since the last call of [`crate::Host::take_usage`].
    pub peak_bytes: u64,
    /// The sum of all allocations, including the freed ones.
    pub allocated_bytes: u64,
    pub allocations: u64,
    /// How often a task has run.
    pub polls: u64,
}

struct Counters {
    live_bytes: AtomicI64,
    peak_bytes: AtomicI64,
    allocated_bytes: AtomicU64,
    allocations: AtomicU64,
    polls: AtomicU64,
}

impl Counters {
    const fn new() -> Self {
        Self {
            live_bytes: AtomicI64::new(0),
            peak_bytes: AtomicI64::new(0),
            allocated_bytes: AtomicU64::new(0),
            allocations: AtomicU64::new(0),
            polls: AtomicU64::new(0),
        }
    }

    fn of(id: &AllocationGroupId) -> &'static Self {
        &COUNTERS[id.as_usize().get() % SLOTS]
    }
}

struct Tracker;

impl AllocationTracker for Tracker {
    fn allocated(&self, _address: usize, bytes: usize, _whole: usize, id: AllocationGroupId) {
        if id != AllocationGroupId::ROOT {
            let counters = Counters::of(&id);
            let before = counters.live_bytes.fetch_add(bytes as i64, Ordering::Relaxed);
            counters.peak_bytes.fetch_max(before + bytes as i64, Ordering::Relaxed);
            counters.allocated_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
            counters.allocations.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn deallocated(
        &self,
        _address: usize,
        bytes: usize,
        _whole: usize,
        id: AllocationGroupId,
        _current: AllocationGroupId,
    ) {
        if id != AllocationGroupId::ROOT {
            Counters::of(&id).live_bytes.fetch_sub(bytes as i64, Ordering::Relaxed);
        }
    }
}

/// A guard that enables allocation tracking. Tracking stays on while any such guard exists.
#[derive(Debug)]
pub(crate) struct Meter;

impl Meter {
    pub(crate) fn new() -> Self {
        let mut meters = METERS.lock().unwrap_or_else(PoisonError::into_inner);
        if *meters == 0 {
            // This fails if the tracker was set before, which is fine.
            _ = AllocationRegistry::set_global_tracker(Tracker);
            AllocationRegistry::enable_tracking();
        }
        *meters += 1;
        Self
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        let mut meters = METERS.lock().unwrap_or_else(PoisonError::into_inner);
        *meters -= 1;
        if *meters == 0 {
            AllocationRegistry::disable_tracking();
        }
    }
}

/// Counts the memory that one machine has allocated; clones share the count.
#[derive(Clone)]
pub(crate) struct Account {
    id: AllocationGroupId,
    token: Arc<Mutex<AllocationGroupToken>>,
}

impl std::fmt::Debug for Account {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Account").field("live", &self.live()).finish()
    }
}

impl Account {
    pub(crate) fn open() -> Self {
        let token =
            AllocationGroupToken::register().expect("a process opens fewer than 2^64 accounts");
        let id = token.id();
        let Counters { live_bytes, peak_bytes, allocated_bytes, allocations, polls } =
            Counters::of(&id);
        [live_bytes, peak_bytes].iter().for_each(|it| it.store(0, Ordering::Relaxed));
        [allocated_bytes, allocations, polls].iter().for_each(|it| it.store(0, Ordering::Relaxed));
        Self { id, token: Arc::new(Mutex::new(token)) }
    }

    /// Runs one poll of a task, and counts its allocations for this machine.
    pub(crate) fn charge<T>(&self, work: impl FnOnce() -> T) -> T {
        Counters::of(&self.id).polls.fetch_add(1, Ordering::Relaxed);
        match self.token.try_lock() {
            Ok(mut token) => {
                let _entered = token.enter();
                work()
            }
            // This call is nested in another call of `charge`, which holds the lock and already counts the allocations.
            Err(_) => work(),
        }
    }

    /// The number of bytes that were ever allocated.
    pub(crate) fn total(&self) -> u64 {
        Counters::of(&self.id).allocated_bytes.load(Ordering::Relaxed)
    }

    /// The number of bytes that are allocated now.
    pub(crate) fn live(&self) -> u64 {
        u64::try_from(Counters::of(&self.id).live_bytes.load(Ordering::Relaxed)).unwrap_or(0)
    }

    pub(crate) fn take_usage(&self) -> Usage {
        let (counters, live_bytes) = (Counters::of(&self.id), self.live());
        let peak = counters.peak_bytes.swap(live_bytes.cast_signed(), Ordering::Relaxed);
        Usage {
            live_bytes,
            peak_bytes: u64::try_from(peak).unwrap_or(0),
            allocated_bytes: self.total(),
            allocations: counters.allocations.load(Ordering::Relaxed),
            polls: counters.polls.load(Ordering::Relaxed),
        }
    }
}

/// Runs `work` without counting its allocations for any machine. This is for state of the simulator that changes while
/// a machine's task is polled, such as the content of its disk. `work` must not poll tasks or free memory of a machine.
pub(crate) fn uncharged<T>(work: impl FnOnce() -> T) -> T {
    AllocationRegistry::untracked(work)
}
