//! Generates random steps that corrupt stored data.
//!
//! These steps use their own random stream, so the rest of a plan does not depend on them.

use std::time::Duration;

use crate::dice::Dice;
use crate::step::{Action, Damage, MachineFault, Step, Who};

/// The possible prefixes of the affected file's name. Empty means any file.
const FILES: [&str; 4] = ["", "wal", "wal", "state"];

/// Draws the steps that corrupt stored data. One run in four has such steps, unless the cluster has only one member.
pub(super) fn draw(mut dice: Dice, members: usize, duration: Duration) -> Vec<Step> {
    let mut steps = Vec::new();
    if dice.below(4) > 0 || members == 1 {
        return steps;
    }
    let mut now = dice.millis(1_000..=6_000);
    while now < duration {
        let who = dice.pick(&[Who::Leader, Who::Follower, Who::Any, Who::Member(1)]).clone();
        let damage = *dice.pick(&Damage::ALL);
        let files = (*dice.pick(&FILES)).to_owned();
        let hit = Action::Machine(who.clone(), MachineFault::Damage { damage, files });
        steps.push(Step { at: now..=now, action: hit });
        if dice.percent(60) {
            // Restarts the member, because members detect most damage when they read all their data at startup.
            let down = now + dice.millis(50..=1_000);
            let up = down + dice.millis(50..=1_000);
            let kill = Action::Machine(who, MachineFault::Kill);
            for (at, action) in [(down, kill), (up, Action::Restart(Who::All))] {
                steps.extend((at <= duration).then_some(Step { at: at..=at, action }));
            }
        }
        now += dice.millis(2_000..=8_000);
    }
    steps
}
