//! Compares the costs of fixed tasks with their budgets in `scenarios/budgets.txt`.
//!
//! A lost cache, batch or wake-up changes no answer, and neither does a small leak. Each of them makes some task need
//! more time, memory, disk calls or traffic. The simulator counts those exactly, on any machine.

mod cluster_tasks;
mod meter;
mod store_tasks;

use std::fmt::Write as _;
use std::time::Duration;

use detcd_node::config::Config;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sim::disk::Timing;
use sim::network::LinkOptions;
use sim::random::Stream;
use sim::{Hardware, World};

use self::meter::{Costs, METERS, Meter};
use super::{Lab, run, settings};
use crate::dice::Dice;
use crate::plan::Drill;
use crate::run::operator::mistakes::{Checked, Trouble};

const BUDGETS: &str = include_str!("../../../../../../budgets.txt");
/// Costs vary by chance, for example with a split vote. A task fails only if all attempts exceed its budget.
const ATTEMPTS: usize = 6;
/// A budget is the highest cost among this many seeds.
const SEEDS: u64 = 24;

pub(super) struct Workload {
    pub(super) name: &'static str,
    members: usize,
    configure: fn(&mut Config),
    perform: for<'a> fn(&'a Lab, &'a mut Meter) -> BoxFuture<'a, Checked>,
}

pub(super) const WORKLOADS: [Workload; 7] = [
    Workload { name: "reads", members: 1, configure: |_| {}, perform: store_tasks::reads },
    Workload { name: "small-reads", members: 1, configure: small, perform: store_tasks::reads },
    Workload { name: "small-upkeep", members: 1, configure: small, perform: store_tasks::upkeep },
    Workload { name: "large-values", members: 1, configure: uncached, perform: store_tasks::large },
    Workload { name: "traffic", members: 3, configure: |_| {}, perform: cluster_tasks::traffic },
    Workload { name: "small-lag", members: 3, configure: small, perform: cluster_tasks::lag },
    Workload { name: "leaders", members: 3, configure: checked, perform: cluster_tasks::leaders },
];

/// Lowers the member's limits, so that a few hundred kilobytes of data exceed them.
fn small(config: &mut Config) {
    let sizes = &mut config.sizes;
    (sizes.chunk_rows, sizes.chunk_bytes, sizes.flush_changes) = (32, 8 << 10, 160);
    (sizes.row_cache_bytes, sizes.page_cache_bytes) = (32 << 10, 32 << 10);
    (sizes.log_cache_bytes, sizes.unsynced_bytes, sizes.pending_bytes) =
        (64 << 10, 16 << 10, 64 << 10);
    (config.snapshot_count, config.snapshot_catchup_entries) = (200, 100);
    (config.wal_segment_bytes, config.lease_checkpoint_interval) =
        (64 << 10, Duration::from_secs(1));
}

fn uncached(config: &mut Config) {
    let sizes = &mut config.sizes;
    (sizes.row_cache_bytes, sizes.page_cache_bytes, sizes.log_cache_bytes) = (0, 0, 0);
    (sizes.chunk_rows, sizes.chunk_bytes) = (200, 128 << 10);
}

fn checked(config: &mut Config) {
    (config.compact_hash_check, config.strict_reconfig_check) = (true, false);
    (config.compact_hash_check_time, config.corrupt_check_time) =
        (Duration::from_millis(300), Duration::from_millis(700));
}

pub(super) async fn check(workload: &'static Workload, world: &World, dice: &mut Dice) -> Checked {
    let mut lowest = measure(workload, world, dice).await?;
    for _ in 1..ATTEMPTS {
        if excess(BUDGETS, workload.name, &lowest).is_none() {
            break;
        }
        world.branch(world.true_time(), dice.below(u64::MAX));
        combine(&mut lowest, measure(workload, world, dice).await?, u64::min);
    }
    excess(BUDGETS, workload.name, &lowest).map_or(Ok(()), |excess| {
        let advice = "if that is intended, replace scenarios/budgets.txt with the output of `cargo sim -- budgets`";
        Err(Trouble::Violation(format!("{excess}; {advice}")))
    })
}

