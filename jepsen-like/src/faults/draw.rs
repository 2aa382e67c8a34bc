//! Creates random schedules from a seed.

use std::ops::RangeInclusive;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use scenario_language::{Degradation, LinkEnd, LinkFault, Who};

use super::{Fault, Schedule, Step};

/// Time without faults at the end of a schedule.
const REST: Duration = Duration::from_secs(2);

/// The properties of a cluster that decide which faults are possible.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Abilities {
    pub(crate) members: usize,
    /// Whether `strace` is installed, which is needed to make disks slow or fail.
    pub(crate) has_tracer: bool,
    pub(crate) can_step_clocks: bool,
    /// A member that is never restarted, so that slow resource leaks become visible.
    pub(crate) veteran: Option<usize>,
}

/// Generates a random schedule that lasts `length`. Most faults are followed by a quiet period, but some overlap.
pub(crate) fn draw(seed: u64, abilities: &Abilities, length: Duration) -> Schedule {
    let mut random = StdRng::seed_from_u64(seed);
    let mut steps = Vec::new();
    let mut at = millis(&mut random, 500..=3_000);
    while at + REST < length {
        let lasting = millis(&mut random, 500..=8_000).min(length - REST - at);
        let faults = faults(&mut random, abilities, lasting);
        steps.extend(faults.into_iter().map(|fault| Step { at, fault, lasting }));
        at += if random.random_bool(0.2) {
            millis(&mut random, 0..=1_000)
        } else {
            lasting + millis(&mut random, 500..=5_000)
        };
    }
    // Clock steps are drawn last, so the other faults of a seed are the same on machines without them.
    if abilities.can_step_clocks {
        steps.extend(clock_steps(&mut random, abilities.members, length));
        steps.sort_by_key(|step| step.at);
    }
    Schedule { steps }
}

/// Draws steps of a second to a day in either direction.
fn clock_steps(random: &mut StdRng, members: usize, length: Duration) -> Vec<Step> {
    let mut steps = Vec::new();
    loop {
        let last_end = steps.last().map_or(Duration::ZERO, |last: &Step| last.at + last.lasting);
        let at = last_end + millis(random, 1_000..=40_000);
        let lasting = millis(random, 2_000..=15_000);
        if at + lasting + REST > length {
            return steps;
        }
        let size = [1, 30, 3_600, 86_400][random.random_range(0..4)];
        let seconds = if random.random() { size } else { -size };
        let fault = Fault::StepClock(random.random_range(1..=members), seconds);
        steps.push(Step { at, fault, lasting });
    }
}

fn millis(random: &mut StdRng, range: RangeInclusive<u64>) -> Duration {
    Duration::from_millis(random.random_range(range))
}

/// Draws one fault, or a kill of every member. Empty if the fault is impossible in this cluster.
fn faults(random: &mut StdRng, abilities: &Abilities, lasting: Duration) -> Vec<Fault> {
    let members = abilities.members;
    let member = random.random_range(1..=members);
    let other = (member + random.random_range(0..members.max(2) - 1)) % members + 1;
    let is_mortal = abilities.veteran != Some(member);
    let has_links = members > 1;
    let kind = random.random_range(0..100);
    let cut = |from| {
        Fault::Link(LinkFault::Cut(Who::Member(member), LinkEnd::Members(from), Some(lasting)))
    };
    let all = || LinkEnd::Members(Who::All);
    let degrade = |how| Fault::Link(LinkFault::Degrade { one: all(), other: all(), how, lasting });
    vec![match kind {
        0..25 if is_mortal => Fault::Kill(member),
        25..30 if abilities.veteran.is_none() => return (1..=members).map(Fault::Kill).collect(),
        30..40 if is_mortal => Fault::Terminate(member),
        40..50 => Fault::Pause(member),
        50..60 if has_links => cut(Who::All),
        60..65 if has_links => cut(Who::Member(other)),
        65..75 if has_links => {
            Fault::Link(LinkFault::OneWay(Who::Member(member), Who::Member(other), Some(lasting)))
        }
        75..82 if has_links => {
            let least = millis(random, 1..=100);
            degrade(Degradation::Delay(least..=least + millis(random, 0..=200)))
        }
        82..88 if has_links => degrade(Degradation::Loss(random.random_range(1..=30_u8).into())),
        88..96 if abilities.has_tracer && is_mortal => {
            Fault::SlowDisk(member, millis(random, 5..=400))
        }
        96..98 if abilities.has_tracer && is_mortal => {
            Fault::FailingDisk(member, random.random_range(0..200))
        }
        98..100 if abilities.has_tracer && is_mortal => {
            Fault::FullDisk(member, random.random_range(0..200))
        }
        _ => return Vec::new(),
    }]
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    const ALL: Abilities =
        Abilities { members: 3, has_tracer: true, can_step_clocks: true, veteran: None };

    #[test]
    fn clock_steps_leave_the_other_faults_unchanged() {
        let mut with = draw(7, &ALL, HOUR);
        with.steps.retain(|step| !matches!(step.fault, Fault::StepClock(..)));
        assert_eq!(with, draw(7, &Abilities { can_step_clocks: false, ..ALL }, HOUR));
    }

    #[test]
    fn a_schedule_is_deterministic_and_round_trips_as_text() {
        let schedule = draw(7, &ALL, HOUR);
        assert_eq!(schedule, draw(7, &ALL, HOUR));
        assert_ne!(schedule, draw(8, &ALL, HOUR));
        // A clock step and its reversal come back as two faults, which the tests of `script` cover.
        let text = draw(7, &Abilities { can_step_clocks: false, ..ALL }, HOUR).to_string();
        assert_eq!(Schedule::parse(&text, 3).map(|read| read.to_string()), Ok(text));
        let kinds: std::collections::BTreeSet<&str> =
            schedule.steps.iter().map(|step| step.fault.kind()).collect();
        assert_eq!(kinds.len(), 11, "an hour has every kind: {kinds:?}");
        assert!(schedule.steps.iter().all(|step| step.at + step.lasting + REST <= HOUR));
    }

    #[test]
    fn impossible_or_excluded_faults_are_not_drawn() {
        let alone = Abilities { members: 1, has_tracer: false, can_step_clocks: false, ..ALL };
        let kinds = ["kill", "terminate", "pause"];
        let schedule = draw(1, &alone, HOUR);
        assert!(schedule.steps.iter().all(|step| kinds.contains(&step.fault.kind())));
        let old = Abilities { veteran: Some(2), ..ALL };
        for step in draw(1, &old, HOUR).steps {
            let restarts = matches!(
                step.fault,
                Fault::Kill(2)
                    | Fault::Terminate(2)
                    | Fault::SlowDisk(2, _)
                    | Fault::FailingDisk(2, _)
                    | Fault::FullDisk(2, _)
            );
            assert!(!restarts, "{step:?}");
        }
    }

    #[test]
    fn link_faults_name_two_different_members() {
        for step in draw(3, &ALL, 4 * HOUR).steps {
            if let Fault::Link(
                LinkFault::Cut(one, LinkEnd::Members(other), _) | LinkFault::OneWay(one, other, _),
            ) = step.fault
            {
                assert_ne!(one, other);
            }
        }
    }
}
