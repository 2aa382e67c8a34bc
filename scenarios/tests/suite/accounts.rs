//! Tests that the check of accounts gets its answers.

use reports::Verdict;
use scenarios::run::{Options, judge, simulate};
use scenarios::script::parse;

#[test]
fn a_healthy_cluster_completes_many_rounds() {
    let script = "# A test.\nclients 1\nusers 1\nduration 8s\nquick-end yes\n";
    let plan = parse("test", script).unwrap();
    let ran = simulate(&plan, 1, &Options::default());
    assert_eq!(judge(&plan, &ran).verdict, Verdict::Pass);
    let rounds = ran.reached["a user's requests were checked after a change of its account"];
    assert!(rounds >= 10, "{rounds}");
}
