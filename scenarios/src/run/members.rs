//! The members of the simulated cluster: starts the cluster, and stops, pauses and restarts members.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::MutexGuard;
use std::time::Duration;

use detcd_node::config::{AuthToken, JwtOptions, Retention};
use detcd_node::observer::Observation;
use sim::network::{HostId, SimNetwork};
use sim::random::{Key, Stream};
use sim::{Host, World};

use super::allowed_stops::AllowedStops;
use super::clock_offsets;
use super::disk_call_faults::Armed;
use super::disks::Disks;
use super::fault_log::{FaultLog, Outage, Place};
use super::misdirected_writes::Aimed;
use super::shared::Shared;
use super::step_counts::StepCounts;
use crate::plan::ClusterPlan;
use crate::workload::Endpoints;
use sim::cluster::{ClientHost, Cluster, ClusterConfig, Record, Status};

/// bcrypt's minimum cost, because password hashing slows down a run.
const BCRYPT_COST: u32 = 4;

/// Possible intervals between database commits.
const FLUSH_INTERVALS_MS: [u64; 4] = [20, 100, 100, 1_000];

/// One out of this many runs uses signed tokens (JWT). Every change of users or roles invalidates such tokens.
const SIGNED_TOKENS_ONE_IN: u64 = 3;
/// The lifetime of a token. It is short enough that some tokens expire during use.
const SIGNED_TOKENS_TTL: Duration = Duration::from_secs(30);

/// The settings for signed tokens. The algorithm uses no randomness, so runs stay deterministic.
fn signed_tokens() -> AuthToken {
    AuthToken::Jwt(JwtOptions {
        method: "HS256".to_owned(),
        public_key: Vec::new(),
        private_key: b"every member has this secret".to_vec(),
        ttl: SIGNED_TOKENS_TTL,
    })
}

#[derive(Debug, Default)]
pub(super) struct State {
    /// Maps each name that a `remember` step defined to its member.
    pub(super) names: BTreeMap<String, usize>,
    /// The members that `another` avoids.
    pub(super) singled_out: BTreeSet<usize>,
    paused: BTreeMap<usize, u64>,
    pauses: u64,
    pub(super) crashes: u64,
    clients: Vec<HostId>,
    /// The number of completed membership changes.
    pub(super) changes: u64,
    pub(super) learners: BTreeSet<usize>,
    /// Each member's disk crash counter as of the last `tell_power_loss`, so that no power loss is recorded twice.
    pub(super) losses_told: BTreeMap<usize, u64>,
    /// Maps each new member to the member that it replaces.
    pub(super) successors: BTreeMap<usize, usize>,
}

/// The members, numbered from 1. Clones share the state.
#[derive(Debug, Clone)]
pub struct Members {
    pub(super) world: World,
    pub(super) cluster: Cluster,
    pub(super) endpoints: Endpoints,
    pub(super) log: FaultLog,
    pub(super) steps: StepCounts,
    pub(super) disks: Disks,
    pub(super) allowed_stops: Shared<AllowedStops>,
    /// Faults that wait for a disk call.
    pub(super) armed: Shared<Vec<Armed>>,
    /// Planned misdirected writes.
    pub(super) aimed: Shared<Vec<Aimed>>,
    state: Shared<State>,
}

