//! Executes the steps of a plan at their times.

use std::time::Duration;

use jepsen_like::history::{CompactRequest, Request};
use openraft_rt::AsyncRuntime;
use sim::{SimRuntime, World};

use super::accidents::Accidents;
use super::background::Background;
use super::checks::findings::Findings;
use super::checks::healthy_cluster::{self, may_depose, settling_time};
use super::checks::serving_check::probe_request;
use super::cluster::members::Members;
use super::faults::healing;
use super::operator::maintenance::MaintenanceClient;
use super::operator::membership_changes::Changes;
use super::schedule::{Moment, moments};
use super::selection::Selector;
use super::step_counts::no_match;
use crate::dice::Dice;
use crate::plan::Plan;
use crate::step::{Accident, Action, GRANTERS, OtherKind, Probe, Who};
use crate::workload::{Session, StopSign, burst, grant_many};

pub struct Steps {
    pub(super) world: World,
    pub(super) members: Members,
    pub(super) selector: Selector,
    pub(super) changes: Changes,
    /// Sessions for the steps that send requests.
    pub(super) sessions: Vec<Session>,
    pub(super) requests: Background,
    /// `None` if the plan has no accidents.
    pub(super) accidents: Option<Accidents>,
    pub(super) keys: usize,
    pub(super) findings: Findings,
    /// The machine that sends maintenance requests, if the plan has any.
    pub(super) maintenance_client: Option<MaintenanceClient>,
    /// The stop signal for repeating faults, such as flapping links. Once it is set, they no longer change any link.
    pub(super) over: StopSign,
}

impl Steps {
    /// Executes every step at its time, counted from now, and returns after the duration of the plan.
    pub async fn run(mut self, plan: &Plan) {
        let mut start = self.world.true_time();
        let settled = start + settling_time(&plan.cluster);
        let mut is_calm = true;
        for Moment { at, step, mut dice } in moments(&self.world.streams(), &plan.steps) {
            self.sleep_until(start + at).await;
            if is_calm && may_depose(&step.action) {
                healthy_cluster::check_leaders(&self.members, settled, &self.findings);
                is_calm = false;
            }
            self.members.steps.begin_step();
            let before = self.members.log.count();
            self.perform(&step.action, &mut dice).await;
            let is_waiting = matches!(step.action, Action::Await { .. });
            let has_hit =
                self.members.log.count() > before && !step.action.is_told_later() && !is_waiting;
            self.members.steps.end_step(&step.action, has_hit);
            if is_waiting {
                // Later steps keep their distances from this one.
                start = self.world.true_time().saturating_sub(at);
            }
        }
        self.sleep_until(start + plan.duration).await;
        if is_calm {
            healthy_cluster::check_leaders(&self.members, settled, &self.findings);
        }
        self.over.raise();
    }

    async fn sleep_until(&self, at: Duration) {
        let now = self.world.true_time();
        SimRuntime::sleep(at.saturating_sub(now)).await;
    }

    async fn perform(&mut self, action: &Action, dice: &mut Dice) {
        match action {
            Action::Machine(who, fault) => self.hit_machines(who, fault, dice).await,
            Action::Accident(who, accident) => self.hit_volumes(who, accident, dice).await,
            Action::Link(fault) => self.hit_links(fault, dice).await,
            Action::Membership(change) => self.membership(change, dice).await,
            Action::Upkeep(who, upkeep) => self.upkeep(who, *upkeep, dice).await,
            Action::Restart(who) => self.restart(who, dice).await,
            Action::Reload(who, reload) => self.reload(who, *reload, dice).await,
            Action::Heal => self.heal(),
            Action::Compact { keep } => self.compact(*keep).await,
            Action::Burst { puts, bytes } => self.burst(*puts, *bytes),
            Action::Send { count, probe, via } => self.send(*count, *probe, via, dice).await,
            Action::GrantLeases { leases, ttl } => self.grant_leases(*leases, *ttl),
            Action::Fill(puts) => self.fill(*puts),
            Action::Empty => self.empty(),
            Action::Remember(who, name) => self.remember(who, name, dice).await,
            Action::Await { trigger, name, within } => {
                self.await_event(*trigger, name, *within).await
            }
            Action::Serves { probe, via, within } => {
                self.serves(*probe, via.as_ref(), *within, dice).await
            }
        }
    }

