//! Measures the simulated costs of fixed tasks. A lost cache, batch or wake-up changes no answer, but raises a cost.

#![expect(clippy::unwrap_used, reason = "a failed task panics")]

mod cluster_tasks;
mod meter;
mod requests;
mod store_tasks;
mod testbed;
#[cfg(test)]
mod tests;

use std::time::Duration;

use detcd_node::config::Config;
use futures_util::future::LocalBoxFuture;

use self::meter::{Costs, METERS};
use self::testbed::{Testbed, measure};

/// A budget is the highest cost among this many seeds.
const SEEDS: u64 = 24;

type Tasks = fn(&Testbed) -> LocalBoxFuture<'_, ()>;
/// The name, the number of members, their settings, and the tasks.
type Workload = (&'static str, usize, fn(&mut Config), Tasks);

const WORKLOADS: [Workload; 7] = [
    ("reads", 1, |_| {}, |it| Box::pin(store_tasks::reads(it))),
    ("small-reads", 1, small, |it| Box::pin(store_tasks::reads(it))),
    ("small-upkeep", 1, small, |it| Box::pin(store_tasks::upkeep(it))),
    ("large-values", 1, uncached, |it| Box::pin(store_tasks::large(it))),
    ("traffic", 3, |_| {}, |it| Box::pin(cluster_tasks::traffic(it))),
    ("small-lag", 3, small, |it| Box::pin(cluster_tasks::lag(it))),
    ("leaders", 3, checked, |it| Box::pin(cluster_tasks::leaders(it))),
];

/// Lowers the member's limits, so that a few hundred kilobytes of data exceed them.
fn small(config: &mut Config) {
    let sizes = &mut config.sizes;
    (sizes.chunk_rows, sizes.chunk_bytes, sizes.flush_changes) = (32, 8 << 10, 160);
    (sizes.row_cache_bytes, sizes.page_cache_bytes) = (32 << 10, 32 << 10);
    (sizes.log_cache_bytes, sizes.pending_bytes) = (64 << 10, 64 << 10);
    (sizes.unsynced_bytes, config.wal_segment_bytes) = (16 << 10, 64 << 10);
    (config.snapshot_count, config.snapshot_catchup_entries) = (200, 100);
    config.lease_checkpoint_interval = Duration::from_secs(1);
}

fn uncached(config: &mut Config) {
    let sizes = &mut config.sizes;
    (sizes.row_cache_bytes, sizes.page_cache_bytes, sizes.log_cache_bytes) = (0, 0, 0);
    (sizes.chunk_rows, sizes.chunk_bytes) = (200, 128 << 10);
}

fn checked(config: &mut Config) {
    (config.compact_hash_check, config.strict_reconfig_check) = (true, false);
    config.compact_hash_check_time = Duration::from_millis(300);
    config.corrupt_check_time = Duration::from_millis(700);
}

/// Measures all tasks, and returns the text of `budgets.txt` without its last line break.
///
/// # Panics
///
/// If a task fails, or the program does not link `sim-allocator`.
pub fn record() -> String {
    let mut text =
        "# The costs that each task may have. `cargo sim -- budgets` prints this file.\n# task"
            .to_owned();
    text.extend(METERS.map(|(name, _)| format!(" | {name}")));
    for workload in WORKLOADS {
        let mut highest = measure(workload, 0);
        (1..SEEDS).for_each(|seed| combine(&mut highest, measure(workload, seed), u64::max));
        for (task, costs) in highest {
            text += &format!("\n{:<32}", format!("{}/{task}", workload.0));
            text.extend(costs.map(|cost| format!(" {cost:>8}")));
        }
    }
    text
}

fn combine(costs: &mut Costs, others: Costs, choose: fn(u64, u64) -> u64) {
    for ((_, costs), (_, others)) in costs.iter_mut().zip(others) {
        costs.iter_mut().zip(others).for_each(|(cost, other)| *cost = choose(*cost, other));
    }
}
