//! Tests that a seed always produces the same plan. Otherwise, a recorded seed would no longer repeat its run.
//!
//! After an intended change, `INSTA_UPDATE=always cargo test -p scenarios plans` accepts the new plans.

use std::collections::BTreeSet;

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

/// Each feature is an actor, or the start of a line or of a step in a printed plan.
const FEATURES: [&str; 34] = [
    "callers",
    "settings",
    "monitor",
    "export",
    "undo",
    "takeover",
    "users",
    "holders",
    "lockers",
    "electors",
    "slow-watchers",
    "clock-offsets",
    "tls",
    "fsync",
    "round-trip",
    "chunk-rows",
    "cache-bytes",
    "pending-bytes",
    "auto-compaction",
    "corruption-checks",
    "quota",
    "discovery",
    "audit",
    "backups",
    "proxy",
    "json",
    "deadline",
    "self-repair",
    "lose-disk",
    "power-loss",
    "pause",
    "defragment",
    "move-leader",
    "compact",
];

#[test]
fn all_pairs_and_most_triples_of_features_meet() {
    let mut met = BTreeSet::new();
    for seed in 0..2_000 {
        let text = swarm::plan(seed).to_string();
        let words = text.lines().flat_map(|line| match line.split_once(' ') {
            Some(("actors", actors)) => actors.split(' ').collect(),
            Some(("at", _)) => Vec::from_iter(line.split(' ').nth(2)),
            _ => Vec::from_iter(line.split(' ').next()),
        });
        let known = words.filter_map(|word| FEATURES.into_iter().find(|it| *it == word));
        met.extend(triples(&Vec::from_iter(BTreeSet::from_iter(known))));
    }
    let all = triples(&Vec::from_iter(BTreeSet::from(FEATURES)));
    let (pairs, triples): (Vec<_>, Vec<_>) =
        all.iter().partition(|[_, second, third]| second == third);
    assert_eq!(Vec::from_iter(pairs.into_iter().filter(|it| !met.contains(*it))), [&[""; 3]; 0]);
    let found = triples.iter().filter(|it| met.contains(**it)).count();
    assert!(found * 10 >= triples.len() * 9, "only {found} of {} triples occur", triples.len());
}

/// A triple whose last two features are equal stands for a pair.
fn triples(features: &[&'static str]) -> Vec<[&'static str; 3]> {
    let mut triples = Vec::new();
    for (at, first) in features.iter().enumerate() {
        for (at, second) in features.iter().enumerate().skip(at + 1) {
            triples.extend(features[at..].iter().map(|third| [*first, *second, *third]));
        }
    }
    triples
}
