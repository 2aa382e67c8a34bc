//! A run counts the steps that it has executed, and says why it has skipped the others.

use std::time::Duration;

use scenarios::plan::Plan;
use scenarios::run::{Place, Ran, judge};

use crate::support::{plan_of, run_plan};

fn plan(steps: &str) -> Plan {
    plan_of(&format!("members 3\nclients 3\nduration 4s\n{steps}\n"))
}

fn ran(steps: &str) -> Ran {
    run_plan(&plan(steps), 7)
}

#[test]
fn link_faults_are_recorded_with_their_start_and_end() {
    let ran = ran("at 1s delay all - all by 5ms..20ms for 1s\n\
                   at 2500ms bandwidth 1 - clients 50000 bytes per second for 1m");
    let network: Vec<_> = ran.faults.iter().filter(|fault| fault.place == Place::Network).collect();
    let lasted = |at: usize| network[at].to.map(|to| to - network[at].from);
    // Timers are never early, and late by less than a millisecond.
    let millis = |at: usize| lasted(at).map(|lasted| lasted.as_millis());
    assert_eq!((0..3).map(millis).collect::<Vec<_>>(), [Some(1_000); 3]);
    assert_eq!(network[3].text, "throttled 1 - clients 50000 bytes per second");
    let cured = lasted(3).expect("healing ends the bandwidth limit");
    assert!(cured > Duration::from_secs(1) && cured < Duration::from_secs(30), "{cured:?}");
    assert!(ran.reached.contains_key("an operation was answered under a network fault"));
    assert_eq!((ran.struck["delay"], ran.struck["bandwidth"]), (1, 1));
}

#[test]
fn a_skipped_step_records_its_reason_and_no_fault() {
    let ran = ran("at 1s kill 1\nat 1500ms kill 1\nat 2s lose-disk 2\nat 3s lose-disk 3");
    assert_eq!((ran.struck["kill"], ran.struck["lose-disk"]), (1, 1));
    assert_eq!(ran.spared["kill"]["member 1 was already down"], 1);
    assert_eq!(ran.spared["lose-disk"]["the quorum may need the data of member 3"], 1);
    assert!(ran.faults.iter().all(|fault| !fault.text.contains("may need")));
}

#[test]
fn a_restart_is_skipped_if_no_selected_member_is_down() {
    let ran = ran("at 1s kill 1\nat 2s restart 2\nat 3s restart all");
    assert_eq!(ran.spared["restart"]["no selected member was down"], 1);
}

#[test]
fn completed_membership_changes_and_requests_count_as_steps_but_not_as_faults() {
    let ran = ran("at 1s add-member\nat 2s compact\nat 2s hash all\nat 3s move-leader follower");
    let done = ["add-member", "compact", "hash", "move-leader"];
    let missing: Vec<_> = done.iter().filter(|kind| !ran.struck.contains_key(**kind)).collect();
    assert!(missing.is_empty(), "{missing:?}: {:?}", ran.spared);
    let told: Vec<_> = ran.faults.iter().map(|fault| &fault.text).collect();
    let core_only = told.iter().all(|text| text.contains("the healed quorum") || *text == "killed");
    assert!(core_only, "{told:?}");
}

#[test]
fn promoting_a_voter_is_not_a_membership_change() {
    let ran = ran("at 1s promote 2");
    assert_eq!(ran.spared["promote"]["member 2 was not a learner"], 1);
    assert_eq!((ran.struck.get("promote"), ran.counts.changes), (None, 0));
}

