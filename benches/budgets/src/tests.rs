//! Compares the costs with `budgets.txt`.

use sim_allocator as _;

use super::{Costs, METERS, WORKLOADS, combine, measure};

const BUDGETS: &str = include_str!("../budgets.txt");
/// Costs vary by chance, for example with a split vote. A task fails only if all attempts exceed its budget.
const ATTEMPTS: u64 = 6;

/// Describes the first cost that exceeds its budget by more than a tenth plus the slack of its meter.
fn excess(budgets: &str, workload: &str, costs: &Costs) -> Option<String> {
    costs.iter().find_map(|(task, costs)| {
        let name = format!("{workload}/{task}");
        let mut lines = budgets.lines().map(str::split_whitespace);
        let line = lines.find_map(|mut words| (words.next() == Some(&name)).then_some(words));
        let budgets: Vec<u64> = line.into_iter().flatten().flat_map(str::parse).collect();
        if budgets.len() != METERS.len() {
            return Some(format!("{name} has no budget"));
        }
        let mut all = METERS.iter().zip(costs).zip(budgets);
        let (((meter, _), cost), budget) =
            all.find(|(((_, slack), cost), budget)| **cost > budget + budget / 10 + slack)?;
        Some(format!("{name} needs {cost} {meter}, but its budget is {budget}"))
    })
}

#[test]
fn every_task_stays_within_its_budget() {
    for workload in WORKLOADS {
        let (mut lowest, mut seeds) = (measure(workload, 0), 1..ATTEMPTS);
        while let Some(excess) = excess(BUDGETS, workload.0, &lowest) {
            let advice = "if that is intended, replace benches/budgets/budgets.txt with the output of `cargo sim -- budgets`";
            let seed = seeds.next().unwrap_or_else(|| panic!("{excess}; {advice}"));
            combine(&mut lowest, measure(workload, seed), u64::min);
        }
    }
}

#[test]
fn a_task_needs_a_budget_and_may_exceed_it_only_a_little() {
    let budgets = format!("# A comment.\r\nreads/get{}\r\n", " 100".repeat(METERS.len()));
    let with_syncs = |task, syncs| {
        let costs = METERS.map(|(name, _)| if name == "syncs" { syncs } else { 0 });
        excess(&budgets, "reads", &vec![(task, costs)])
    };
    assert_eq!(with_syncs("get", 111), None);
    assert_eq!(with_syncs("get", 112).unwrap(), "reads/get needs 112 syncs, but its budget is 100");
    assert_eq!(with_syncs("put", 0).unwrap(), "reads/put has no budget");
}
