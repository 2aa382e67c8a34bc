//! Draws whether a plan preempts blocking work. This fault combines with every focus, because it only widens the
//! windows in which two tasks can meet.

use std::time::Duration;

use crate::dice::Dice;
use crate::step::{Action, MachineFault, Step, Who};

pub(super) fn draw(mut dice: Dice, duration: Duration) -> Option<Step> {
    let at = dice.millis(0..=duration.as_millis() as u64 / 2);
    let who = dice.pick(&[Who::All, Who::All, Who::Leader, Who::Any]).clone();
    // Awaited events lengthen a run, so the fault lasts longer than the plan. Healing ends it.
    let action = Action::Machine(who, MachineFault::Preempt { lasting: Duration::from_secs(60) });
    dice.percent(30).then_some(Step { at: at..=at, action })
}
