//! Tests the steps and the checkers for accidents with volumes.

use std::time::Duration;

use reports::Verdict;
use scenarios::plan::Plan;
use scenarios::run::{Options, judge, simulate};
use scenarios::script::parse;
use scenarios::swarm;

use crate::support::{assert_verdict, run_plan};

/// All members forget the same writes, which none of them can notice.
const ROLLBACK: &str = "at 1s copy-volume all as old\n\
                        at 2s attach-volume all from old\n\
                        at 2s restart all";

fn script(lines: &str) -> String {
    format!("# A test.\nelection-timeout 500ms\nclients 2\npace 100ms\nduration 5s\n{lines}\n")
}

fn plan(lines: &str) -> Plan {
    parse("test", &script(lines)).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn a_loss_that_no_member_can_notice_passes() {
    let plan = plan(ROLLBACK);
    let ran = run_plan(&plan, 7);
    let judged = judge(&plan, &ran);
    assert_eq!(judged.verdict, Verdict::Pass, "{:?}", judged.findings);
    let as_one = jepsen_like::checker::check_beginning(&ran.history, &Default::default());
    assert!(as_one.is_some(), "the run has lost acknowledged writes");
}

#[test]
fn a_wrong_answer_in_the_second_history_is_found() {
    let plan = plan(ROLLBACK);
    let options = Options { falsified_from: Some(Duration::from_secs(4)), ..Options::default() };
    let judged = judge(&plan, &simulate(&plan, 7, &options));
    assert_eq!(judged.verdict, Verdict::Violation);
    assert!(judged.findings[0].message.contains("count"), "{:?}", judged.findings);
}

#[test]
fn damage_to_an_empty_volume_makes_a_script_inconclusive() {
    let plan = plan("self-repair yes\nat 1s detach-volume 1 as gone\nat 2s damage-volume 1 value");
    assert_verdict(&plan, 7, Verdict::Inconclusive);
}

#[test]
fn scripts_that_the_checkers_cannot_judge_are_refused() {
    for (lines, reason) in [
        ("at 1s attach-volume 1 from old", "no earlier step saves a volume as `old`"),
        ("at 1s damage-volume 1 bit\nat 2s lose-disk 2", "`lose-disk` cannot be combined"),
        ("at 1s add-member\nat 2s damage-volume 1 bit", "`add-member` cannot be combined"),
        ("users 1\nat 1s damage-volume 1 bit", "`users` cannot be combined"),
    ] {
        let error = parse("test", &script(lines)).expect_err(lines).to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn a_run_with_accidents_repeats_its_events() {
    for seed in 0..3 {
        let digest = || run_plan(&swarm::accident_plan(seed), seed).digest;
        assert_eq!(digest(), digest(), "seed {seed}");
    }
}

fn assert_passes(plan: &Plan, seed: u64) {
    assert_verdict(plan, seed, Verdict::Pass);
}

#[test]
fn an_idle_member_without_a_leader_notices_a_second_cluster() {
    let plan = plan(
        "at 500ms kill 1 3\nat 1s partition {1 3} {2}\nat 1s detach-volume 1 3 as lost\n\
         at 1s restart all\nat 3s heal",
    );
    (0..4).for_each(|seed| assert_passes(&plan, seed));
}

#[test]
fn a_blank_founder_learns_that_a_repair_has_replaced_it() {
    let plan = plan(
        "self-repair yes\nat 100ms detach-volume 2 as first\nat 100ms restart 2\n\
         at 2s partition {2 3} {1}\nat 2s detach-volume 2 3 as second\nat 2s restart all\n\
         at 3150ms heal\nat 3150ms partition {1 2} {3}",
    );
    (0..4).for_each(|seed| assert_passes(&plan, seed));
}

/// The first line of each script says what happens in it.
#[test]
fn scripts_that_have_found_bugs_pass() {
    for (script, seed) in [
        (include_str!("accidents/forgotten-dispute.txt"), 600_827),
        (include_str!("accidents/stuck-ahead.txt"), 702_070),
        (include_str!("accidents/repaired-leader.txt"), 706_406),
        (include_str!("accidents/disputed-snapshot.txt"), 731_919),
        (include_str!("accidents/disputed-rows.txt"), 736_255),
        (include_str!("accidents/failover-in-doubt.txt"), 736_635),
        (include_str!("accidents/leader-without-quorum.txt"), 737_774),
        (include_str!("accidents/other-length.txt"), 901_451),
        (include_str!("accidents/unfinished-rejoin.txt"), 1_009_572),
        (include_str!("accidents/reply-of-lost-entry.txt"), 1_305_472),
        (include_str!("accidents/purged-evidence.txt"), 1_700_596),
        (include_str!("accidents/lagging-third-member.txt"), 919_781_030_550),
        (include_str!("accidents/unseen-conflict.txt"), 17),
        (include_str!("accidents/slow-blamed-member.txt"), 51),
    ] {
        assert_passes(&parse("test", script).unwrap(), seed);
    }
}

/// The plans have rival leaders of one term, a snapshot with an earlier compaction, logs that do not overlap, and two
/// alarms for members that turn out to be right.
#[test]
fn plans_that_have_found_bugs_pass() {
    for seed in [10_202, 10_211, 10_634, 10_837, 100_545] {
        assert_passes(&swarm::accident_plan(seed), seed);
    }
}
