//! Injects faults at a member's next disk call of a given kind: the call fails, or the machine loses power.
//!
//! Some bugs show only if a disk fails between two particular calls, so each kind of call needs its own faults (compare
//! FoundationDB's BUGGIFY and the reordered operations of ALICE). If the call never happens, the run records that when
//! the faults end.

use std::collections::BTreeMap;
use std::time::Duration;

use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::disk::{Aim, Call, Faults, Times};

use super::fault_log::{FaultId, Place};
use crate::run::cluster::members::Members;
use crate::step::MachineFaultKind;

/// The interval between checks whether the disk call has happened.
const POLL: Duration = Duration::from_millis(10);

/// A member may stop up to this long after a disk call has failed, because the error can reach it late.
const NOTICE: Duration = Duration::from_secs(10);

/// A pending fault, which the member's next matching disk call triggers.
#[derive(Debug, Clone)]
pub(crate) struct ArmedFault {
    fault: FaultId,
    member: usize,
    effect: Effect,
    call: Call,
    /// The name prefix of the affected files, with `*` for numbers. Empty means all files.
    files: String,
    /// When the fault was registered.
    at: Duration,
}

/// What happens when the disk call triggers the fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    /// The call fails, and the member may stop.
    Fails,
    LosesPower,
}

impl Effect {
    /// The disk's pending faults with this effect.
    fn aims(self, faults: &mut Faults) -> &mut BTreeMap<Call, Aim> {
        match self {
            Self::Fails => &mut faults.fails,
            Self::LosesPower => &mut faults.loses_power,
        }
    }

    fn kind(self) -> MachineFaultKind {
        match self {
            Self::Fails => MachineFaultKind::FailDisk,
            Self::LosesPower => MachineFaultKind::PowerLossIn,
        }
    }
}

/// The state of a fault that waits for a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TriggerState {
    /// The call has not happened.
    Waits,
    /// The call has happened.
    Struck,
    /// The disk was replaced, which discarded its pending faults.
    Gone,
}

fn in_words(call: Call, files: &str) -> String {
    if files.is_empty() { call.to_string() } else { format!("{call} of {files}*") }
}

/// Registers a fault for the member's next call of this kind.
pub(crate) fn arm(members: &Members, member: usize, effect: Effect, call: Call, files: &str) {
    let is_same =
        |armed: &ArmedFault| (armed.member, armed.effect, armed.call) == (member, effect, call);
    if members.armed.lock().iter().any(is_same) {
        members.steps.skip_current(format!(
            "a fault is already pending for the next {call} of member {member}"
        ));
        return;
    }
    let words = in_words(call, files);
    let text = match effect {
        Effect::Fails => format!("the next {words} fails on member {member}"),
        Effect::LosesPower => format!("member {member} loses power during its next {words}"),
    };
    if effect == Effect::Fails {
        members.may_stop(member, None);
    }
    members.host(member).disk().set_faults(|faults| {
        effect.aims(faults).insert(call, Aim::next(files));
    });
    let at = members.world.true_time();
    let fault = members.log.begin_curable(Place::Disk, Some(member), None, text);
    let files = files.to_owned();
    members.armed.lock().push(ArmedFault { fault, member, effect, call, files, at });
    let members = members.clone();
    drop(SimRuntime::spawn(async move { await_call(&members, fault).await }));
}

/// Waits until a disk call triggers the fault, then ends the fault. For a power loss, also records the outage.
async fn await_call(members: &Members, fault: FaultId) {
    loop {
        SimRuntime::sleep(POLL).await;
        let armed = members.armed.lock().iter().find(|armed| armed.fault == fault).cloned();
        let Some(armed) = armed else { return };
        if standing(members, &armed) != TriggerState::Waits {
            members.armed.lock().retain(|armed| armed.fault != fault);
            settle(members, &armed);
            return;
        }
    }
}

fn standing(members: &Members, armed: &ArmedFault) -> TriggerState {
    let mut standing = TriggerState::Gone;
    members.host(armed.member).disk().set_faults(|faults| {
        if let Some(aim) = armed.effect.aims(faults).get(&armed.call) {
            let is_spent = aim.times == Times::Next(0);
            standing = if is_spent { TriggerState::Struck } else { TriggerState::Waits };
        }
    });
    standing
}

/// Ends all pending faults, and records for each whether a disk call triggered it.
pub(crate) fn disarm(members: &Members) {
    let waiting = std::mem::take(&mut *members.armed.lock());
    waiting.iter().for_each(|armed| settle(members, armed));
}

fn settle(members: &Members, armed: &ArmedFault) {
    let ArmedFault { fault, member, effect, call, ref files, at } = *armed;
    members.log.end(fault);
    let (kind, words) = (effect.kind(), in_words(call, files));
    let standing = standing(members, armed);
    if standing != TriggerState::Struck {
        match (effect, standing) {
            // The disk was replaced, but the call may have failed just before that. So a stop up to now stays allowed.
            (Effect::Fails, TriggerState::Gone) => {
                members.allowed_stops.lock().limit(member, at, members.world.true_time())
            }
            (Effect::Fails, _) => members.allowed_stops.lock().withdraw(member, at),
            (Effect::LosesPower, _) => {}
        }
        members.steps.count_skipped(
            kind,
            &format!("member {member} made no further matching disk call ({words})"),
        );
        return;
    }
    members.steps.count_executed(kind);
    match effect {
        Effect::Fails => {
            // A stall delays the error of the failed call.
            let slow_until = members.host(member).disk().faults().slow_until();
            let until = members.world.true_time().max(slow_until.unwrap_or_default()) + NOTICE;
            members.allowed_stops.lock().limit(member, at, until);
        }
        Effect::LosesPower => members.processes.record_power_loss(member, words),
    }
}
