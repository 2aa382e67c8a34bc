//! Draws random plans from seeds.
//!
//! Each seed disables a random subset of the fault kinds, because some bugs appear only if one kind of fault happens
//! without the others. Sizes, timings and the workload are random too.
//!
//! This technique is known as swarm testing. The `run` module executes the plans.
//!
//! Most seeds get a focused plan with one focus. Some get a short plan that mixes features, and a few get a long plan,
//! for the states that only load and time produce. Others get a plan with accidents of volumes.

mod accidents;
mod data_corruption;
mod disk_calls;
mod disk_loss;
mod focused;
mod kind;
mod large_values;
mod maintenance;
mod membership;
mod misdirected_writes;
mod mistakes;
mod patterns;
mod preemption;
mod schedule;
mod short;
mod small_limits;
mod speeds;
mod targets;

use std::collections::BTreeSet;
use std::time::Duration;

use sim::Streams;
use sim::random::{Source, Stream};

pub use self::schedule::Schedule;
use crate::dice::Dice;
use crate::plan::{ClusterPlan, Counter, MinimumCount, Mix, Plan, Workload};
use crate::step::{Step, StepKind};

/// The name of the random scenario.
pub const NAME: &str = "swarm";
pub const ABOUT: &str = "Everything from the seed: members, faults, timings and workload.";

/// The number of seeds that `kinds` samples. Their plans together contain every kind of fault.
const KINDS_SEEDS: u64 = 400;

/// The choices for the maximum wall clock offset, from synchronised clocks to years of uncorrected drift.
const CLOCK_OFFSETS: [Duration; 4] = [
    Duration::from_millis(100),
    Duration::from_secs(5),
    Duration::from_secs(60),
    Duration::from_secs(600),
];

/// The weights of focused, short and long plans. A short plan costs about five focused ones, and a long plan fifteen.
const WEIGHTS: [u64; 3] = [250, 49, 1];
/// The share of the seeds whose plans have accidents of volumes. The weights above divide the other seeds.
const ACCIDENTS_PERCENT: u64 = 10;
/// The steps that long plans draw follow each other this many times faster in the other plans.
const SPEED_UP: u32 = 2;

pub fn plan(seed: u64) -> Plan {
    let streams = Streams::new(seed);
    if Dice::new(source(&streams, "swarm has accidents")).percent(ACCIDENTS_PERCENT) {
        return accident_plan(seed);
    }
    let mut plan = match Dice::new(source(&streams, "swarm length")).weighted(&WEIGHTS) {
        0 => focused::plan(&streams),
        1 => short_plan(seed),
        _ => long_plan(seed),
    };
    // The checks after a mistake expect a member with unusable files to stop.
    plan.cluster.self_repair |=
        plan.cluster.mistake.is_none() && Dice::new(source(&streams, "self-repair")).percent(50);
    plan
}

/// Draws a plan in which volumes are lost, returned, mixed up or damaged, while members come and go.
pub fn accident_plan(seed: u64) -> Plan {
    accidents::plan(Dice::new(source(&Streams::new(seed), "swarm accidents")))
}

/// Draws a plan with a few clients and a few patterns.
pub fn short_plan(seed: u64) -> Plan {
    short::plan(&Streams::new(seed))
}

/// Draws a plan with thousands of requests, whose faults have random times.
pub fn long_plan(seed: u64) -> Plan {
    let streams = Streams::new(seed);
    let dice = |name| Dice::new(source(&streams, name));
    let users = users(&mut dice("swarm users"));
    let clock_offsets = clock_offsets(&mut dice("swarm clocks"));
    let mut cluster = ClusterPlan { clock_offsets, ..cluster(&mut dice("swarm cluster")) };
    speeds::draw(dice("swarm speeds"), &mut cluster);
    cluster.sizes = small_limits::draw(dice("swarm sizes"));
    cluster.overwrites = small_limits::overwrites(dice("swarm overwrites"));
    if cluster.overwrites > 0 {
        // Keeps the Raft log short. The run checks that memory and disk usage do not grow, and a long log would hide
        // such growth.
        cluster.snapshot_count = cluster.snapshot_count.min(100);
    }
    let (holders, lockers) = leases(&mut dice("swarm leases"));
    let holders = holders.max(speeds::holders(&cluster.speeds));
    let electors = electors(&mut dice("swarm elections"));
    let slow_watchers = slow_watchers(&mut dice("swarm slow watchers"));
    let drawn = workload(&mut dice("swarm workload"));
    let workload = Workload { users, slow_watchers, holders, lockers, electors, ..drawn };
    let duration = Duration::from_secs(dice("swarm duration").between(8..=20));
    let mut steps = Schedule::draw(dice("swarm schedule"), cluster.members, duration);
    steps.extend(membership::draw(dice("swarm membership"), cluster.members, duration));
    steps.extend(disk_loss::draw(dice("swarm disk loss"), cluster.members, duration));
    steps.extend(data_corruption::draw(dice("swarm damage"), cluster.members, duration));
    steps.extend(misdirected_writes::draw(dice("swarm writes astray"), cluster.members, duration));
    steps.extend(disk_calls::draw(dice("swarm calls"), duration));
    steps.extend(maintenance::draw(dice("swarm upkeep"), cluster.members, duration));
    steps.extend(preemption::draw(dice("swarm preemption"), duration));
    large_values::draw(dice("swarm large values"), duration, &mut cluster, &mut steps);
    // On slow machines, clients need more time between and after the faults.
    let duration = duration + Duration::from_secs((cluster.speeds.slack() * 5).as_secs());
    named_plan(cluster, workload, duration, steps)
}

