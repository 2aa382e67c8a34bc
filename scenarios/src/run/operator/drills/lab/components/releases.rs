//! Members of different releases apply the same log, so the state machine must store what earlier releases store.
//! Restarts, compactions and imports must not change that state.

use detcd_machine::{Import, Machine};
use futures_util::FutureExt;

use super::command_series::Series;
use super::lives::{verify, working};
use super::stored_machine::StoredMachine;
use crate::dice::Dice;
use crate::run::operator::drills::lab::{Experiment, settings};
use crate::run::operator::mistakes::Checked;

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "states of earlier releases",
    settings: |_| settings(1, |_| {}),
    perform: |lab| async move { perform(lab.dice.clone()) }.boxed(),
};

const COMMANDS: usize = 3_000;
/// The trail that the state machine of commit 0b2ed7c2 leaves.
const TRAIL: u32 = 3_248_539_706;

fn perform(mut dice: Dice) -> Checked {
    let (mut member, mut series) = (StoredMachine::default(), Series::default());
    for _ in 0..COMMANDS {
        let (requester, command) = series.command(&member.machine);
        _ = member.apply(&requester, &command);
        if let Some(ids) = series.removal() {
            member.remove_members(&ids);
        }
        if dice.percent(30) {
            member.compact(1 + dice.index(4));
        }
        if dice.percent(3) {
            let before = (member.machine.live_keys(usize::MAX), describe(&member.machine));
            working("a restart", member.restart())?;
            let imported =
                working("an import", member.restored_with(before.1.clone().into_meta()))?;
            for (event, machine) in [("a restart", &member.machine), ("an import", &imported)] {
                let after = (machine.live_keys(usize::MAX), describe(machine));
                verify(after == before, || format!("{event} changes {before:?} to {after:?}"))?;
            }
        }
    }
    verify(member.trail == TRAIL, || {
        format!("the commands leave the trail {}, but earlier releases leave {TRAIL}", member.trail)
    })
}

/// The replicated metadata.
fn describe(machine: &Machine) -> Import {
    let (auth, leases) = (machine.auth(), machine.leases().iter());
    Import {
        revision: machine.revision(),
        compacted: Some(machine.compact_revision()).filter(|revision| *revision >= 0),
        digest: machine.digest(),
        auth: (auth.is_enabled(), auth.revision()),
        users: auth.users().clone().into_iter().collect(),
        roles: auth.roles().clone().into_iter().collect(),
        alarms: machine.alarms().collect(),
        leases: leases.map(|(id, lease)| (id, lease.ttl, lease.remaining_ttl)).collect(),
        members: machine.members().values().cloned().collect(),
        removed: machine.removed_members().iter().copied().collect(),
        cluster_version: machine.cluster_version(),
        downgrade: machine.downgrade(),
    }
}
