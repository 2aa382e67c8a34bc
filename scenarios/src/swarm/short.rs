//! Draws short plans: few clients, few keys, tiny limits and dense faults.

use std::time::Duration;

use sim::Streams;

use super::episodes::Episodes;
use super::{
    SPEED_UP, Schedule, clock_offsets, companions, data_corruption, disk_calls, disk_loss, drills,
    maintenance, misdirected_writes, mistakes, named_plan, small_limits, source, sped_up, speeds,
    workload,
};
use crate::dice::Dice;
use crate::plan::{Action, ClusterPlan, Drill, Mistake, Plan, Workload};

/// The growth check needs this many writes to notice a small leak. They are cheap only without replication.
const MANY_OVERWRITES: u64 = 4_000;
/// The ordinary clients of a short plan stay below this quota, and 100 large values exceed it.
const QUOTA: u64 = 400_000;

pub(super) fn plan(streams: &Streams) -> Plan {
    let dice = |name| Dice::new(source(streams, name));
    let mut workload = clients(&mut dice("short workload"));
    let mut cluster = cluster(&mut dice("short cluster"), &workload);
    // With tiny limits or slow disks, that many writes would take a minute of CPU time.
    if cluster.overwrites < MANY_OVERWRITES {
        cluster.sizes = small_limits::sizes(&mut dice("short sizes"));
        rare_settings(&mut dice("short settings"), &mut cluster);
        if dice("short slowness").percent(25) {
            speeds::draw(dice("short speeds"), &mut cluster);
            // Slow clusters skip the drills, so they run the check for a stable leader more often.
            cluster.quick_end &= cluster.speeds.is_default() || dice("short slow end").percent(50);
            // The episodes of a slow cluster last longer, and must not need more messages for that.
            cluster.heartbeat = cluster.heartbeat.max(ClusterPlan::default().heartbeat);
            workload.pace += Duration::from_millis(cluster.speeds.slack().as_millis() as u64 / 4);
        }
    } else {
        (workload.watchers, workload.slow_watchers) = (0, 0);
    }
    let (mut steps, duration) = Episodes::draw(dice("short episodes"), &cluster, &workload);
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
    steps.extend(super::preemption::draw(dice("swarm preemption"), duration));
    companions::draw(dice("short companions"), &mut cluster, &mut workload, &steps);

    named_plan(cluster, workload, duration, steps)
}

fn cluster(dice: &mut Dice, workload: &Workload) -> ClusterPlan {
    let members = [1, 3, 5][dice.weighted(&[14, 70, 16])];
    let overwrites = match members {
        1 if dice.percent(4) => MANY_OVERWRITES,
        _ if dice.percent(2) => 200,
        _ => 0,
    };
    let period = dice.millis(300..=3_000);
    ClusterPlan {
        members,
        snapshot_count: if overwrites > 0 { 100 } else { *dice.pick(&[1, 8, 20, 20, 100]) },
        election_timeout: Duration::from_millis(500),
        auto_compaction: if dice.percent(15) && overwrites == 0 { period } else { Duration::ZERO },
        clock_offsets: clock_offsets(dice, workload.users),
        tls: dice.percent(3),
        overwrites,
        quick_end: dice.percent(90),
        mistake: mistake(dice, members),
        ..ClusterPlan::default()
    }
}

fn rare_settings(dice: &mut Dice, cluster: &mut ClusterPlan) {
    cluster.sizes.pending_bytes = dice.percent(15).then(|| *dice.pick(&[500, 5_000]));
    // The checks after a mistake and after overwrites expect the default settings.
    if cluster.mistake.is_none() && cluster.overwrites == 0 {
        drills::draw(dice, cluster);
        cluster.discovery = dice.percent(3) && !cluster.tls;
        cluster.quota = if dice.percent(6) { QUOTA } else { 0 };
        let has_alarms = cluster.quota > 0 || cluster.drills.contains(&Drill::Alarm);
        cluster.auto_disarm = has_alarms && dice.percent(50);
        if dice.percent(15) {
            cluster.corruption_checks = dice.millis(300..=2_000);
        }
    }
}

fn mistake(dice: &mut Dice, members: usize) -> Option<Mistake> {
    dice.percent(if members == 1 { 40 } else { 22 })
        .then(|| *dice.pick(mistakes::possible(members)))
}

fn clients(dice: &mut Dice) -> Workload {
    let mut some = |percent, most| if dice.percent(percent) { 1 + dice.index(most) } else { 0 };
    let (clients, watchers, slow_watchers) = (some(85, 3), some(85, 2), some(15, 3));
    let users = some(12, 2) as u64;
    let (holders, lockers, electors) = (some(30, 3), some(10, 3), some(8, 3));
    Workload {
        clients,
        watchers,
        slow_watchers,
        users,
        holders,
        lockers,
        electors,
        keys: *dice.pick(&[1, 2, 4, 4, 12, 40]),
        pace: Duration::from_millis(*dice.pick(&[20, 50, 100, 100, 250])),
        ..workload(dice)
    }
}
