//! Tests that `await` ties faults to events.

use std::time::Duration;

use jepsen_like::observation::{Fact, Role};
use reports::Verdict;
use scenarios::run::{Ran, judge};

use crate::support::{observations, plan_of, run_plan};

fn run(steps: &str) -> (Ran, Verdict) {
    let plan = plan_of(&format!("clients 1\nwatchers 0\nduration 3s\n{steps}"));
    let ran = run_plan(&plan, 1);
    let verdict = judge(&plan, &ran).verdict;
    (ran, verdict)
}

#[test]
fn a_fault_hits_the_member_at_its_event_and_later_steps_keep_their_distance() {
    let (ran, verdict) =
        run("at 1s pause leader for 2s\nat 1s await election as winner within 5s\n\
                              at 1s kill winner\nat 2s restart winner");
    assert_eq!(verdict, Verdict::Pass);
    let is_election = |fact: &Fact| matches!(fact, Fact::Role { role: Role::Leader, .. });
    let elected = observations(&ran).find(|seen| seen.time > 0 && is_election(&seen.fact));
    let (elected, kill) = (elected.expect("a new leader is elected"), &ran.faults[1]);
    assert_eq!(kill.member.map(|member| member as u64), Some(elected.member));
    assert!(kill.from.abs_diff(Duration::from_micros(elected.time)) < Duration::from_millis(2));
    let down = kill.to.expect("the member restarts") - kill.from;
    assert!(down.abs_diff(Duration::from_secs(1)) < Duration::from_millis(3), "{down:?}");
}

#[test]
fn an_event_that_does_not_happen_makes_the_run_inconclusive() {
    let (ran, verdict) =
        run("at 1s remember any as hit\nat 1s await election as hit within 1s\nat 1s kill hit");
    assert_eq!((verdict, ran.counts.crashes), (Verdict::Inconclusive, 0));
}
