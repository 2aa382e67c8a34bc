//! Generates random steps that make a disk call fail, or cut the power during the call. They cover all kinds of calls
//! that members make.
//!
//! These steps use their own random stream, so the rest of a plan does not depend on them.

use std::time::Duration;

use crate::dice::Dice;
use crate::disk_calls::{IN_THE_MAKING, SEGMENTS, places};
use crate::step::{Action, MachineFault, Maintenance, Step, Who};

/// The name that steps use for the affected member.
const NAME: &str = "caller";

/// Draws the steps that inject faults into disk calls. One run in three has such steps.
pub(super) fn draw(mut dice: Dice, duration: Duration) -> Vec<Step> {
    let mut steps = Vec::new();
    if dice.below(3) > 0 {
        return steps;
    }
    let mut now = dice.millis(1_000..=6_000);
    while now < duration {
        steps.extend(strike(&mut dice, now));
        now += dice.millis(2_000..=7_000);
    }
    steps.retain(|step| *step.at.end() <= duration);
    steps
}

/// Draws the steps for one fault. They register the fault, often provoke the disk call that triggers it, and restart
/// the member.
fn strike(dice: &mut Dice, at: Duration) -> impl Iterator<Item = Step> + use<> {
    let who = dice.pick(&[Who::Leader, Who::Any, Who::Any]).clone();
    let hit = || Who::Named(NAME.to_owned());
    let places: Vec<_> = places().collect();
    let (call, files) = *dice.pick(&places);
    let fault = if dice.percent(50) {
        MachineFault::PowerLossIn { call, files: files.to_owned() }
    } else {
        MachineFault::FailDisk { call, files: files.to_owned() }
    };
    let mut steps =
        vec![(at, Action::Remember(who, NAME.to_owned())), (at, Action::Machine(hit(), fault))];
    if [IN_THE_MAKING, SEGMENTS].contains(&files) && dice.percent(70) {
        let then = at + dice.millis(1..=300);
        steps.push((then, Action::Upkeep(hit(), Maintenance::Defragment)));
    }
    if dice.percent(60) {
        // Half of the possible calls happen only when a member starts, so the member is restarted.
        let down = at + dice.millis(20..=800);
        let up = down + dice.millis(20..=800);
        steps.extend([
            (down, Action::Machine(hit(), MachineFault::Kill)),
            (up, Action::Restart(hit())),
        ]);
    }
    // The fault may have stopped the member, so it is restarted.
    steps.push((at + dice.millis(1_500..=5_000), Action::Restart(Who::All)));
    steps.into_iter().map(|(at, action)| Step { at: at..=at, action })
}
