//! Tests that each drill is done and passed.

use reports::Verdict;
use scenarios::plan::Drill;
use scenarios::run::{Options, judge, simulate};
use scenarios::script::parse;
use sim_allocator as _;

fn verdict(drill: Drill, members: usize) -> (Verdict, Vec<reports::Finding>) {
    let name = drill.name();
    let chunks = if drill == Drill::Scaling { "chunk-rows 7\n" } else { "" };
    let script = format!(
        "# A test.\nmembers {members}\nclients 1\npace 200ms\nduration 3s\nquick-end yes\nsnapshot-count 20\nsegment-bytes 4096\n{chunks}drill {name}\n"
    );
    let plan = parse("test", &script).expect("the script is valid");
    let judged = judge(&plan, &simulate(&plan, 1, &Options::default()));
    (judged.verdict, judged.findings)
}

#[test]
fn the_store_passes_each_drill() {
    for drill in Drill::ALL {
        let (verdict, findings) = verdict(*drill, 3);
        assert_eq!(verdict, Verdict::Pass, "{drill:?}: {findings:?}");
    }
}

#[test]
fn drills_follow_each_other_until_one_changes_the_cluster_for_good() {
    let plan =
        |drills| parse("test", &format!("# A test.\nduration 1s\nquick-end yes\ndrill {drills}\n"));
    let valid = plan("failover isolation export takeover").expect("the script is valid");
    let judged = judge(&valid, &simulate(&valid, 1, &Options::default()));
    assert_eq!((judged.verdict, judged.findings), (Verdict::Pass, vec![]));
    for (drills, reason) in [("takeover idle", "must be the last"), ("idle idle", "named twice")] {
        assert!(plan(drills).expect_err(drills).to_string().contains(reason));
    }
}

#[test]
fn a_drill_that_cannot_be_done_is_inconclusive() {
    assert_eq!(verdict(Drill::Failover, 1).0, Verdict::Inconclusive);
}

#[test]
fn settings_that_cannot_work_together_are_refused() {
    for (settings, reason) in [
        ("late-founder yes\nmembers 2", "line 2: `late-founder` needs at least 3 members"),
        ("late-founder yes\ndiscovery yes", "line 2: `discovery` has its own late founder"),
    ] {
        let error = parse("test", &format!("# A test.\n{settings}\n")).expect_err(settings);
        assert!(error.to_string().contains(reason), "{error}");
    }
}