fn named_plan(
    cluster: ClusterPlan,
    workload: Workload,
    duration: Duration,
    mut steps: Vec<Step>,
) -> Plan {
    steps.sort_by_key(|step| *step.at.start());
    let floors = vec![MinimumCount { counter: Counter::Faults, at_least: 1 }];
    let (name, about) = (NAME.to_owned(), ABOUT.to_owned());
    Plan { name, about, cluster, workload, duration, steps, floors }
}

fn sped_up(step: Step) -> Step {
    let at = Duration::from_millis((*step.at.start() / SPEED_UP).as_millis() as u64);
    Step { at: at..=at, ..step }
}

/// Returns the kinds of steps that occur in random plans and appear in coverage statistics.
pub fn kinds() -> BTreeSet<StepKind> {
    let steps = (0..KINDS_SEEDS)
        .flat_map(|seed| [short_plan(seed), accident_plan(seed)])
        .flat_map(|plan| plan.steps);
    steps.filter(|step| step.action.is_class()).map(|step| step.action.kind()).collect()
}

/// Draws the maximum error of the wall clocks, which is 0 for three out of four seeds.
fn clock_offsets(dice: &mut Dice) -> Duration {
    let offset = *dice.pick(&CLOCK_OFFSETS);
    if dice.below(4) == 0 { offset } else { Duration::ZERO }
}

fn source(streams: &Streams, name: &str) -> Source {
    streams.source(Stream::Fault, name)
}

fn cluster(dice: &mut Dice) -> ClusterPlan {
    ClusterPlan {
        members: [1, 3, 5][dice.weighted(&[12, 58, 30])],
        snapshot_count: *dice.pick(&[20, 50, 100, 300, 1_000]),
        election_timeout: Duration::from_millis(*dice.pick(&[500, 1_000, 1_000, 2_000])),
        heartbeat: Duration::from_millis(*dice.pick(&[50, 100])),
        ..ClusterPlan::default()
    }
}

fn workload(dice: &mut Dice) -> Workload {
    let mix = if dice.percent(50) {
        dice.pick(&Mix::NAMED).1
    } else {
        Mix {
            put: dice.between(10..=60),
            range: dice.between(0..=60),
            delete: dice.between(0..=20),
            txn: dice.between(0..=40),
            cas: dice.between(0..=40),
            compact: dice.between(0..=5),
        }
    };
    Workload {
        mix,
        clients: dice.between(2..=8) as usize,
        watchers: dice.between(1..=4) as usize,
        keys: *dice.pick(&[2, 5, 12, 40]),
        pace: Duration::from_millis(*dice.pick(&[5, 15, 30, 60])),
        ..Workload::default()
    }
}

/// Draws the number of users. One seed in eight has users, which enables authentication.
fn users(dice: &mut Dice) -> u64 {
    if dice.below(8) == 0 { dice.between(1..=4) } else { 0 }
}

/// Draws the number of watchers that stop reading for long periods. One seed in four has such watchers.
fn slow_watchers(dice: &mut Dice) -> usize {
    if dice.below(4) == 0 { dice.between(1..=2) as usize } else { 0 }
}

/// Draws how many clients hold leases and how many take locks. One seed in three has lease holders, and one in five has
/// lock clients.
fn leases(dice: &mut Dice) -> (usize, usize) {
    let holders = if dice.below(3) == 0 { dice.between(1..=4) as usize } else { 0 };
    let lockers = if dice.below(5) == 0 { dice.between(2..=4) as usize } else { 0 };
    (holders, lockers)
}

/// Draws how many clients campaign through the election API. One seed in five has such clients.
fn electors(dice: &mut Dice) -> usize {
    if dice.below(5) == 0 { dice.between(2..=4) as usize } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::{NAME, accident_plan, long_plan, plan, short_plan};
    use crate::script::parse;

    #[test]
    fn the_seed_determines_the_plan() {
        assert_eq!(plan(7), plan(7));
        assert_ne!(plan(7), plan(8));
    }

    #[test]
    fn every_plan_is_a_script() {
        for plan in (0..300)
            .flat_map(|seed| [plan(seed), short_plan(seed), long_plan(seed), accident_plan(seed)])
        {
            let text = plan.to_string();
            let again = parse(NAME, &text).unwrap_or_else(|error| panic!("{error} in\n{text}"));
            assert_eq!(again, plan);
        }
    }

    #[test]
    fn slow_machines_and_tiny_sizes_are_drawn_often() {
        let plans: Vec<String> = (0..1_500).map(|seed| short_plan(seed).to_string()).collect();
        let speeds = ["round-trip", "fsync", "bandwidth", "slow-members"];
        let sizes = ["chunk-rows", "cache-bytes", "segment-bytes", "checkpoint-interval"];
        for setting in speeds.into_iter().chain(sizes).chain([
            "overwrites",
            "tls",
            "auto-compaction",
            "proxy",
            "json",
            "deadline",
            "audit",
            "backups",
        ]) {
            let count = plans.iter().filter(|plan| plan.contains(&format!("\n{setting} "))).count();
            assert!(count >= 10, "{count} of 1,500 short plans set {setting}");
        }
    }

    #[test]
    fn every_plan_has_a_fault() {
        let without = |seed: &u64| !plan(*seed).steps.iter().any(|step| step.action.hurts());
        assert_eq!((0..2_000).find(without), None);
    }
}
