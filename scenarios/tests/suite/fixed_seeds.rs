//! Runs seeds of the random scenario that failed in the past. A code change that shifts the events of such a run may
//! keep it from reaching the situation that failed.

use reports::Verdict;
use scenarios::campaign::{Details, Subject, run_one};
use scenarios::swarm;

#[test]
#[ignore = "takes two minutes; .ci/nightly runs it"]
fn seeds_that_failed_pass() {
    let long = [
        40_000_576, 40_000_907, 40_000_938, 40_001_572, 40_001_859, 40_002_003, 40_002_484,
        51_002_912, 52_002_312, 52_005_123, 52_005_805, 53_003_140, 53_004_039, 54_002_010,
        55_010_774, 55_017_338, 55_018_764, 56_015_394, 58_001_620, 9_600_505,
    ];
    let short =
        [9_400_128, 9_400_236, 9_400_362, 9_500_838, 9_600_522, 9_600_818, 9_600_829, 9_601_004];
    let long = long.map(|seed| (seed, swarm::long_plan(seed)));
    let drawn = [
        314_504,
        315_485,
        317_030,
        324_575,
        440_422,
        440_470,
        1_004_409,
        1_007_905,
        1_311_900,
        1_314_601,
        1_315_478,
        1_400_505,
        1_609_059,
        1_701_081,
        393_510_210_956,
    ]
    .map(|seed| (seed, swarm::plan(seed)));
    for (seed, plan) in
        long.into_iter().chain(drawn).chain(short.map(|seed| (seed, swarm::short_plan(seed))))
    {
        let run = run_one(&Subject::Script(plan), seed, &Details::default());
        assert_eq!(run.verdict, Verdict::Pass, "seed {seed}: {:?}", run.findings);
    }
}
