//! Starts the simulated cluster, and holds the controls and records that all parts of a run share.

use std::time::Duration;

use openraft_rt::AsyncRuntime;
use sim::cluster::{ClientHost, Cluster, Record, Status};
use sim::network::SimNetwork;
use sim::{Host, SimRuntime, World};

use super::clock_offsets;
use super::config;
use super::disk_damage::DiskDamage;
use super::links::Links;
use super::processes::Processes;
use super::roster::Roster;
use crate::plan::ClusterPlan;
use crate::run::checks::allowed_stops::AllowedStops;
use crate::run::checks::audit_logs;
use crate::run::faults::disk_call_faults::ArmedFault;
use crate::run::faults::fault_log::FaultLog;
use crate::run::faults::misdirected_writes::PendingMisdirection;
use crate::run::shared::Shared;
use crate::run::step_counts::StepCounts;
use crate::workload::Endpoints;

/// The members, numbered from 1. Clones share the state.
#[derive(Debug, Clone)]
pub struct Members {
    pub(crate) world: World,
    pub(crate) cluster: Cluster,
    pub(crate) endpoints: Endpoints,
    pub(crate) processes: Processes,
    pub(crate) links: Links,
    pub(crate) roster: Roster,
    pub(crate) log: FaultLog,
    pub(crate) steps: StepCounts,
    pub(crate) disks: DiskDamage,
    pub(crate) allowed_stops: Shared<AllowedStops>,
    /// Faults that wait for a disk call.
    pub(crate) armed: Shared<Vec<ArmedFault>>,
    /// Planned misdirected writes.
    pub(crate) aimed: Shared<Vec<PendingMisdirection>>,
}

impl Members {
    pub(crate) fn boot(world: &World, plan: &ClusterPlan) -> Self {
        let audit = plan.audit.then(audit_logs::filter);
        let cluster = Cluster::boot_with_audit(world, &config::draw(world, plan), audit);
        clock_offsets::set(world, &cluster, plan.clock_offsets);
        let log = FaultLog::new(world);
        let (steps, disks) = (StepCounts::new(log.clone()), DiskDamage::default());
        Self {
            world: world.clone(),
            endpoints: Endpoints::new(cluster.members()),
            processes: Processes::new(cluster.clone(), log.clone(), steps.clone(), disks.clone()),
            links: Links::new(world.clone(), cluster.clone()),
            roster: Roster::default(),
            cluster,
            steps,
            log,
            disks,
            allowed_stops: Shared::default(),
            armed: Shared::default(),
            aimed: Shared::default(),
        }
    }

    /// The number of members that have not been removed.
    pub(crate) fn count(&self) -> usize {
        self.all().count()
    }

    /// The members that have not been removed.
    pub(crate) fn all(&self) -> std::vec::IntoIter<usize> {
        self.cluster.members()
    }

    /// Creates a machine for a client. This must happen before the first fault.
    pub fn client(&self, name: &str) -> ClientHost {
        self.links.add_client(name)
    }

    pub(crate) fn is_up(&self, member: usize) -> bool {
        self.cluster.is_up(member)
    }

    pub(crate) fn leader(&self) -> Option<usize> {
        self.cluster.leader()
    }

    pub(crate) fn status(&self, member: usize) -> Status {
        self.cluster.observed().status(member)
    }

    pub(crate) fn records(&self) -> Vec<Record> {
        self.cluster.observed().records_from(0)
    }

    pub(crate) fn any_record(&self, is_meant: impl Fn(&Record) -> bool) -> bool {
        self.cluster.observed().look_from(0, |records| records.iter().any(&is_meant))
    }

    /// Runs `action` after `delay`, in a task of its own.
    pub(crate) fn after(&self, delay: Duration, action: impl FnOnce(&Self) + Send + 'static) {
        let members = self.clone();
        drop(SimRuntime::spawn(async move {
            SimRuntime::sleep(delay).await;
            action(&members);
        }));
    }

    /// Allows the member to stop by itself, either for the time `lasting` or, if `None`, once.
    pub(crate) fn may_stop(&self, member: usize, lasting: Option<Duration>) {
        let from = self.world.true_time();
        self.allowed_stops.lock().add(member, from, lasting.map(|lasting| from + lasting));
    }

    pub(crate) fn host(&self, member: usize) -> Host {
        self.cluster.host(member)
    }

    pub(crate) fn network(&self) -> &SimNetwork {
        self.world.network()
    }

    /// The members that must be able to serve: current members with intact disks that have not learned of their
    /// removal.
    pub(crate) fn serving(&self) -> Vec<usize> {
        let serves = |member: &usize| {
            !self.disks.is_lost(*member)
                && !self.disks.is_damaged(*member)
                && !self.status(*member).is_removed()
        };
        self.all().filter(serves).collect()
    }

    /// Whether the member is a founder that may not have bootstrapped yet. If the others have formed the cluster, such
    /// a founder waits for a leader and does not help to elect one.
    pub(crate) fn may_await_leader(&self, member: usize) -> bool {
        member <= self.cluster.founders() && !self.status(member).has_known_leader
    }

    /// The member's ID in the cluster. `None` if the member has not joined yet.
    pub(crate) fn id(&self, member: usize) -> Option<u64> {
        self.cluster.id(member)
    }

    pub(crate) fn number(&self, id: u64) -> Option<usize> {
        self.cluster.member(id)
    }
}
