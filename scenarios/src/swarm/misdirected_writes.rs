//! Generates random steps that make a disk write land at a wrong offset.
//!
//! These steps use their own random stream, so the rest of a plan does not depend on them.

use std::time::Duration;

use crate::dice::Dice;
use crate::step::{Action, MachineFault, MembershipChange, Step, Who};

/// The name that steps use for the affected member.
const NAME: &str = "astray";
/// The possible prefixes of the affected file's name. Empty means any file.
const FILES: [&str; 4] = ["", "wal", "wal", "state"];
/// The smallest cluster that still has a quorum after it loses one member.
const MEMBERS_MIN: usize = 3;

/// Draws the steps for one misdirected write. One run in five has such steps.
pub(super) fn draw(mut dice: Dice, members: usize, duration: Duration) -> Vec<Step> {
    if dice.below(5) > 0 || members < MEMBERS_MIN {
        return Vec::new();
    }
    let hit = || Who::Named(NAME.to_owned());
    let who = dice.pick(&[Who::Leader, Who::Follower, Who::Follower, Who::Any]).clone();
    let files = (*dice.pick(&FILES)).to_owned();
    let at = dice.millis(1_000..=6_000);
    let mut steps = vec![
        (at, Action::Remember(who, NAME.to_owned())),
        (at, Action::Machine(hit(), MachineFault::MisdirectWrite { files })),
    ];
    // A member reads its whole log only when it starts. It is restarted, so that it can detect the damage.
    if dice.percent(85) {
        let down = at + dice.millis(20..=2_500);
        let end = if dice.percent(50) { MachineFault::Kill } else { MachineFault::PowerLoss };
        steps.push((down, Action::Machine(hit(), end)));
        let up = down + dice.millis(20..=1_500);
        steps.push((up, Action::Restart(hit())));
    }
    if dice.percent(40) {
        let then = at + dice.millis(2_000..=6_000);
        steps.push((then, Action::Membership(MembershipChange::Replace(hit()))));
    }
    steps.retain(|(at, _)| *at <= duration);
    steps.into_iter().map(|(at, action)| Step { at: at..=at, action }).collect()
}
