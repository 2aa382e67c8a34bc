//! Tests of several parts of a member together, in a simulated cluster.

mod alarms;
mod compaction;
mod lost_leader;
mod memory_budget;
mod memory_limit;
mod row_cache;
mod watchers;

use std::alloc::System;

use tracking_allocator::Allocator;

/// [`sim::World::measure_memory`] counts nothing without this allocator.
#[global_allocator]
static ALLOCATOR: Allocator<System> = Allocator::system();
