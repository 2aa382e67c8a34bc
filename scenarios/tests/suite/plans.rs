//! Tests that a seed always produces the same plan. Otherwise, a recorded seed would no longer repeat its run.
//!
//! After an intended change, `INSTA_UPDATE=always cargo test -p scenarios plans` accepts the new plans.

use scenarios::run::{Options, simulate};
use scenarios::script::{parse, with_seed};
use scenarios::swarm;

#[test]
fn swarm_seeds_keep_their_plans() {
    for seed in [0, 4, 6, 87] {
        insta::assert_snapshot!(format!("swarm-{seed}"), swarm::long_plan(seed).to_string());
    }
    insta::assert_snapshot!("short-1", swarm::short_plan(1).to_string());
    insta::assert_snapshot!("accidents-1", swarm::plan(1).to_string());
    insta::assert_snapshot!("focused-2", swarm::plan(2).to_string());
}

#[test]
fn a_plan_that_was_shown_replays_its_seed() {
    let seed = 11;
    let plan = swarm::plan(seed);
    let shown = with_seed(&plan, seed);
    assert!(shown.contains("\n# Shown for seed 11.\n"), "{shown}");
    let again = parse("shown.txt", &shown).expect("what is shown is a script");
    assert_eq!(again.about, plan.about);
    let digest = |plan| simulate(plan, seed, &Options::default()).digest;
    assert_eq!(digest(&again), digest(&plan));
}
