//! Injects the faults of machines: of their processes, disks and clocks.
//!
//! `step/machine_fault.rs` defines them. Faults that need more than a few lines have files of their own.

use std::time::Duration;

use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::disk::{Faults, Stall};

use super::data_corruption;
use super::disk_call_faults::{self, Effect};
use super::fault_log::{Place, Slot};
use super::misdirected_writes;
use super::power_loss_in_write;
use crate::dice::Dice;
use crate::run::checks::allowed_stops::FOREVER;
use crate::run::checks::findings::seconds;
use crate::run::checks::rejoins;
use crate::run::cluster::members::Members;
use crate::run::cluster::quorum;
use crate::run::steps::Steps;
use crate::step::{MachineFault, Who};

/// The reason to report when a disk fault is skipped because the next membership may need that disk.
const CHANGING: &str = "the membership is being changed";
/// How long a member is still allowed to stop for any reason after its full disk has free space again.
const NOTICE: Duration = Duration::from_secs(2);

impl Steps {
    /// Injects a fault into the machines of the selected members.
    pub(crate) async fn hit_machines(&self, who: &Who, fault: &MachineFault, dice: &mut Dice) {
        let members = &self.members;
        if fault.destroys_data() && !self.changes.is_idle() {
            // The quorum of the next membership may depend on this disk, even if the current quorum does not.
            members.steps.skip_current(CHANGING.to_owned());
            return;
        }
        let asked_at = self.world.true_time();
        let mut losing_power = Vec::new();
        for member in self.selector.resolve(who, dice).await {
            match fault {
                _ if fault.is_zero() && members.steps.skips_zero(slot(fault, member)) => {}
                MachineFault::Kill => members.processes.kill(member),
                MachineFault::ShutDown => self.shut_down(member).await,
                MachineFault::PowerLoss => members.processes.power_loss(member),
                MachineFault::PowerLossInWrite => {
                    losing_power.extend(power_loss_in_write::arm_power_loss(members, member, dice));
                }
                MachineFault::Pause { lasting } => members.processes.pause_for(member, *lasting),
                MachineFault::RestartLoop { every, lasting } => {
                    self.restart_loop(member, *every, asked_at + *lasting);
                }
                MachineFault::StallDisk { files, lasting } => {
                    stall_disk(members, member, files, *lasting);
                }
                MachineFault::LoseDisk => {
                    rejoins::note(members);
                    if quorum::can_spare(members, member) {
                        lose_disk(members, member);
                    } else {
                        members.steps.skip_current(format!(
                            "the quorum may need the data of member {member}"
                        ));
                    }
                }
                // The faults below need a current member. A joining member gets a new disk, which would discard the
                // fault.
                _ if !members.cluster.is_here(member) => {
                    members
                        .steps
                        .skip_current(format!("member {member} has not joined or was removed"));
                }
                MachineFault::SlowDisk { times, lasting } => {
                    slow_disk(members, member, *times, *lasting);
                }
                MachineFault::Preempt { lasting } => preempt(members, member, *lasting),
                MachineFault::FillDisk { lasting } => fill_disk(members, member, *lasting),
                MachineFault::FailDisk { call, files } => {
                    disk_call_faults::arm(members, member, Effect::Fails, *call, files);
                }
                MachineFault::PowerLossIn { call, files } => {
                    disk_call_faults::arm(members, member, Effect::LosesPower, *call, files);
                }
                MachineFault::Damage { damage, files } => {
                    data_corruption::damage(members, member, *damage, files, dice);
                }
                MachineFault::MisdirectWrite { files } => {
                    misdirected_writes::misdirect_write(members, member, files)
                }
                MachineFault::Drift { ppm } => drift(members, member, *ppm),
                MachineFault::StepClock { millis } => step_clock(members, member, *millis),
            }
        }
        if *fault == MachineFault::PowerLossInWrite {
            power_loss_in_write::await_power_losses(members, losing_power).await;
        }
    }

    /// Kills and restarts a member repeatedly, until the time `end`.
    fn restart_loop(&self, member: usize, every: Duration, end: Duration) {
        if !self.members.is_up(member) {
            self.members.steps.skip_current(format!("member {member} was already down"));
            return;
        }
        let (members, over, world) = (self.members.clone(), self.over.clone(), self.world.clone());
        let text = format!("restart loop of {member}");
        let fault = members.log.begin_curable(Place::Process, None, None, text);
        members.processes.kill(member);
        drop(SimRuntime::spawn(async move {
            let is_over = || world.true_time() >= end || over.is_raised();
            let is_here = || members.cluster.is_here(member);
            while !over.is_raised() && is_here() {
                SimRuntime::sleep(every).await;
                if over.is_raised() || !is_here() {
                    break;
                }
                members.processes.restart(member);
                if is_over() {
                    break;
                }
                SimRuntime::sleep(every).await;
                if is_over() || !is_here() {
                    break;
                }
                // The member may have stopped for another reason.
                if members.is_up(member) {
                    members.processes.kill(member);
                }
            }
            members.log.end(fault);
        }));
    }
}

