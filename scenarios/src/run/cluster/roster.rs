//! Tracks members that join and leave.

use std::collections::{BTreeMap, BTreeSet};

use jepsen_like::history::Event;
use sim::cluster::Newcomer;

use super::member_events;
use super::members::Members;
use crate::run::faults::fault_log::Place;
use crate::run::shared::Shared;

/// The results of the membership changes so far. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Roster(Shared<State>);

#[derive(Debug, Default)]
struct State {
    learners: BTreeSet<usize>,
    /// Maps each new member to the member that it replaces.
    successors: BTreeMap<usize, usize>,
    changes: u64,
    stops: Vec<Event>,
}

impl Roster {
    /// The learners, according to the membership changes that the operator completed.
    pub(crate) fn learners(&self) -> Vec<usize> {
        self.0.lock().learners.iter().copied().collect()
    }

    pub(crate) fn is_learner(&self, member: usize) -> bool {
        self.0.lock().learners.contains(&member)
    }

    pub(crate) fn set_learner(&self, member: usize, is_learner: bool) {
        let mut state = self.0.lock();
        if is_learner {
            state.learners.insert(member);
        } else {
            state.learners.remove(&member);
        }
    }

    pub(crate) fn plan_replacement(&self, member: usize, newcomer: usize) {
        self.0.lock().successors.insert(newcomer, member);
    }

    /// Whether the member has been replaced, or its replacement is pending.
    pub(crate) fn has_successor(&self, member: usize) -> bool {
        self.0.lock().successors.values().any(|replaced| *replaced == member)
    }

    /// Cancels the replacement of a member by `newcomer`. A later step may still remove or replace the old member.
    pub(crate) fn cancel_replacement(&self, newcomer: usize) {
        self.0.lock().successors.remove(&newcomer);
    }

    pub(crate) fn count_change(&self) {
        self.0.lock().changes += 1;
    }

    /// The number of completed membership changes.
    pub(crate) fn changes(&self) -> u64 {
        self.0.lock().changes
    }

    /// When removed members stopped. Checkers need this, because a new member may answer at the same address.
    pub(crate) fn stops(&self) -> Vec<Event> {
        self.0.lock().stops.clone()
    }
}

/// Starts a new member. The cluster must already have added it under `id`.
pub(crate) fn join(members: &Members, newcomer: &Newcomer, id: u64) {
    let member = newcomer.member;
    members.cluster.join(newcomer, id);
    members.endpoints.add(member);
    members.log.note(&format!("member {member} joins"));
}

/// Records that the cluster removed a member. From now on, nothing is expected of this member.
pub(crate) fn retire(members: &Members, member: usize) {
    if members.cluster.is_here(member) {
        members.processes.resume(member);
        members.cluster.retire(member);
        let stop = member_events::stopped(member, members.world.true_time());
        members.roster.0.lock().stops.push(stop);
        members.endpoints.remove(member);
        members.roster.set_learner(member, false);
        members.log.end_place(Place::Process, Some(member));
        members.log.note(&format!("member {member} was removed"));
    }
}
