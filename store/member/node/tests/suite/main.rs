//! Tests of members on simulated machines: the cases that random plans seldom reach.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

mod alarms;
mod client_limits;
mod damaged_blocks;
mod data_formats;
mod elections;
mod files;
mod forced_clusters;
mod founding;
mod health;
mod leaderless;
mod leases;
mod log_store;
mod logins;
mod lost_leader;
mod membership;
mod membership_model;
mod memory_budget;
mod memory_limit;
mod operator;
mod overload;
mod peers;
mod rejoins;
mod row_cache;
mod snapshots;
mod split_clusters;
mod stops;
mod succession;
mod timers;
mod watchers;
mod wrong_data;

use std::alloc::System;

use tracking_allocator::Allocator;

/// [`sim::World::measure_memory`] counts nothing without this allocator.
#[global_allocator]
static ALLOCATOR: Allocator<System> = Allocator::system();
