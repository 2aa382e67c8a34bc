//! Parses and runs the scripts of the tests.

use std::fs;
use std::path::{Path, PathBuf};

use jepsen_like::history::Event;
use jepsen_like::observation::Observation;
use reports::{Run, Verdict};
use scenarios::campaign::{Details, Planner, run_one};
use scenarios::plan::Plan;
use scenarios::run::{Options, Ran, simulate};
use scenarios::script::parse;

pub(crate) fn plan_of(lines: &str) -> Plan {
    parse("test", &format!("# A test.\n{lines}")).unwrap_or_else(|error| panic!("{error}"))
}

pub(crate) fn run_plan(plan: &Plan, seed: u64) -> Ran {
    simulate(plan, seed, &Options::default())
}

/// Runs a plan as a campaign does, and checks its verdict.
#[track_caller]
pub(crate) fn assert_verdict(plan: &Plan, seed: u64, verdict: Verdict) -> Run {
    let run = run_one(&Planner::Script(plan.clone()), seed, &Details::default());
    assert_eq!(run.verdict, verdict, "seed {seed} of\n{plan}{:?}", run.findings);
    run
}

pub(crate) fn observations(ran: &Ran) -> impl Iterator<Item = &Observation> {
    ran.history.events.iter().filter_map(|event| match event {
        Event::Observed(seen) => Some(seen),
        _ => None,
    })
}

/// An empty folder for one test.
pub(crate) fn folder(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("scenarios-{name}"));
    drop(fs::remove_dir_all(&folder));
    fs::create_dir_all(&folder).expect("the folder is writable");
    folder
}
