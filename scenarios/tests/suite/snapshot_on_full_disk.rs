//! Tests that the script `snapshot-on-full-disk` makes a transfer fail. Its verdict alone does not show this, and also
//! allows a member to stop on a full disk.

use reports::Verdict;
use scenarios::campaign::{Details, find, run_one};

#[test]
fn a_transfer_fails_and_the_running_member_installs_a_later_one() {
    let script = find("snapshot-on-full-disk").expect("the script is built in");
    let runs = (0..4).map(|seed| run_one(&script, seed, &Details::default()));
    let mut runs = runs.inspect(|run| assert_eq!(run.verdict, Verdict::Pass, "{:?}", run.findings));
    // In a few seeds, no transfer writes while the disk is full.
    let failures = ["create", "write"].map(|call| format!("no room for {call} of state-*.seg"));
    let run = runs.find(|run| failures.iter().any(|it| run.reached.contains_key(it)));
    let run = run.expect("no transfer ran out of space");
    assert_eq!((run.counts.stops, run.counts.crashes), (0, 0), "the member must keep running");
    assert!(run.counts.installed_snapshots >= 1);
}
