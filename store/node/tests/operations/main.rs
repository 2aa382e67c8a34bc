//! Tests of a cluster's life on simulated machines: founding, membership changes, repairs, overload and stops.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

mod client_limits;
mod damaged_blocks;
mod files;
mod forced_clusters;
mod founding;
mod logins;
mod membership;
mod membership_model;
mod operator;
mod overload;
mod rejoins;
mod stops;
mod succession;
mod timers;
mod wrong_data;

use std::alloc::System;

use tracking_allocator::Allocator;

/// [`sim::World::measure_memory`] counts nothing without this allocator.
#[global_allocator]
static ALLOCATOR: Allocator<System> = Allocator::system();
