//! Tests runs with misdirected writes. A member that reads a disk with such damage must refuse to start.

use jepsen_like::observation::Fact;
use reports::Verdict;
use scenarios::plan::Plan;
use scenarios::run::Ran;

use crate::support::{assert_verdict, observations, plan_of, run_plan};

/// Builds a plan that names a follower "hit", executes the given script lines, and then restarts that follower.
fn plan(hit: &str) -> Plan {
    plan_of(&format!(
        "members 3\nsnapshot-count 5000\nworkload writes\nclients 3\nduration 6s\n\
         at 1s remember follower as hit\n{hit}at 2s burst 40\nat 3s kill hit\nat 4s restart hit\n"
    ))
}

/// Counts the successful starts of members. A member that finds damage in its database or log does not start.
fn starts(ran: &Ran) -> usize {
    observations(ran).filter(|seen| matches!(seen.fact, Fact::Started { .. })).count()
}

#[test]
fn a_log_with_a_hole_is_refused() {
    let well = run_plan(&plan(""), 7);
    assert_eq!((well.counts.stops, starts(&well)), (0, 4), "an undamaged member restarts");
    for seed in [7, 8] {
        let ran = run_plan(&plan("at 1s misdirect-write hit files wal\n"), seed);
        assert_eq!(ran.struck.get("misdirect-write"), Some(&1), "{:?}", ran.spared);
        assert!(ran.counts.stops >= 1, "no member detected the damage");
        assert_eq!((starts(&ran), ran.left_down), (3, 0), "the damaged member must not start");
        assert!(ran.findings.is_empty(), "{:?}", ran.findings);
    }
}

#[test]
fn a_misdirected_write_is_counted_and_loses_no_acknowledged_data() {
    let plan = plan("at 1s misdirect-write hit files wal\n");
    let run = assert_verdict(&plan, 7, Verdict::Pass);
    let counts = &run.ledger.as_ref().expect("every run counts its faults").counts;
    assert_eq!(counts.get("misdirected writes"), Some(&1), "{counts:?}");
    assert!(counts.contains_key("members that stopped because of their disks"), "{counts:?}");
}

#[test]
fn a_misdirection_that_hits_no_write_is_inconclusive() {
    let plan = plan("at 1s misdirect-write hit files state.redb.new\n");
    let run = assert_verdict(&plan, 7, Verdict::Inconclusive);
    let told = run.findings.iter().any(|finding| {
        finding.message.contains("`misdirect-write` had no effect")
            && finding.message.contains("made no further write")
    });
    assert!(told, "{:?}", run.findings);
}

#[test]
fn no_more_members_are_hit_than_a_quorum_can_spare() {
    let hits = "at 1s misdirect-write hit files wal\nat 1s misdirect-write leader files wal\n";
    let ran = run_plan(&plan(hits), 7);
    assert_eq!(ran.struck.get("misdirect-write"), Some(&1));
    let reasons = &ran.spared["misdirect-write"];
    assert!(reasons.keys().all(|reason| reason.starts_with("the quorum may need")), "{reasons:?}");
}
