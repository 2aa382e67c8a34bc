//! Parses and runs the scripts of the tests.

use scenarios::plan::Plan;
use scenarios::run::{Options, Ran, simulate};
use scenarios::script::parse;

pub(crate) fn plan_of(lines: &str) -> Plan {
    parse("test", &format!("# A test.\n{lines}")).unwrap_or_else(|error| panic!("{error}"))
}

pub(crate) fn run_plan(plan: &Plan, seed: u64) -> Ran {
    simulate(plan, seed, &Options::default())
}
