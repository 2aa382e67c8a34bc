//! Stops, pauses and restarts the members' processes, and records their outages.

use std::collections::BTreeMap;
use std::time::Duration;

use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::cluster::Cluster;

use super::disk_damage::DiskDamage;
use crate::run::faults::fault_log::{FaultLog, Outage, Place};
use crate::run::faults::misdirected_writes::{LogState, log_state};
use crate::run::shared::Shared;
use crate::run::step_counts::StepCounts;

/// The controls of the members' processes. Clones share the state.
#[derive(Debug, Clone)]
pub(crate) struct Processes {
    cluster: Cluster,
    log: FaultLog,
    steps: StepCounts,
    disks: DiskDamage,
    state: Shared<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Maps each paused member to the serial number (ticket) of its pause.
    paused: BTreeMap<usize, u64>,
    pauses: u64,
    crashes: u64,
    /// For each member, how many power losses its disk had counted at the last call of `record_power_loss`.
    recorded_losses: BTreeMap<usize, u64>,
}

impl Processes {
    pub(crate) fn new(
        cluster: Cluster,
        log: FaultLog,
        steps: StepCounts,
        disks: DiskDamage,
    ) -> Self {
        Self { cluster, log, steps, disks, state: Shared::default() }
    }

    pub(crate) fn crashes(&self) -> u64 {
        self.state.lock().crashes
    }

    pub(crate) fn kill(&self, member: usize) {
        self.end(member, Outage::Killed, Cluster::kill);
    }

    pub(crate) fn power_loss(&self, member: usize) {
        self.end(member, Outage::PowerLoss, Cluster::power_loss);
    }

    fn end(&self, member: usize, outage: Outage, how: fn(&Cluster, usize)) {
        if self.cluster.is_up(member) {
            self.bring_down(member, outage, how);
        } else {
            self.steps.skip_current(format!("member {member} was already down"));
        }
    }

    fn bring_down(&self, member: usize, outage: Outage, how: fn(&Cluster, usize)) {
        self.resume(member);
        how(&self.cluster, member);
        self.state.lock().crashes += 1;
        self.log.begin_outage(member, outage);
    }

    /// Records a power loss during `call`. Each power loss is recorded once, even if several pending faults report it.
    pub(crate) fn record_power_loss(&self, member: usize, call: String) {
        let losses = || self.cluster.host(member).disk().counters().crashes;
        if self.state.lock().recorded_losses.get(&member) == Some(&losses()) {
            return;
        }
        let outage = Outage::PowerLossInCall { call };
        if self.cluster.is_up(member) {
            // The member has already been restarted after the power loss.
            self.state.lock().crashes += 1;
            self.log.note(&format!("{member}: {outage}"));
        } else {
            self.bring_down(member, outage, Cluster::power_loss);
        }
        let losses = losses();
        self.state.lock().recorded_losses.insert(member, losses);
    }

    pub(crate) fn kill_and_erase_disk(&self, member: usize) {
        self.resume(member);
        if self.cluster.is_up(member) {
            self.state.lock().crashes += 1;
        }
        self.cluster.lose_disk(member);
        self.disks.lose(member);
        self.log.begin_outage(member, Outage::DiskLoss);
    }

    /// Whether `member` is a founder with a lost disk, and a majority of the founders has no trace of the cluster. As in
    /// etcd, these founders cannot tell this from a first start, so they would bootstrap a second cluster.
    fn could_bootstrap_again(&self, member: usize) -> bool {
        let founders = self.cluster.founders();
        let can_run = |founder: &usize| self.cluster.is_here(*founder) || *founder == member;
        let is_blank = |founder: &usize| {
            self.disks.is_lost(*founder)
                || !self.cluster.observed().status(*founder).has_known_leader
        };
        member <= founders
            && self.disks.is_lost(member)
            && 2 * (1..=founders).filter(can_run).filter(is_blank).count() > founders
    }

    /// Restarts a stopped member. The member stays down if it could not detect that it has lost data.
    pub(crate) fn restart(&self, member: usize) {
        if self.cluster.is_up(member) {
            return;
        }
        if self.could_bootstrap_again(member) {
            self.log
                .note(&format!("member {member} stays down: it could bootstrap a second cluster"));
            return;
        }
        let host = self.cluster.host(member);
        if log_state(&host) == LogState::UndetectableLoss {
            self.disks.leave_down(member);
            self.log.note(&format!(
                "member {member} stays down: the last write to its log was misdirected"
            ));
            return;
        }
        self.cluster.restart(member);
        if log_state(&host) == LogState::DetectableGap {
            self.disks.must_refuse(member, self.cluster.observed().status(member).starts);
        }
        self.log.end_place(Place::Process, Some(member));
    }

    pub(crate) fn pause_for(&self, member: usize, lasting: Duration) {
        let Some(ticket) = self.pause(member) else { return };
        let processes = self.clone();
        drop(SimRuntime::spawn(async move {
            SimRuntime::sleep(lasting).await;
            if processes.state.lock().paused.get(&member) == Some(&ticket) {
                processes.resume(member);
            }
        }));
    }

    /// Pauses a member and returns a ticket that identifies this pause.
    fn pause(&self, member: usize) -> Option<u64> {
        if !self.cluster.is_up(member) || self.state.lock().paused.contains_key(&member) {
            self.steps.skip_current(format!("member {member} was already paused or down"));
            return None;
        }
        self.cluster.host(member).pause();
        let mut state = self.state.lock();
        state.pauses += 1;
        let ticket = state.pauses;
        state.paused.insert(member, ticket);
        drop(state);
        self.log.begin_outage(member, Outage::Paused);
        Some(ticket)
    }

    pub(crate) fn resume(&self, member: usize) {
        if self.state.lock().paused.remove(&member).is_some() {
            self.cluster.host(member).resume();
            self.log.end_place(Place::Process, Some(member));
        }
    }
}
