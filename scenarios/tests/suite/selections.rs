//! Tests which members a selection such as `two followers` affects, and when timed link cuts end.

use std::collections::BTreeSet;

use scenarios::run::{Outage, Ran};

use crate::support::{plan_of, run_plan};

fn ran(seed: u64, lines: &str) -> Ran {
    run_plan(&plan_of(&format!("clients 1\nwatchers 0\npace 500ms\n{lines}")), seed)
}

fn paused(seed: u64, selections: &[&str]) -> BTreeSet<usize> {
    let steps: Vec<_> =
        selections.iter().map(|who| format!("at 1s pause {who} for 10ms")).collect();
    let ran = ran(seed, &format!("duration 2s\n{}", steps.join("\n")));
    let pauses = ran.faults.iter().filter(|fault| fault.outage == Some(Outage::Paused));
    pauses.filter_map(|fault| fault.member).collect()
}

#[test]
fn selections_hit_the_members_that_they_name() {
    for seed in 0..3 {
        let followers = paused(seed, &["all except leader"]);
        assert_eq!(followers.len(), 2);
        assert_eq!(paused(seed, &["follower", "another follower"]), followers);
        assert_eq!(paused(seed, &["two followers"]), followers);
        assert_eq!(paused(seed, &["any except 1 3"]), BTreeSet::from([2]));
    }
    assert_eq!(paused(0, &["three followers"]), BTreeSet::new());
}

#[test]
fn a_timed_cut_ends_unless_another_cut_holds_its_links() {
    for cut in ["cut all from clients", "one-way all -> all", "partition {1} {2} {3}"] {
        let serves = |second: &str| {
            let steps =
                format!("at 1s {cut} for 1s\nat 1s {cut} {second}\nat 3s check serves within 6s");
            ran(0, &format!("duration 12s\n{steps}")).findings.is_empty()
        };
        assert!(serves("for 2s") && !serves("for 1m"), "{cut}");
    }
}

#[test]
fn a_swizzle_or_flap_heals_only_its_own_cuts() {
    for fault in ["swizzle every 100ms", "flap all - all every 100ms for 500ms"] {
        let serves = |cut: &str| {
            let steps = format!("{cut}\nat 1s {fault}\nat 3s check serves within 6s");
            ran(0, &format!("duration 10s\n{steps}")).findings.is_empty()
        };
        assert!(serves("") && !serves("at 1s partition {1} {2} {3}"), "{fault}");
    }
}
