//! Generates random maintenance requests: defragmentations, snapshots and hashes.

use std::time::Duration;

use crate::dice::Dice;
use crate::step::{Action, Maintenance, Step, Who};

const KINDS: [Maintenance; 3] =
    [Maintenance::Defragment, Maintenance::SaveSnapshot, Maintenance::Hash];

/// Draws the maintenance requests, from their own random stream. One run in three has such requests.
pub(super) fn draw(mut dice: Dice, members: usize, duration: Duration) -> Vec<Step> {
    if dice.below(3) != 0 {
        return Vec::new();
    }
    let pause = dice.between(300..=2_500);
    let mut now = dice.millis(1_000..=2_000);
    let mut steps = Vec::new();
    while now <= duration {
        let upkeep = KINDS[dice.weighted(&[40, 25, 35])];
        let who = match dice.weighted(&[40, 30, 30]) {
            0 => Who::All,
            1 => Who::Leader,
            _ => Who::Member(1 + dice.index(members)),
        };
        steps.push(Step { at: now..=now, action: Action::Upkeep(who, upkeep) });
        now += dice.millis(pause / 2..=pause * 2);
    }
    steps
}

/// Gives one plan in three a few requests at any time, including compactions. Operators do that whatever else happens.
pub(super) fn draw_few(mut dice: Dice, duration: Duration) -> Vec<Step> {
    let count = *dice.pick(&[0, 0, 0, 0, 2, 5]);
    let step = |_| {
        let at = dice.millis(0..=duration.as_millis() as u64);
        let action = match dice.percent(60) {
            true => Action::Compact { keep: *dice.pick(&[0, 0, 3]) },
            false => Action::Upkeep(Who::All, *dice.pick(&KINDS)),
        };
        Step { at: at..=at, action }
    };
    (0..count).map(step).collect()
}
