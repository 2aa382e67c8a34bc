//! Defines the plan of a run: the cluster, the workload, the schedule of faults, and the expected minimum counts.
//!
//! A [`Plan`] is parsed from a script or drawn from a swarm seed, and can be printed as a script. It is only data; the
//! `run` module executes it.

use std::collections::BTreeSet;
use std::time::Duration;

use scenario_language::named;

pub use crate::actor::Actor;
pub use crate::drill::Drill;
#[expect(deprecated, reason = "a released name")]
pub use crate::minimum::Floor;
pub use crate::minimum::{Counter, MinimumCount};
pub use crate::mistake::Mistake;
pub use crate::sizes::Sizes;
pub use crate::speeds::Speeds;
use crate::step::{Accident, MachineFault, Maintenance, MembershipChange};
pub use crate::step::{Action, Step};
pub use jepsen_like::workload::{Mix, Workload};

named! {
    pub enum Proxy {
        /// `detcd gateway`.
        Gateway = "gateway",
        /// `detcd grpc-proxy`.
        Grpc = "grpc",
    }
}

/// The number of a client, and the number of one of its requests. Both count from 1. The callers are clients 100 and 101.
pub type RequestNumber = (usize, u64);

/// Everything about a run except its seed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    pub name: String,
    /// A short description of what the scenario tests.
    pub about: String,
    pub cluster: ClusterPlan,
    pub workload: Workload,
    /// The time during which faults are injected. Healing and checks follow.
    pub duration: Duration,
    /// The steps, sorted by their earliest possible times.
    pub steps: Vec<Step>,
    /// The minimum counts. A run that does not reach them is inconclusive.
    pub floors: Vec<MinimumCount>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterPlan {
    /// The number of members, which are numbered from 1.
    pub members: usize,
    /// The number of applied entries between two snapshots.
    pub snapshot_count: u64,
    /// etcd's `--election-timeout`.
    pub election_timeout: Duration,
    /// etcd's `--heartbeat-interval`.
    pub heartbeat: Duration,
    /// etcd's `--quota-backend-bytes`. 0 means the default.
    pub quota: u64,
    /// detcd's `--auto-disarm-no-space`, which is off by default in simulations.
    pub auto_disarm: bool,
    /// etcd's `--max-request-bytes`. 0 means the default.
    pub max_request_bytes: usize,
    /// The period of history that automatic compaction keeps. 0 disables it.
    pub auto_compaction: Duration,
    /// The interval at which members compare the hashes of their data. They also do so at each start. 0 disables both.
    pub corruption_checks: Duration,
    /// The maximum initial error of the members' wall clocks, in either direction.
    pub clock_offsets: Duration,
    /// Whether peers and clients connect with TLS.
    pub tls: bool,
    /// Whether the initial members bootstrap through a discovery service, with faults injected meanwhile.
    pub discovery: bool,
    /// The proxy between the members and the clients of the workload.
    pub proxy: Option<Proxy>,
    /// Whether the clients of the workload use the JSON gateway.
    pub json: bool,
    /// The deadline that the clients of the workload send with each unary call; 0 for none.
    pub deadline: Duration,
    /// If this is not empty, the ordinary clients and the callers omit all other requests.
    pub only_requests: BTreeSet<RequestNumber>,
    /// Whether the members write audit logs.
    pub audit: bool,
    /// Whether `detcd backup` saves snapshots during the faults.
    pub backups: bool,
    /// Whether one founder starts only after the others have elected a leader.
    pub late_founder: bool,
    /// detcd's `--self-repair`, which is off by default in simulations.
    pub self_repair: bool,
    pub speeds: Speeds,
    pub sizes: Sizes,
    /// The number of writes in each round of the growth check; 0 disables the check. At the end of a run, this check
    /// verifies that overwriting keys increases neither memory nor disk usage.
    pub overwrites: u64,
    /// Whether the run ends without checking that the healed cluster keeps its leader. That check takes at least ten
    /// election timeouts.
    pub quick_end: bool,
    /// What the operator does wrong after all other checks.
    pub mistake: Option<Mistake>,
    /// The names that turn on the actors; see [`has`](Self::has).
    pub drills: Vec<Drill>,
}

impl Default for ClusterPlan {
    fn default() -> Self {
        Self {
            members: 3,
            snapshot_count: 500,
            election_timeout: Duration::from_secs(1),
            heartbeat: Duration::from_millis(100),
            quota: 0,
            auto_disarm: false,
            max_request_bytes: 0,
            auto_compaction: Duration::ZERO,
            corruption_checks: Duration::ZERO,
            clock_offsets: Duration::ZERO,
            tls: false,
            discovery: false,
            proxy: None,
            json: false,
            deadline: Duration::ZERO,
            only_requests: BTreeSet::new(),
            audit: false,
            backups: false,
            late_founder: false,
            self_repair: false,
            speeds: Speeds::default(),
            sizes: Sizes::default(),
            overwrites: 0,
            quick_end: false,
            mistake: None,
            drills: Vec::new(),
        }
    }
}

