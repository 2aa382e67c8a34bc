//! Passes a member's changes of keys to the checks, and records its roles.

use std::collections::VecDeque;
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use client_faults::Injector;
use detcd_convert::messages::key_value;
use detcd_machine::{Applied, Command, Requester};
use detcd_node::observer::{Observation, Observer};
use detcd_node::stop::Stop;
use reports::Tone;

use crate::lock;

const ROLES_MAX: usize = 1_000;

pub(super) struct Reporter {
    pub(super) member: usize,
    pub(super) injector: Injector,
    /// Each role with the time at which it began.
    pub(super) roles: Mutex<VecDeque<(Duration, Tone)>>,
    pub(super) failure: OnceLock<String>,
    /// Fires when the member stops because the cluster has removed it.
    pub(super) removed: Stop,
}

impl Reporter {
    pub(super) fn new(member: usize, injector: Injector) -> Self {
        let (roles, failure, removed) = Default::default();
        Self { member, injector, roles, failure, removed }
    }

    pub(super) fn became(&self, role: Tone) {
        let now = self.injector.monitor(|it| it.journal.now());
        let mut roles = lock(&self.roles);
        if roles.back().is_none_or(|(_, last)| *last != role) {
            roles.push_back((now, role));
        }
        if roles.len() > ROLES_MAX {
            roles.pop_front();
        }
    }

    pub(super) fn failed(&self, reason: &str) {
        self.failure.get_or_init(|| format!("member {} failed: {reason}", self.member));
    }
}

impl Observer for Reporter {
    fn observe(&self, observation: Observation) {
        match observation {
            Observation::Role { is_leader: true, .. } => self.became(Tone::Leader),
            Observation::Role { is_candidate: true, .. } => self.became(Tone::Candidate),
            Observation::Role { .. } => self.became(Tone::Follower),
            _ => {}
        }
    }

    fn command_applied(&self, _: &Requester, _: &Command, applied: &Applied) {
        let changes = applied.events.iter().map(|event| key_value(&event.kv));
        self.injector.monitor(|it| it.applied(applied.revision, changes));
    }
}
