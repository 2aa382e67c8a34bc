//! Injects power losses during disk operations.
//!
//! The simulation executes a write and the following sync without running another task. So an ordinary power loss finds
//! the data either durable or not yet written. Only a power loss inside a disk operation leaves torn log batches, files
//! without directory entries, and partly committed databases.

use std::ops::RangeInclusive;
use std::time::Duration;

use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use crate::dice::Dice;
use crate::run::cluster::members::Members;

/// The range for the number of disk operations before the power loss. A log batch takes two operations, a database
/// commit a few more, and a new log segment or a snapshot many.
const OPERATION: RangeInclusive<u64> = 1..=16;
/// How long to wait for the chosen disk operation. After this time, the member loses power anyway.
const PATIENCE: Duration = Duration::from_millis(300);
const POLL: Duration = Duration::from_millis(1);

/// Schedules a power loss for a running member during one of its next disk operations. Returns the member and the
/// number of its earlier power losses.
pub(crate) fn arm_power_loss(
    members: &Members,
    member: usize,
    dice: &mut Dice,
) -> Option<(usize, u64)> {
    if !members.is_up(member) {
        return None;
    }
    let before = power_losses(members, member);
    members.host(member).disk().power_loss_at(dice.between(OPERATION));
    Some((member, before))
}

/// Waits until the scheduled power losses of these members have happened.
pub(crate) async fn await_power_losses(members: &Members, mut waiting: Vec<(usize, u64)>) {
    let polls = PATIENCE.as_millis() / POLL.as_millis();
    for _ in 0..polls {
        SimRuntime::sleep(POLL).await;
        waiting.retain(|(member, before)| {
            let is_up = members.is_up(*member);
            // The member may also have stopped by itself, without a power loss.
            if !is_up && power_losses(members, *member) > *before {
                members.processes.record_power_loss(*member, "a write".to_owned());
            }
            is_up
        });
        if waiting.is_empty() {
            return;
        }
    }
    for (member, _) in waiting {
        members.processes.power_loss(member);
    }
}

fn power_losses(members: &Members, member: usize) -> u64 {
    members.host(member).disk().counters().crashes
}