/// Measures all tasks, and returns the text of `scenarios/budgets.txt`.
pub(crate) fn record() -> Result<String, String> {
    let mut text = "# The costs that the drill `budgets` allows. `cargo sim -- budgets` prints this file.\n# task".to_owned();
    METERS.iter().for_each(|(name, _)| text += &format!(" | {name}"));
    for workload in &WORKLOADS {
        let with_seed = |seed| {
            let measured = sim::run(seed, move || async move {
                let world = World::default();
                let mut dice = Dice::new(world.streams().source(Stream::Fault, "budgets"));
                measure(workload, &world, &mut dice).await
            });
            measured.map_err(|trouble| format!("{} with seed {seed}: {trouble}", workload.name))
        };
        let mut highest = with_seed(0)?;
        for seed in 1..SEEDS {
            combine(&mut highest, with_seed(seed)?, u64::max);
        }
        for (task, costs) in highest {
            _ = write!(text, "\n{:<32}", format!("{}/{task}", workload.name));
            costs.iter().for_each(|cost| _ = write!(text, " {cost:>8}"));
        }
    }
    Ok(text)
}

async fn measure(workload: &'static Workload, world: &World, dice: &mut Dice) -> Checked<Costs> {
    let constant = |micros| Duration::from_micros(micros)..Duration::from_micros(micros + 1);
    let mut config = settings(workload.members, workload.configure);
    config.hardware = Hardware {
        disk: Timing { sync: constant(700), ..Timing::default() },
        link: Some(LinkOptions { latency: constant(400), ..LinkOptions::default() }),
    };
    world.measure_memory();
    // A printed log would cost the members memory.
    let _silence = sim::log::count_warnings();
    let perform = |lab: Lab| {
        async move {
            let mut meter = Meter::new(lab.members.cluster.clone());
            (workload.perform)(&lab, &mut meter).await.map(|()| meter.finish())
        }
        .boxed()
    };
    run(world, Drill::Budgets, &config, dice.clone(), perform).await
}

fn combine(costs: &mut Costs, others: Costs, choose: fn(u64, u64) -> u64) {
    for ((_, costs), (_, others)) in costs.iter_mut().zip(others) {
        costs.iter_mut().zip(others).for_each(|(cost, other)| *cost = choose(*cost, other));
    }
}

/// Describes the first cost that exceeds its budget by more than a tenth plus the slack of its meter.
fn excess(budgets: &str, workload: &str, costs: &Costs) -> Option<String> {
    costs.iter().find_map(|(task, costs)| {
        let name = format!("{workload}/{task}");
        let mut lines = budgets.lines().map(str::split_whitespace);
        let line = lines.find_map(|mut words| (words.next() == Some(&name)).then_some(words));
        let budgets: Vec<u64> = line.into_iter().flatten().flat_map(str::parse).collect();
        if budgets.len() != METERS.len() {
            return Some(format!("the task {task} has no budget"));
        }
        let mut all = METERS.iter().zip(costs).zip(budgets);
        let (((meter, _), cost), budget) =
            all.find(|(((_, slack), cost), budget)| **cost > budget + budget / 10 + slack)?;
        Some(format!("the task {task} needs {cost} {meter}, but its budget is {budget}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_syncs(task: &'static str, syncs: u64) -> Option<String> {
        let costs = METERS.map(|(name, _)| if name == "syncs" { syncs } else { 0 });
        let budgets = format!("# A comment.\r\nreads/get{}\r\n", " 100".repeat(METERS.len()));
        excess(&budgets, "reads", &vec![(task, costs)])
    }

    #[test]
    fn a_cost_may_exceed_its_budget_only_a_little() {
        assert_eq!(with_syncs("get", 111), None);
        let message = "the task get needs 112 syncs, but its budget is 100";
        assert_eq!(with_syncs("get", 112).unwrap(), message);
    }

    #[test]
    fn a_task_without_a_budget_fails() {
        assert_eq!(with_syncs("put", 0).unwrap(), "the task put has no budget");
    }
}
