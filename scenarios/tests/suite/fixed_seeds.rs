//! Runs swarm seeds whose failures are fixed; `reports/clean-seeds.md` gives their causes. A seed reaches its case only
//! while the events before it stay the same.

use reports::Verdict;
use scenarios::campaign::{Details, Subject, run_one};

#[test]
fn seeds_that_failed_pass() {
    for seed in [40_000_576, 40_000_907, 40_000_938, 40_001_572, 40_001_859, 40_002_003, 40_002_484]
    {
        let run = run_one(&Subject::Swarm, seed, &Details::default());
        assert_eq!(run.verdict, Verdict::Pass, "seed {seed}: {:?}", run.findings);
    }
}
