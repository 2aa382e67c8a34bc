//! Draws short plans: a few seconds of dense faults, in which many features meet.
//!
//! Each feature is on or off independently of the others. A feature stays off only where the store or the harness
//! cannot combine it with an earlier one.

use std::time::Duration;

use sim::Streams;

use super::patterns::Patterns;
use super::{
    CLOCK_OFFSETS, SPEED_UP, Schedule, data_corruption, disk_calls, disk_loss, maintenance,
    misdirected_writes, mistakes, named_plan, preemption, small_limits, source, sped_up, speeds,
    workload,
};
use crate::dice::Dice;
use crate::plan::{Action, Actor, ClusterPlan, Plan, Proxy, Step, Workload};
use crate::step::MembershipChange;

/// The growth check needs this many writes to notice a small leak. They are cheap only without replication.
const MANY_OVERWRITES: u64 = 4_000;
/// The ordinary clients of a short plan stay below this quota, and 100 large values exceed it.
const QUOTA: u64 = 400_000;

struct Draft {
    cluster: ClusterPlan,
    workload: Workload,
}

/// The name of a feature's random stream, its share of the plans in percent, and how it is turned on.
type Feature = (&'static str, u64, fn(&mut Draft, &mut Dice));

const ORDINARY_CLIENTS: Feature =
    ("clients", 85, |it, dice| it.workload.clients = 1 + dice.index(3));
const SIZES: Feature = ("sizes", 100, |it, dice| it.cluster.sizes = small_limits::sizes(dice));

const CLIENTS: [Feature; 7] = [
    ORDINARY_CLIENTS,
    ("watchers", 85, |it, dice| it.workload.watchers = 1 + dice.index(2)),
    ("slow watchers", 25, |it, dice| it.workload.slow_watchers = 1 + dice.index(3)),
    ("users", 30, |it, dice| it.workload.users = dice.between(1..=2)),
    ("holders", 35, |it, dice| it.workload.holders = 1 + dice.index(3)),
    ("lockers", 25, |it, dice| it.workload.lockers = 1 + dice.index(3)),
    ("electors", 25, |it, dice| it.workload.electors = 1 + dice.index(3)),
];

const MACHINES: [Feature; 4] = [
    SIZES,
    ("clock offsets", 25, |it, dice| it.cluster.clock_offsets = *dice.pick(&CLOCK_OFFSETS)),
    ("tls", 15, |it, _| it.cluster.tls = true),
    ("speeds", 20, Draft::slow_down),
];

const SETTINGS: [Feature; 18] = [
    ("backlog", 20, |it, dice| it.cluster.sizes.pending_bytes = Some(*dice.pick(&[500, 5_000]))),
    ("compaction", 25, |it, dice| {
        // A compaction syncs several times. More of them than the disk can do would make writes time out.
        it.cluster.auto_compaction = it.slack() * 2 + dice.millis(300..=3_000);
    }),
    ("checks", 25, |it, dice| it.cluster.corruption_checks = dice.millis(300..=2_000)),
    ("quota", 20, |it, dice| {
        (it.cluster.quota, it.cluster.auto_disarm) = (QUOTA, dice.percent(50));
    }),
    ("discovery", 15, |it, _| it.cluster.discovery = true),
    ("late founder", 15, |it, _| {
        it.cluster.late_founder = it.cluster.members >= 3 && !it.cluster.discovery;
    }),
    ("audit", 25, |it, _| it.cluster.audit = true),
    ("backups", 25, |it, _| it.cluster.backups = true),
    ("proxy", 30, Draft::add_proxy),
    ("json", 25, |it, _| it.cluster.json = it.cluster.proxy != Some(Proxy::Grpc)),
    ("deadline", 25, |it, dice| {
        it.cluster.deadline = it.slack() + Duration::from_millis(*dice.pick(&[20, 300, 1_500]));
    }),
    ("callers", 45, |it, _| it.cluster.add(Actor::Callers)),
    ("settings", 25, |it, _| it.cluster.add(Actor::Settings)),
    ("monitor", 25, |it, _| it.cluster.add(Actor::Monitor)),
    ("export", 20, |it, _| it.cluster.add(Actor::Export)),
    ("undo", 15, |it, _| it.cluster.add(Actor::Undo)),
    ("takeover", 15, |it, _| it.cluster.add(Actor::Takeover)),
    ("mistake", 25, Draft::add_mistake),
];

/// Turns each feature on with this part of its usual chance.
pub(super) fn add_features(
    streams: &Streams,
    cluster: ClusterPlan,
    workload: Workload,
    percent_of_chance: u64,
) -> (ClusterPlan, Workload) {
    let mut draft = Draft { cluster, workload };
    let features = match draft.cluster.overwrites {
        0 => [&CLIENTS[..], &MACHINES, &SETTINGS].concat(),
        // With watchers or slow disks, that many writes would take a minute of CPU time.
        MANY_OVERWRITES => vec![ORDINARY_CLIENTS, SIZES],
        // The growth check cannot tell a leak from audit logs, backups and history.
        _ => [&CLIENTS[..], &MACHINES].concat(),
    };
    for (name, percent, turn_on) in features {
        let mut dice = Dice::new(source(streams, &format!("short {name}")));
        if dice.percent(percent * percent_of_chance / 100) {
            turn_on(&mut draft, &mut dice);
        }
    }
    (draft.cluster, draft.workload)
}

pub(super) fn plan(streams: &Streams) -> Plan {
    let dice = |name| Dice::new(source(streams, name));
    let Draft { cluster, workload } = Draft::new(&mut dice("short cluster"));
    let (mut cluster, mut workload) = add_features(streams, cluster, workload, 100);
    let (mut steps, duration) = Patterns::draw(dice("short patterns"), &cluster, &workload);
    if steps.iter().any(|step| matches!(step.action, Action::Burst { bytes: 1.., .. })) {
        // Watch responses above this size are split into fragments.
        cluster.max_request_bytes = *dice("short requests").pick(&[0, 64 << 10, 64 << 10]);
        workload.keys = *dice("short large keys").pick(&[workload.keys, 40]);
    }

    let (members, stretched) = (cluster.members, duration * SPEED_UP);
    let mut timed = Vec::new();
    if dice("short mixture").percent(35) {
        timed.extend(Schedule::draw(dice("swarm schedule"), members, stretched));
    }
    timed.extend(disk_loss::draw(dice("swarm disk loss"), members, stretched));
    timed.extend(data_corruption::draw(dice("swarm damage"), members, stretched));
    timed.extend(misdirected_writes::draw(dice("swarm writes astray"), members, stretched));
    timed.extend(disk_calls::draw(dice("swarm calls"), stretched));
    timed.extend(maintenance::draw(dice("swarm upkeep"), members, stretched));
    steps.extend(timed.into_iter().map(sped_up));
    steps.extend(preemption::draw(dice("swarm preemption"), duration));
    // A proxy may never learn of new members, so one of its first endpoints must remain.
    if steps.iter().filter(|step| removes_member(step)).count() >= members {
        cluster.proxy = None;
    }
    named_plan(cluster, workload, duration, steps)
}

fn removes_member(step: &Step) -> bool {
    matches!(
        step.action,
        Action::Membership(MembershipChange::Remove(_) | MembershipChange::Replace(_))
    )
}

impl Draft {
    fn new(dice: &mut Dice) -> Self {
        let members = [1, 3, 5][dice.weighted(&[20, 70, 10])];
        let overwrites = match members {
            1 if dice.percent(2) => MANY_OVERWRITES,
            _ if dice.percent(1) => 200,
            _ => 0,
        };
        let cluster = ClusterPlan {
            members,
            snapshot_count: if overwrites > 0 { 100 } else { *dice.pick(&[1, 8, 20, 20, 100]) },
            election_timeout: Duration::from_millis(500),
            overwrites,
            quick_end: dice.percent(90),
            ..ClusterPlan::default()
        };
        let workload = Workload {
            clients: 0,
            watchers: 0,
            keys: *dice.pick(&[1, 2, 4, 4, 12, 40]),
            pace: Duration::from_millis(*dice.pick(&[20, 50, 100, 100, 250])),
            ..workload(dice)
        };
        Self { cluster, workload }
    }

    /// The extra time for a slow cluster. It is rounded to milliseconds, so that the plan prints as a script.
    fn slack(&self) -> Duration {
        Duration::from_millis(self.cluster.speeds.slack().as_millis() as u64)
    }

    fn slow_down(&mut self, dice: &mut Dice) {
        speeds::slow_down(dice, &mut self.cluster);
        // Slow clusters lose their leader more easily, so they check more often that it stays.
        self.cluster.quick_end &= dice.percent(50);
        // The patterns of a slow cluster last longer, and must not need more messages for that.
        self.cluster.heartbeat = self.cluster.heartbeat.max(ClusterPlan::default().heartbeat);
        self.workload.pace += Duration::from_millis(self.slack().as_millis() as u64 / 4);
    }

    fn add_proxy(&mut self, dice: &mut Dice) {
        self.cluster.proxy = Some(if dice.percent(30) { Proxy::Gateway } else { Proxy::Grpc });
        // Only watchers of the same keys share a watch.
        self.workload.watchers += dice.index(4);
    }

    fn add_mistake(&mut self, dice: &mut Dice) {
        let cluster = &mut self.cluster;
        // The checks after a mistake expect these default settings.
        let is_plain = cluster.quota == 0
            && cluster.corruption_checks.is_zero()
            && !cluster.discovery
            && !cluster.late_founder
            && !cluster.has(Actor::Settings);
        cluster.mistake = is_plain.then(|| *dice.pick(mistakes::possible(cluster.members)));
    }
}
