//! Runs seeds of the random scenario that failed in the past. A code change that shifts the events of such a run may
//! keep it from reaching the situation that failed.

use std::fs;

use reports::Verdict;
use scenarios::script::parse;
use scenarios::swarm;

use crate::support::assert_verdict;

#[test]
#[ignore = "takes two minutes; .ci/nightly runs it"]
fn seeds_that_failed_pass() {
    let long = [
        40_000_576, 40_000_907, 40_000_938, 40_001_572, 40_001_859, 40_002_003, 40_002_484,
        51_002_912, 52_002_312, 52_005_123, 52_005_805, 53_003_140, 53_004_039, 54_002_010,
        55_010_774, 55_017_338, 55_018_764, 56_015_394, 58_001_620, 9_600_505,
    ];
    let long = long.map(|seed| (seed, swarm::long_plan(seed)));
    // The files keep the original plans, because a seed gives another plan after a change of the generator. They run
    // under the swarm's name, because only a random plan may skip steps.
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/suite/fixed_seeds");
    let saved = fs::read_dir(folder).unwrap().map(|file| {
        let path = file.unwrap().path();
        let seed = path.file_stem().unwrap().to_str().unwrap();
        (seed.parse().unwrap(), parse(swarm::NAME, &fs::read_to_string(&path).unwrap()).unwrap())
    });
    for (seed, plan) in long.into_iter().chain(saved) {
        assert_verdict(&plan, seed, Verdict::Pass);
    }
}

#[test]
fn a_member_that_stops_with_a_backlog_stores_every_applied_entry() {
    let plan = parse(swarm::NAME, include_str!("fixed_seeds/8102772.txt")).unwrap();
    assert_verdict(&plan, 8_102_772, Verdict::Pass);
}
