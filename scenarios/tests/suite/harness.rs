//! Tests the harness itself (H1, H4 and H5): it must report a planted failure, and must not pass a run in which too
//! little happened.
//!
//! The remaining self-tests are in other files. `sim/tests/suite/determinism.rs` tests a run that depends on more than
//! its seed (H2). `jepsen-like/tests/suite/checkers/metamorphic.rs` tests falsified histories (H3).
//! `scenarios/src/campaign/single_run.rs` tests a checker that panics (H6).

use std::collections::BTreeMap;

use jepsen_like::observation::Fact;
use reports::{Run, Verdict};
use scenarios::campaign::{Details, Planner, run_one};
use scenarios::plan::{Counter, MinimumCount};

use crate::support::{assert_verdict, observations, plan_of, run_plan};

/// Returns the checker name and the message of each finding.
fn found(run: &Run) -> Vec<(&str, &str)> {
    run.findings
        .iter()
        .map(|finding| (finding.checker.as_str(), finding.message.as_str()))
        .collect()
}

const QUIET: &str = "members 3\nclients 2\nduration 3s\nat 1s pause follower for 200ms\n";

#[test]
fn h1_a_run_that_must_fail_fails() {
    let canary = "members 3\nduration 4s\nat 1s kill all\nat 1100ms check serves within 1s\n";
    let run = assert_verdict(&plan_of(canary), 7, Verdict::Violation);
    assert!(found(&run).iter().any(|(checker, _)| *checker == "availability"), "{:?}", found(&run));
    assert_eq!(run.verdict.exit_code(), 1);
    assert!(run.story.is_some(), "a failed run has a detailed report");
}

#[test]
fn check_serves_fails_if_it_selects_no_member() {
    let plan = plan_of("members 3\nduration 4s\nat 2s check serves through learner within 1s\n");
    let run = assert_verdict(&plan, 7, Verdict::Violation);
    let [(checker, message)] = found(&run)[..] else { panic!("{:?}", found(&run)) };
    assert_eq!(checker, "availability");
    assert!(message.contains("through `learner`") && message.contains("no member"), "{message}");
}

#[test]
fn check_serves_needs_an_acknowledgement_before_its_deadline() {
    let serves = |fault: &str| {
        let script = format!(
            "members 3\nclients 1\nduration 2s\nat 1s {fault}\nat 1s check serves within 200ms"
        );
        run_plan(&plan_of(&script), 7).findings.is_empty()
    };
    assert!(!serves("clog all - clients for 300ms"));
    assert!(serves("cut 1 from clients"), "the other members serve in time");
}

#[test]
fn a_run_with_a_harmless_fault_passes() {
    assert_verdict(&plan_of(QUIET), 7, Verdict::Pass);
}

#[test]
fn h4_a_run_below_a_minimum_count_is_inconclusive() {
    let mut plan = plan_of(QUIET);
    plan.floors.push(MinimumCount { counter: Counter::Crashes, at_least: 1 });
    let run = assert_verdict(&plan, 7, Verdict::Inconclusive);
    assert_eq!(run.verdict.exit_code(), 2);
    assert!(found(&run)[0].1.contains("0 crashes"), "{:?}", found(&run));
}

#[test]
fn h5_a_fault_that_affects_no_member_is_inconclusive() {
    // The cluster has no learner, so `kill learner` affects no member.
    let plan = plan_of(&format!("{QUIET}at 2s kill learner\n"));
    let run = assert_verdict(&plan, 7, Verdict::Inconclusive);
    assert!(found(&run)[0].1.contains("`kill` had no effect"), "{:?}", found(&run));
}

#[test]
fn a_fault_for_a_replaced_member_does_not_hit_its_replacement() {
    // Member 2's replacement reuses its machine, so `fill-disk 2` must not hit the replacement.
    let script = "members 3\nclients 2\nduration 12s\nat 1s lose-disk 2\nat 2s replace-member 2\n\
                  at 8s fill-disk 2 for 2s\nat 8s burst 50\n";
    let run = assert_verdict(&plan_of(script), 7, Verdict::Inconclusive);
    let found = found(&run);
    assert!(found.iter().all(|(_, message)| message.contains("fill-disk")), "{found:?}");
}

#[test]
fn the_history_records_the_stop_of_a_removed_member() {
    let ran = run_plan(&plan_of("members 3\nclients 1\nduration 8s\nat 1s remove-member 2\n"), 1);
    assert!(ran.faults.iter().all(|fault| fault.ended().is_none()), "{:?}", ran.faults);
    let stops = observations(&ran).filter(|seen| seen.fact == Fact::Stopped);
    assert_eq!(Vec::from_iter(stops.map(|seen| seen.member)), [2]);
}

#[test]
fn no_disk_is_damaged_while_the_membership_is_changed() {
    // With members 4 and 5 down, the removal of member 3 is refused until they are back. Meanwhile, no disk may be
    // damaged, because the cluster needs all remaining members after the removal.
    let script =
        "members 5\nsnapshot-count 20\nclients 2\nduration 8s\nat 1s kill 4\nat 1s kill 5\n";
    let damage = "at 5s flip-bit 1 files state\nat 6s restart all\n";
    for (change, is_spared) in [("at 2s remove-member 3\n", true), ("", false)] {
        let plan = plan_of(&format!("{script}{change}{damage}"));
        let findings = run_one(&Planner::Script(plan), 7, &Details::default()).findings;
        let spared = findings.iter().any(|it| it.message.contains("`flip-bit` had no effect"));
        assert_eq!(spared, is_spared, "{findings:?}");
    }
}

/// The harness uses the reported membership to decide which disks it may damage without losing a quorum. If a restarted
/// member reported a wrong membership, the harness would damage disks that the cluster needs.
#[test]
fn a_restarted_member_reports_its_membership() {
    let script = "members 3\nduration 4s\nat 1s power-loss all\nat 1500ms restart all\n";
    let ran = run_plan(&plan_of(script), 7);
    let mut starts = BTreeMap::new();
    let mut told = BTreeMap::new();
    for seen in observations(&ran) {
        match &seen.fact {
            Fact::Started { .. } => *starts.entry(seen.member).or_default() += 1,
            Fact::Membership { voters, .. } if starts.get(&seen.member) == Some(&2) => {
                told.insert(seen.member, voters.clone());
            }
            _ => {}
        }
    }
    assert!(starts.values().all(|starts: &u32| *starts == 2), "{starts:?}");
    assert_eq!(told, (1..=3).map(|member| (member, vec![vec![1, 2, 3]])).collect());
}

#[test]
fn a_member_may_stop_after_a_long_pause_for_a_disk_call_that_failed_before() {
    let plan = plan_of(
        "members 3\nclients 1\nduration 16s\nat 1s stall-disk 1 for 300ms\nat 1s fail-disk 1 sync\n\
         at 1s send 1 writes through 2\nat 1200ms pause 1 for 14s\n",
    );
    assert_eq!(assert_verdict(&plan, 0, Verdict::Pass).counts.stops, 1);
}
