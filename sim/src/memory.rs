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

/// Length of `LIVE`. An account uses slot `id % COUNTERS`, so fewer than `COUNTERS` accounts may be open at once.
const COUNTERS: usize = 1 << 12;

static LIVE: [AtomicI64; COUNTERS] = [const { AtomicI64::new(0) }; COUNTERS];

/// The sum of all allocations of each account, including the freed ones.
static TOTAL: [AtomicU64; COUNTERS] = [const { AtomicU64::new(0) }; COUNTERS];

/// Number of runs in this process that measure memory.
static METERS: Mutex<usize> = Mutex::new(0);

fn counter(id: &AllocationGroupId) -> &'static AtomicI64 {
    &LIVE[id.as_usize().get() % COUNTERS]
}

fn total(id: &AllocationGroupId) -> &'static AtomicU64 {
    &TOTAL[id.as_usize().get() % COUNTERS]
}

struct Tracker;

impl Tracker {
    fn add(id: &AllocationGroupId, bytes: i64) {
        if *id != AllocationGroupId::ROOT {
            counter(id).fetch_add(bytes, Ordering::Relaxed);
            total(id).fetch_add(u64::try_from(bytes).unwrap_or(0), Ordering::Relaxed);
        }
    }
}

impl AllocationTracker for Tracker {
    fn allocated(&self, _address: usize, bytes: usize, _whole: usize, id: AllocationGroupId) {
        Self::add(&id, bytes as i64);
    }

    fn deallocated(
        &self,
        _address: usize,
        bytes: usize,
        _whole: usize,
        id: AllocationGroupId,
        _current: AllocationGroupId,
    ) {
        Self::add(&id, -(bytes as i64));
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
        counter(&id).store(0, Ordering::Relaxed);
        total(&id).store(0, Ordering::Relaxed);
        Self { id, token: Arc::new(Mutex::new(token)) }
    }

    /// Runs `work` and counts its allocations for this machine.
    pub(crate) fn charge<T>(&self, work: impl FnOnce() -> T) -> T {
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
        total(&self.id).load(Ordering::Relaxed)
    }

    /// The number of bytes that are allocated now.
    pub(crate) fn live(&self) -> u64 {
        u64::try_from(counter(&self.id).load(Ordering::Relaxed)).unwrap_or(0)
    }
}

/// Runs `work` without counting its allocations for any machine. This is for state of the simulator that changes while
/// a machine's task is polled, such as the content of its disk. `work` must not poll tasks or free memory of a machine.
pub(crate) fn uncharged<T>(work: impl FnOnce() -> T) -> T {
    AllocationRegistry::untracked(work)
}
