//! Generates random steps that erase a member's disk and, in most cases, replace the member.
//!
//! These steps are drawn from their own random stream, so the rest of a plan does not depend on them.

use std::time::Duration;

use crate::dice::Dice;
use crate::step::{Action, MachineFault, MembershipChange, Step, Who};

/// The name that steps use for the affected member.
const NAME: &str = "lost";
/// The smallest cluster that still has a quorum after it loses one member.
const MEMBERS_MIN: usize = 3;

/// Draws the steps for the loss of one disk. One run in six has such steps.
pub(super) fn draw(mut dice: Dice, members: usize, duration: Duration) -> Vec<Step> {
    if dice.below(6) > 0 || members < MEMBERS_MIN {
        return Vec::new();
    }
    let lost = || Who::Named(NAME.to_owned());
    let who = dice.pick(&[Who::Leader, Who::Follower, Who::Any]).clone();
    let at = dice.millis(1_000..=5_000);
    let mut steps = vec![
        Step { at: at..=at, action: Action::Remember(who, NAME.to_owned()) },
        Step { at: at..=at, action: Action::Machine(lost(), MachineFault::LoseDisk) },
    ];
    if dice.percent(60) {
        // An operator restarts the member with an empty disk by mistake.
        let again = at + dice.millis(20..=2_000);
        steps.push(Step { at: again..=again, action: Action::Restart(lost()) });
    }
    if dice.percent(80) {
        let then = at + dice.millis(500..=5_000);
        let replace = MembershipChange::Replace(lost());
        steps.push(Step { at: then..=then, action: Action::Membership(replace) });
    }
    steps.retain(|step| *step.at.end() <= duration);
    steps
}

/// Draws several losses for a cluster that repairs itself. Some repairs meet a power loss.
pub(super) fn in_turn(dice: &mut Dice, duration: Duration) -> Vec<Step> {
    let (mut steps, mut at) = (Vec::new(), dice.millis(300..=1_500));
    let lost = || Who::Named(NAME.to_owned());
    while at < duration {
        let who = dice.pick(&[Who::Leader, Who::Follower, Who::Any]).clone();
        steps.push(Step { at: at..=at, action: Action::Remember(who, NAME.to_owned()) });
        for fault in
            [MachineFault::LoseDisk, MachineFault::PowerLoss].into_iter().take(1 + dice.index(2))
        {
            steps.push(Step { at: at..=at, action: Action::Machine(lost(), fault) });
            at += dice.millis(10..=200);
            steps.push(Step { at: at..=at, action: Action::Restart(lost()) });
            at += dice.millis(300..=900);
        }
        at += dice.millis(100..=1_500);
    }
    steps.retain(|step| *step.at.end() <= duration);
    steps
}