    async fn hit_volumes(&self, who: &Who, accident: &Accident, dice: &mut Dice) {
        let accidents = self.accidents.as_ref().expect("the plan has accidents");
        for member in self.selector.resolve(who, dice).await {
            accidents.strike(member, accident, dice).await;
        }
    }

    fn heal(&self) {
        if !self.members.links.is_any_cut_by_fault() {
            self.members.steps.count_skipped(OtherKind::Heal, "no link was cut");
        }
        healing::heal_links(&self.members);
    }

    async fn remember(&self, who: &Who, name: &str, dice: &mut Dice) {
        match self.selector.resolve(who, dice).await.first() {
            Some(member) => self.selector.remember(name, *member),
            None => self.members.steps.count_skipped(OtherKind::Remember, &no_match(who)),
        }
    }

    async fn restart(&mut self, who: &Who, dice: &mut Dice) {
        let selected = self.selector.resolve(who, dice).await;
        if selected.iter().all(|member| self.members.is_up(*member)) {
            self.members.steps.count_skipped(OtherKind::Restart, "no selected member was down");
        }
        for member in selected {
            self.members.processes.restart(member);
        }
    }

    async fn compact(&mut self, keep: u64) {
        let Some(mut session) = self.sessions.pop() else { return };
        let newest = session.recorder().knowledge(|knowledge| knowledge.revision);
        let revision = newest - i64::try_from(keep).unwrap_or(i64::MAX);
        if revision > 1 {
            let recorder = session.recorder().clone();
            let members = self.members.clone();
            let member = members.leader().unwrap_or(1);
            members.steps.note_attempt(OtherKind::Compact);
            self.requests.spawn(async move {
                let request = Request::Compact(CompactRequest { revision, physical: false });
                let patience = Duration::from_secs(2);
                if session.call(member, request, patience).await.is_some() {
                    recorder.knowledge(|known| known.compacted = known.compacted.max(revision));
                    members.steps.count_executed(OtherKind::Compact);
                } else {
                    members
                        .steps
                        .count_skipped(OtherKind::Compact, "the request was not acknowledged");
                }
            });
        } else {
            self.members.steps.skip_current("there was nothing to compact".to_owned());
        }
    }

    async fn send(&mut self, count: usize, probe: Probe, via: &Who, dice: &mut Dice) {
        const PATIENCE: Duration = Duration::from_secs(5);
        for member in self.selector.resolve(via, dice).await {
            for mut session in self.sessions.split_off(self.sessions.len().saturating_sub(count)) {
                let request = probe_request(probe, &session);
                self.requests.spawn(async move { session.call(member, request, PATIENCE).await });
            }
        }
    }

    fn grant_leases(&mut self, leases: u64, ttl: Duration) {
        let ttl = i64::try_from(ttl.as_secs()).unwrap_or(i64::MAX);
        let share = leases.div_ceil(GRANTERS as u64);
        for _ in 0..GRANTERS {
            let Some(mut session) = self.sessions.pop() else { return };
            let members = self.members.endpoints.clone();
            self.requests.spawn(async move {
                grant_many(&mut session, &members, share, ttl).await;
            });
        }
    }

    fn burst(&mut self, puts: u64, bytes: usize) {
        // Several clients write in parallel, so that a stalled disk does not delay all writes.
        const LANES: u64 = 4;
        for _ in 0..LANES {
            let Some(mut session) = self.sessions.pop() else { return };
            let (members, keys) = (self.members.endpoints.clone(), self.keys);
            let (share, over) = (puts.div_ceil(LANES), self.over.clone());
            self.requests.spawn(async move {
                burst(&mut session, &members, keys, (share, bytes), &over).await;
            });
        }
    }
}