/// The slot that `fault` occupies. A new fault replaces the earlier fault in the same slot.
fn slot(fault: &MachineFault, member: usize) -> Option<Slot> {
    match fault {
        MachineFault::StallDisk { .. } => Some(Slot::Stall(member)),
        MachineFault::SlowDisk { .. } => Some(Slot::Slowness(member)),
        MachineFault::FillDisk { .. } => Some(Slot::Room(member)),
        MachineFault::Preempt { .. } => Some(Slot::Preemption(member)),
        MachineFault::Drift { .. } => Some(Slot::Rate(member)),
        _ => None,
    }
}

fn preempt(members: &Members, member: usize, lasting: Duration) {
    members.host(member).preempt_for(lasting);
    let (slot, text) = (Slot::Preemption(member), format!("threads of {member} are preempted"));
    let fault = members.log.begin_curable(Place::Process, None, Some(slot), text);
    members.after(lasting, move |members| members.log.end(fault));
}

fn stall_disk(members: &Members, member: usize, files: &str, lasting: Duration) {
    let files_text = if files.is_empty() { "all files" } else { files };
    let text = format!("disk of {member} stalls: {files_text}");
    let stall = |faults: &mut Faults, stall| faults.sync_stalls = stall;
    let values = (Stall::new(lasting, files), Stall::default());
    disk_for(members, member, Slot::Stall(member), text, lasting, stall, values);
}

fn slow_disk(members: &Members, member: usize, times: u32, lasting: Duration) {
    let text = format!("disk of {member} is {times} times slower");
    let slow = |faults: &mut Faults, times| faults.slowdown = times;
    disk_for(members, member, Slot::Slowness(member), text, lasting, slow, (times, 0));
}

fn fill_disk(members: &Members, member: usize, lasting: Duration) {
    let text = format!("disk of {member} is full");
    members.may_stop(member, Some(lasting + NOTICE));
    let fill = |faults: &mut Faults, bytes| faults.capacity_bytes = bytes;
    disk_for(members, member, Slot::Room(member), text, lasting, fill, (Some(0), None));
}

/// Sets a property of a disk to the value `ailing`, and back to `well` after `lasting`.
fn disk_for<T: Send + 'static>(
    members: &Members,
    member: usize,
    slot: Slot,
    text: String,
    lasting: Duration,
    set: fn(&mut Faults, T),
    (ailing, well): (T, T),
) {
    members.host(member).disk().set_faults_for(lasting, |faults| set(faults, ailing));
    let fault = members.log.begin_curable(Place::Disk, Some(member), Some(slot), text);
    members.after(lasting, move |members| {
        // A newer fault may have replaced this fault, or the member may have a new disk.
        if members.log.lasts(fault) {
            members.host(member).disk().set_faults(|faults| set(faults, well));
            members.log.end(fault);
        }
    });
}

/// Kills a member and erases its disk. Does nothing if the member has not joined or was removed.
pub(crate) fn lose_disk(members: &Members, member: usize) {
    super::discovery::revive(members);
    if members.cluster.is_here(member) {
        members.processes.kill_and_erase_disk(member);
        // A restarted member may stop at once, because it must not join the cluster with an empty disk.
        members.may_stop(member, Some(FOREVER));
    }
}

fn drift(members: &Members, member: usize, ppm: i32) {
    members.host(member).set_clock_drift(ppm);
    let text = format!("clock of {member} drifts by {ppm} ppm");
    let fault = members.log.begin_curable(Place::Process, None, Some(Slot::Rate(member)), text);
    if ppm == 0 {
        members.log.end(fault);
    }
}

fn step_clock(members: &Members, member: usize, millis: i64) {
    members.host(member).step_wall_clock(millis.saturating_mul(1_000_000));
    let size = seconds(Duration::from_millis(millis.unsigned_abs()));
    let direction = if millis < 0 { "back" } else { "forward" };
    members
        .log
        .blink(Place::Process, format!("wall clock of {member} jumps {direction} by {size}"));
}
