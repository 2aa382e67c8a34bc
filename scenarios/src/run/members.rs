//! Starts the simulated cluster, and holds the controls and records that all parts of a run share.

use std::time::Duration;

use sim::cluster::{ClientHost, Cluster, Record, Status};
use sim::network::SimNetwork;
use sim::{Host, World};

use super::allowed_stops::AllowedStops;
use super::clock_offsets;
use super::cluster_config;
use super::disk_call_faults::Armed;
use super::disks::Disks;
use super::fault_log::FaultLog;
use super::links::Links;
use super::misdirected_writes::Aimed;
use super::processes::Processes;
use super::roster::Roster;
use super::shared::Shared;
use super::step_counts::StepCounts;
use crate::plan::ClusterPlan;
use crate::workload::Endpoints;

/// The members, numbered from 1. Clones share the state.
#[derive(Debug, Clone)]
pub struct Members {
    pub(super) world: World,
    pub(super) cluster: Cluster,
    pub(super) endpoints: Endpoints,
    pub(super) processes: Processes,
    pub(super) links: Links,
    pub(super) roster: Roster,
    pub(super) log: FaultLog,
    pub(super) steps: StepCounts,
    pub(super) disks: Disks,
    pub(super) allowed_stops: Shared<AllowedStops>,
    /// Faults that wait for a disk call.
    pub(super) armed: Shared<Vec<Armed>>,
    /// Planned misdirected writes.
    pub(super) aimed: Shared<Vec<Aimed>>,
}

impl Members {
    pub(super) fn boot(world: &World, plan: &ClusterPlan) -> Self {
        let cluster = Cluster::boot(world, &cluster_config::draw(world, plan));
        clock_offsets::set(world, &cluster, plan.clock_offsets);
        let log = FaultLog::new(world);
        let (steps, disks) = (StepCounts::new(log.clone()), Disks::default());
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
    pub(super) fn count(&self) -> usize {
        self.all().count()
    }

    /// The members that have not been removed.
    pub(super) fn all(&self) -> std::vec::IntoIter<usize> {
        self.cluster.members()
    }

    /// Creates a machine for a client. This must happen before the first fault.
    pub fn client(&self, name: &str) -> ClientHost {
        self.links.add_client(name)
    }

    pub(super) fn is_up(&self, member: usize) -> bool {
        self.cluster.is_up(member)
    }

    pub(super) fn leader(&self) -> Option<usize> {
        self.cluster.leader()
    }

    pub(super) fn status(&self, member: usize) -> Status {
        self.cluster.observed().status(member)
    }

    pub(super) fn records(&self) -> Vec<Record> {
        self.cluster.observed().records_from(0)
    }

    /// Allows the member to stop by itself, either for the time `lasting` or, if `None`, once.
    pub(super) fn may_stop(&self, member: usize, lasting: Option<Duration>) {
        let from = self.world.true_time();
        self.allowed_stops.lock().add(member, from, lasting.map(|lasting| from + lasting));
    }

    pub(super) fn host(&self, member: usize) -> Host {
        self.cluster.host(member)
    }

    pub(super) fn network(&self) -> &SimNetwork {
        self.world.network()
    }

    /// The members that must be able to serve: current members with intact disks that have not learned of their
    /// removal.
    pub(super) fn serving(&self) -> Vec<usize> {
        let serves = |member: &usize| {
            !self.disks.is_lost(*member)
                && !self.disks.is_damaged(*member)
                && !self.status(*member).is_removed()
        };
        self.all().filter(serves).collect()
    }

    /// Whether the member is a founder that may not have bootstrapped yet. If the others have formed the cluster, such
    /// a founder waits for a leader and does not help to elect one.
    pub(super) fn may_await_leader(&self, member: usize) -> bool {
        member <= self.cluster.founders() && !self.status(member).has_known_leader
    }

    /// The member's ID in the cluster. `None` if the member has not joined yet.
    pub(super) fn id(&self, member: usize) -> Option<u64> {
        self.cluster.id(member)
    }

    pub(super) fn number(&self, id: u64) -> Option<usize> {
        self.cluster.member(id)
    }
}