impl ClusterPlan {
    /// Whether a member may store entries more slowly than the checkpoints of leases add them. The leader adds up to two
    /// per second, and with a tiny queue each takes three syncs.
    pub(crate) fn lags_behind_checkpoints(&self) -> bool {
        let are_frequent = self.sizes.checkpoint_interval.is_some() || self.has(Actor::Settings);
        let is_slow = self.speeds.syncs(1) >= Duration::from_millis(100);
        are_frequent && is_slow && self.sizes.pending_bytes.is_some()
    }

    /// Whether no setting slows requests down or cuts them short.
    pub(crate) fn is_fast(&self) -> bool {
        self.speeds.is_default()
            && self.deadline.is_zero()
            && self.sizes.extra_syncs() == 0
            && !self.has(Actor::Settings)
    }

    pub fn has(&self, actor: Actor) -> bool {
        self.drills.iter().any(|drill| drill.actors().contains(&actor))
    }

    pub(crate) fn actors(&self) -> impl Iterator<Item = Actor> {
        Actor::ALL.iter().copied().filter(|actor| self.has(*actor))
    }

    pub(crate) fn add(&mut self, actor: Actor) {
        if !self.has(actor) {
            self.drills.push(actor.drill());
        }
    }

    /// Whether clients must present certificates. The JSON gateway refuses them, and a proxy presents its own.
    pub(crate) fn certifies_clients(&self) -> bool {
        self.tls && self.has(Actor::Callers) && self.proxy.is_none() && !self.json
    }

    pub(crate) fn has_backups(&self) -> bool {
        self.backups || self.has(Actor::Undo)
    }

    pub(crate) fn has_epilogue(&self) -> bool {
        self.mistake.is_some() || self.has(Actor::Undo) || self.has(Actor::Takeover)
    }
}

impl Plan {
    fn has_step(&self, is_meant: impl Fn(&Action) -> bool) -> bool {
        self.steps.iter().any(|step| is_meant(&step.action))
    }

    /// Whether clients in the run use leases.
    pub fn has_leases(&self) -> bool {
        let Workload { holders, lockers, electors, .. } = self.workload;
        let grants = |step: &Step| matches!(step.action, Action::GrantLeases { .. });
        holders + lockers + electors > 0 || self.has_callers() || self.steps.iter().any(grants)
    }

    /// The callers also act as the users.
    pub(crate) fn has_callers(&self) -> bool {
        self.cluster.has(Actor::Callers) || self.workload.users > 0
    }

    pub(crate) fn moves_clocks(&self) -> bool {
        use MachineFault::{Drift, StepClock};
        self.has_step(|it| matches!(it, Action::Machine(_, Drift { .. } | StepClock { .. })))
    }

    pub(crate) fn accidents(&self) -> impl Iterator<Item = &Accident> {
        self.steps.iter().filter_map(|step| match &step.action {
            Action::Accident(_, accident) => Some(accident),
            _ => None,
        })
    }

    /// Whether a step hits a volume. Such a run may have several histories, so it has checkers of its own.
    pub fn has_accidents(&self) -> bool {
        self.accidents().next().is_some()
    }

    pub fn changes_membership(&self) -> bool {
        self.has_step(|it| matches!(it, Action::Membership(_)))
    }

    pub(crate) fn may_lack_space(&self) -> bool {
        let fills = self.has_step(|it| matches!(it, Action::Fill(_)));
        self.cluster.quota > 0 && fills
    }

    /// Whether a setting or a step replaces the default quota, which no run reaches.
    pub(crate) fn sets_quota(&self) -> bool {
        let reloads_quota = |step: &Step| matches!(&step.action, Action::Reload(_, reload) if reload.quota.is_some());
        self.cluster.quota > 0 || self.steps.iter().any(reloads_quota)
    }

    pub(crate) fn fills_disk(&self) -> bool {
        self.has_step(|it| matches!(it, Action::Machine(_, MachineFault::FillDisk { .. })))
    }

    pub(crate) fn raises_corrupt(&self) -> bool {
        self.has_step(|it| matches!(it, Action::Upkeep(_, Maintenance::RaiseCorrupt)))
    }

    pub fn defragments(&self) -> bool {
        self.has_step(|it| matches!(it, Action::Upkeep(_, Maintenance::Defragment)))
            || self.has_callers()
    }

    /// Whether any step adds, promotes, removes or replaces a member.
    pub fn resizes_cluster(&self) -> bool {
        self.steps.iter().any(|step| match &step.action {
            Action::Membership(change) => !matches!(change, MembershipChange::MoveLeader(_)),
            _ => false,
        })
    }

    /// The rate error of the fastest clock, in microseconds per second. 0 if no clock runs too fast.
    pub fn fastest_drift_ppm(&self) -> u64 {
        let drifts = self.steps.iter().filter_map(|step| match &step.action {
            Action::Machine(_, MachineFault::Drift { ppm }) => u64::try_from(*ppm).ok(),
            _ => None,
        });
        drifts.max().unwrap_or(0)
    }
}
