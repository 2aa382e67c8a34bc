//! Tests that every prefix of a passing history passes too, because a run is checked while it is in progress.

use std::time::Duration;

use jepsen_like::checker::check_beginning;
use jepsen_like::history::{Event, History};
use scenarios::campaign::find;
use scenarios::plan::Plan;
use scenarios::run::{Options, checker_options, judge, simulate};
use scenarios::swarm;

/// The number of history prefixes that are checked for each run.
const CUTS: usize = 60;

fn beginnings_pass(plan: &Plan, seed: u64) {
    let ran = simulate(plan, seed, &Options::default());
    let healed = ran.history.events.iter().position(|event| matches!(event, Event::Healed { .. }));
    let whole = &ran.history.events[..healed.expect("the run reached the healing phase")];
    for cut in 1..=CUTS {
        let beginning = History::from(whole[..whole.len() * cut / CUTS].to_vec());
        let violation = check_beginning(&beginning, &checker_options(plan));
        assert_eq!(violation, None, "{} seed {seed}, {cut} of {CUTS}", plan.name);
    }
}

#[test]
fn history_prefixes_of_scripted_runs_pass() {
    for name in [
        "leases-and-leader-changes",
        "auth-changes-under-load",
        "snapshot-catch-up",
        "locks-under-partitions",
        "elections-under-partitions",
        "no-space",
    ] {
        beginnings_pass(&find(name).expect(name).plan(3), 3);
    }
}

#[test]
fn history_prefixes_of_random_runs_pass() {
    for seed in 0..6 {
        beginnings_pass(&swarm::short_plan(seed), seed);
    }
}

#[test]
fn a_wrong_answer_ends_a_run_early() {
    let plan = &find("slow-disks").expect("it is there").plan(3);
    let falsified_from = Duration::from_secs(3);
    let options = Options { falsified_from: Some(falsified_from), ..Options::default() };
    let ran = simulate(plan, 3, &options);
    let stopped = ran.stopped.as_ref().map(|found| (found.checker, found.guarantee));
    assert_eq!(stopped, Some(("strict_serializability", "ANSWER")));
    assert!(
        ran.simulated < plan.duration.min(Duration::from_secs(9)),
        "it went on until {:?}",
        ran.simulated
    );
    assert_eq!(judge(plan, &ran).verdict, reports::Verdict::Violation);
}