impl Members {
    pub(super) fn boot(world: &World, plan: &ClusterPlan) -> Self {
        let mut config = ClusterConfig {
            members: plan.members,
            uses_tls: plan.tls,
            uses_discovery: plan.discovery,
            ..ClusterConfig::default()
        };
        let millis = |span: Duration| u64::try_from(span.as_millis()).unwrap_or(u64::MAX);
        config.member.snapshot_count = plan.snapshot_count;
        // Few entries remain after a snapshot, so that followers need snapshots.
        config.member.snapshot_catchup_entries = (plan.snapshot_count / 4).max(1);
        config.member.election_timeout_ms = millis(plan.election_timeout);
        config.member.heartbeat_interval_ms = millis(plan.heartbeat);
        config.member.quota_backend_bytes = i64::try_from(plan.quota).unwrap_or(i64::MAX);
        config.member.auto_disarm_no_space = plan.auto_disarm;
        if plan.max_request_bytes > 0 {
            config.member.max_request_bytes = plan.max_request_bytes;
        }
        if !plan.auto_compaction.is_zero() {
            config.member.auto_compaction = Retention::Period(plan.auto_compaction);
        }
        plan.speeds.apply(&mut config);
        config.member.bcrypt_cost = BCRYPT_COST;
        plan.sizes.apply(&mut config.member);
        // Frequent commits keep the database close to the log's end; rare commits make a restart replay entries.
        let flush = world.streams().draw(Stream::Fault, Key::of("flush interval"));
        let intervals = FLUSH_INTERVALS_MS.len() as u64;
        let choice = usize::try_from(flush.below(intervals)).unwrap_or(0);
        config.member.flush_interval = Duration::from_millis(FLUSH_INTERVALS_MS[choice]);
        config.member.watch_progress_notify_interval = Duration::from_secs(2);
        let tokens = world.streams().draw(Stream::Fault, Key::of("signed tokens"));
        if tokens.below(SIGNED_TOKENS_ONE_IN) == 0 {
            config.member.auth_token = signed_tokens();
        }
        let cluster = Cluster::boot(world, &config);
        clock_offsets::set(world, &cluster, plan.clock_offsets);
        let log = FaultLog::new(world);
        Self {
            world: world.clone(),
            endpoints: Endpoints::new(cluster.members()),
            cluster,
            steps: StepCounts::new(log.clone()),
            log,
            disks: Disks::default(),
            allowed_stops: Shared::default(),
            armed: Shared::default(),
            aimed: Shared::default(),
            state: Shared::default(),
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
        let number = self.lock().clients.len() + 1;
        let host = self.cluster.client(name, number);
        self.lock().clients.push(host.host().id());
        host
    }

    pub(super) fn clients(&self) -> Vec<HostId> {
        self.lock().clients.clone()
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

    pub(super) fn crashes(&self) -> u64 {
        self.lock().crashes
    }

    pub(super) fn elections(&self) -> u64 {
        self.cluster.observed().elections()
    }

    pub(super) fn installed_snapshots(&self) -> u64 {
        self.cluster.observed().snapshots_installed()
    }

    pub(super) fn kill(&self, member: usize) {
        self.end(member, Outage::Killed, Cluster::kill);
    }

    pub(super) fn power_loss(&self, member: usize) {
        self.end(member, Outage::PowerLoss, Cluster::power_loss);
    }

    fn end(&self, member: usize, outage: Outage, how: fn(&Cluster, usize)) {
        if self.is_up(member) {
            self.bring_down(member, outage, how);
        } else {
            self.steps.spares(format!("member {member} was down already"));
        }
    }

    pub(super) fn bring_down(&self, member: usize, outage: Outage, how: fn(&Cluster, usize)) {
        self.resume(member);
        how(&self.cluster, member);
        self.lock().crashes += 1;
        self.log.begin_outage(member, outage);
    }

    /// Restarts a stopped member. Two kinds stay down: a sole founder that lost its disk, which would bootstrap a new
    /// cluster (as etcd does) and must be replaced; and a member whose log lost data undetectably.
    pub(super) fn restart(&self, member: usize) {
        let is_lone_founder = self.cluster.founders() == 1 && member == 1;
        if is_lone_founder && self.disks.is_lost(member) {
            return;
        }
        if self.is_up(member) {
            return;
        }
        if self.hides_loss(member) {
            self.leave_down(member);
        } else {
            self.cluster.restart(member);
            self.expect_refusal(member);
            self.log.end_place(Place::Process, Some(member));
        }
    }

    /// Pauses a member and returns a ticket that identifies this pause.
    pub(super) fn pause(&self, member: usize) -> Option<u64> {
        if !self.is_up(member) || self.lock().paused.contains_key(&member) {
            self.steps.spares(format!("member {member} stood still already"));
            return None;
        }
        self.cluster.host(member).pause();
        let mut state = self.lock();
        state.pauses += 1;
        let ticket = state.pauses;
        state.paused.insert(member, ticket);
        drop(state);
        self.log.begin_outage(member, Outage::Paused);
        Some(ticket)
    }

    /// Ends the pause with this ticket, if it is still active.
    pub(super) fn resume_from(&self, member: usize, ticket: u64) {
        if self.lock().paused.get(&member) == Some(&ticket) {
            self.resume(member);
        }
    }

    pub(super) fn resume(&self, member: usize) {
        if self.lock().paused.remove(&member).is_some() {
            self.cluster.host(member).resume();
            self.log.end_place(Place::Process, Some(member));
        }
    }

    /// Allows the member to stop by itself, either for the time `lasting` or, if `None`, once.
    pub(super) fn may_stop(&self, member: usize, lasting: Option<Duration>) {
        let from = self.world.true_time();
        self.allowed_stops.lock().add(member, from, lasting.map(|lasting| from + lasting));
    }

    /// The member that uses the machine with this name, or the last member that used it.
    pub(super) fn on_machine(&self, name: &str) -> Option<usize> {
        let mut members = self.cluster.members().chain((1..=self.cluster.size()).rev());
        members.find(|member| self.cluster.host(*member).name() == name)
    }

    pub(super) fn host(&self, member: usize) -> Host {
        self.cluster.host(member)
    }

    pub(super) fn network(&self) -> &SimNetwork {
        self.world.network()
    }

    /// Whether the member became leader at or after `since`.
    pub(super) fn has_led(&self, member: usize, since: Duration) -> bool {
        self.records().iter().rev().take_while(|record| record.time >= since).any(|record| {
            let leads = matches!(record.observation, Observation::Role { is_leader: true, .. });
            record.member == member && leads
        })
    }

    /// A time that is longer than any run.
    pub(super) fn forever(&self) -> Duration {
        Duration::from_secs(86_400)
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}
