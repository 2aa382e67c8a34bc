//! Generates random maintenance requests: defragmentations, snapshots and hashes.

use std::time::Duration;

use crate::dice::Dice;
use crate::step::{Action, Maintenance, Step, Who};

/// Draws the maintenance requests, from their own random stream. One run in three has such requests.
pub(super) fn draw(mut dice: Dice, members: usize, duration: Duration) -> Vec<Step> {
    if dice.below(3) != 0 {
        return Vec::new();
    }
    let kinds = [Maintenance::Defragment, Maintenance::SaveSnapshot, Maintenance::Hash];
    let pause = dice.between(300..=2_500);
    let mut now = dice.millis(1_000..=2_000);
    let mut steps = Vec::new();
    while now <= duration {
        let upkeep = kinds[dice.weighted(&[40, 25, 35])];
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