#[test]
fn a_script_is_inconclusive_if_one_of_its_steps_has_no_effect() {
    let no_learner = "no member matched `learner`";
    for (steps, step, reason) in [
        (
            "at 1s promote 2\nat 2s kill 3\nat 2s defragment 3",
            "`promote`",
            "member 2 was not a learner",
        ),
        ("at 1s kill 1\nat 2s kill learner", "a step `kill`", no_learner),
        (
            "at 1s partition minority learner\nat 2s partition majority learner",
            "`partition`",
            no_learner,
        ),
        ("at 1s restart 1", "`restart`", "no selected member was down"),
    ] {
        let findings = judge(&plan(steps), &ran(steps)).findings;
        let doubts = findings.iter().map(|it| it.message.replace("too little happened: ", ""));
        assert_eq!(Vec::from_iter(doubts), [format!("{step} had no effect: {reason}")]);
    }
}

#[test]
fn a_partition_of_a_single_member_does_nothing() {
    let ran = run_plan(&plan_of("members 1\nduration 2s\nat 1s partition minority 1"), 7);
    assert_eq!(ran.spared["partition"]["the partition separated no members"], 1);
}

#[test]
fn faults_of_size_zero_do_nothing() {
    let faults = [
        "pause 1 for 0s",
        "slow-disk 1 9 times for 0s",
        "stall-disk 1 for 0s",
        "fill-disk 1 for 0s",
        "drift 1 0",
        "step-clock 1 0",
        "partition ring for 0s",
        "cut 1 from 2 for 0s",
        "one-way 1 -> 2 for 0s",
        "flap 1 - 2 every 300ms for 0s",
        "delay 1 - 2 by 0s for 1s",
        "clog 1 - 2 for 0s",
    ];
    let ran = ran(&faults.map(|fault| format!("at 1s {fault}")).join("\n"));
    assert!(ran.struck.is_empty(), "{:?}", ran.struck);
    assert_eq!(ran.spared.len(), faults.len(), "{:?}", ran.spared);
}

#[test]
fn a_fault_of_size_zero_ends_the_fault_that_it_replaces() {
    for (fault, zero) in [
        ("drift 1 1000", "drift 1 0"),
        ("slow-disk 1 9 times for 1m", "slow-disk 1 9 times for 0s"),
        ("lose 1 - 2 5 percent for 1m", "delay 1 - 2 by 0s for 100ms"),
    ] {
        let ran = ran(&format!("at 1s {fault}\nat 2s {zero}\nat 3s {zero}"));
        assert_eq!(ran.faults[0].to.map(|to| to.as_secs()), Some(2), "{fault}");
        assert_eq!(ran.spared.values().map(count).sum::<u64>(), 1, "the second `{zero}`");
    }
}

#[test]
fn heal_and_remember_are_listed_if_they_do_nothing() {
    let ran = ran(
        "at 1s cut 1 from 2\nat 2s heal\nat 3s heal\nat 3s heal\nat 3s remember learner as new",
    );
    assert_eq!(ran.spared["heal"]["no link was cut"], 2);
    assert_eq!(ran.spared["remember"]["no member matched `learner`"], 1);
}

#[test]
fn a_step_for_one_member_takes_the_lowest_number_of_a_group() {
    let ran = ran("at 1s remember all as first\nat 2s kill first");
    assert_eq!(ran.faults[0].member, Some(1));
}

#[test]
fn moving_the_leadership_to_the_leader_does_nothing() {
    let ran = ran("at 1s move-leader leader");
    assert_eq!(ran.spared["move-leader"]["the member was already the leader"], 1);
    assert_eq!(ran.struck.get("move-leader"), None);
}

#[test]
fn fail_disk_counts_as_executed_only_if_a_call_failed() {
    let ran = ran("at 1s fail-disk leader sync\nat 3s kill 1\nat 3s fail-disk 1 read");
    assert_eq!(ran.struck["fail-disk"] + ran.spared.get("fail-disk").map_or(0, count), 2);
    assert!(ran.struck["fail-disk"] >= 1, "a leader syncs");
    let armed = ran.faults.iter().filter(|fault| fault.text.starts_with("the next"));
    assert!(armed.clone().count() == 2 && armed.clone().all(|fault| fault.to.is_some()));
}

fn count(reasons: &std::collections::BTreeMap<String, u64>) -> u64 {
    reasons.values().sum()
}
