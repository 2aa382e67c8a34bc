//! Tests that the script `snapshot-on-full-disk` makes a transfer fail. Its verdict alone does not show this, and also
//! allows a member to stop on a full disk.

use reports::Verdict;
use scenarios::campaign::{Details, find, run_one};

#[test]
fn a_transfer_fails_and_the_running_member_installs_a_later_one() {
    let script = find("snapshot-on-full-disk").expect("the script is built in");
    let run = run_one(&script, 0, &Details::default());
    assert_eq!(run.verdict, Verdict::Pass, "{:?}", run.findings);
    let has_failed = ["create", "write"]
        .iter()
        .any(|call| run.reached.contains_key(&format!("no room for {call} of state-*.seg")));
    assert!(has_failed, "no transfer ran out of space: {:?}", run.reached);
    assert_eq!((run.counts.stops, run.counts.crashes), (0, 0), "the member must keep running");
    assert!(run.counts.installed_snapshots >= 1);
}
