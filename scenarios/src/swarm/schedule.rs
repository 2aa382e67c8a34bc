//! Generates a random schedule of faults, compactions and write bursts. Each seed enables only some kinds of them.

use std::ops::RangeInclusive;
use std::time::Duration;

use sim::disk::Call;

use super::kind::{KINDS, Kind, LinkKind, MachineKind};
use crate::dice::Dice;
use crate::step::{Action, Degradation, LinkEnd, LinkFault, MachineFault, Step, Who};

/// How long after a disk failure the member is restarted. The restart is needed because a disk failure stops the
/// member.
const AFTER_DISK_FAILURE_MS: RangeInclusive<u64> = 2_500..=5_000;
/// Rate errors of clocks. Quartz clocks have errors of up to 100 ppm. Clocks of overloaded virtual machines have much
/// larger errors.
const DRIFTS_PPM: [i32; 6] = [-100_000, -1_000, -100, 100, 1_000, 100_000];
/// The choices for jumps of a wall clock. Time servers, operators and leap seconds cause jumps of these sizes.
const CLOCK_STEPS_MS: [i64; 6] = [-3_600_000, -1_000, -50, 50, 1_000, 3_600_000];
/// The choices for bandwidth limits, in bytes per second. At the lowest, a single append delays heartbeats. The highest
/// affects only snapshots.
const BANDWIDTHS: [u64; 4] = [5_000, 20_000, 100_000, 1_000_000];

/// The fallback faults: if a seed disables all kinds of faults, one of these is enabled.
const ALWAYS_FAULTS: [Kind; 3] = [
    Kind::Machine(MachineKind::Kill),
    Kind::Machine(MachineKind::PowerLoss),
    Kind::Machine(MachineKind::Pause),
];

pub struct Schedule {
    pub(super) dice: Dice,
    pub(super) members: usize,
    now: Duration,
    steps: Vec<Step>,
}

impl Schedule {
    pub fn draw(dice: Dice, members: usize, duration: Duration) -> Vec<Step> {
        let mut schedule = Self { dice, members, now: Duration::from_secs(1), steps: Vec::new() };
        let kinds = schedule.kinds();
        let pause = schedule.dice.between(200..=3_000);
        while schedule.now < duration {
            let kind = *schedule.dice.pick(&kinds);
            schedule.add(kind);
            schedule.now += schedule.dice.millis(pause / 2..=pause * 2);
        }
        if !schedule.steps.iter().any(|step| *step.at.end() <= duration && step.action.hurts()) {
            // Every run must have a fault.
            schedule.now = Duration::from_secs(1);
            schedule.add(Kind::Machine(MachineKind::Kill));
        }
        let mut steps = schedule.steps;
        steps.retain(|step| *step.at.end() <= duration);
        // The sort is stable, so simultaneous steps keep their order.
        steps.sort_by_key(|step| *step.at.start());
        steps
    }

    /// Draws which kinds of steps are enabled. At least one of them is a fault.
    fn kinds(&mut self) -> Vec<Kind> {
        let alone = self.members == 1;
        let possible = KINDS.into_iter().filter(|kind| !alone || kind.suits_one());
        let mut kinds: Vec<Kind> = possible.filter(|_| self.dice.percent(45)).collect();
        if !kinds.iter().any(|kind| kind.is_fault()) {
            kinds.push(*self.dice.pick(&ALWAYS_FAULTS));
        }
        kinds
    }

    fn step(&mut self, after: Duration, action: Action) {
        let at = self.now + after;
        self.steps.push(Step { at: at..=at, action });
    }

    fn add(&mut self, kind: Kind) {
        match kind {
            Kind::Machine(kind) => self.add_to_machine(kind),
            Kind::Link(kind) => self.add_to_link(kind),
            Kind::Compact => {
                let keep = *self.dice.pick(&[0, 0, 1, 5, 50]);
                self.step(Duration::ZERO, Action::Compact { keep });
            }
            Kind::Burst => {
                let puts = self.dice.between(10..=300);
                self.step(Duration::ZERO, Action::Burst { puts, bytes: 0 });
            }
        }
    }

    /// Adds a fault and, if it does not end by itself, the step that ends it.
    fn add_to_machine(&mut self, kind: MachineKind) {
        match kind {
            MachineKind::Kill => {
                self.hit(|_| MachineFault::Kill);
                self.restart(100..=5_000);
            }
            MachineKind::PowerLoss => {
                self.hit(|_| MachineFault::PowerLoss);
                self.restart(50..=4_000);
            }
            MachineKind::PowerLossInWrite => {
                let who = if self.dice.percent(25) { Who::All } else { self.victim() };
                self.step(Duration::ZERO, Action::Machine(who, MachineFault::PowerLossInWrite));
                self.restart(50..=3_000);
            }
            MachineKind::PowerLossOfAll => {
                self.step(Duration::ZERO, Action::Machine(Who::All, MachineFault::PowerLoss));
                self.restart(50..=1_500);
            }
            MachineKind::Pause => {
                self.hit(|dice| MachineFault::Pause { lasting: dice.millis(50..=5_000) })
            }
            MachineKind::RestartLoop => self.hit(|dice| {
                let every = dice.millis(20..=800);
                MachineFault::RestartLoop { every, lasting: dice.millis(500..=4_000) }
            }),
            MachineKind::StallDisk => self.hit(|dice| {
                let lasting = dice.millis(50..=3_000);
                MachineFault::StallDisk { files: files(dice), lasting }
            }),
            MachineKind::StallThenPowerLoss => self.stall_then_power_loss(),
            MachineKind::SlowDisk => self.hit(|dice| {
                let times = *dice.pick(&[5, 20, 100]);
                MachineFault::SlowDisk { times, lasting: dice.millis(200..=4_000) }
            }),
            MachineKind::FailingDisk => {
                self.hit(|dice| {
                    let call = *dice.pick(&[Call::Read, Call::Write, Call::Sync]);
                    MachineFault::FailDisk { call, files: String::new() }
                });
                self.restart(AFTER_DISK_FAILURE_MS);
            }
            MachineKind::FullDisk => {
                self.hit(|dice| MachineFault::FillDisk { lasting: dice.millis(100..=2_000) });
                self.restart(AFTER_DISK_FAILURE_MS);
            }
            MachineKind::Drift => {
                self.hit(|dice| MachineFault::Drift { ppm: *dice.pick(&DRIFTS_PPM) })
            }
            MachineKind::ClockStep => {
                self.hit(|dice| MachineFault::StepClock { millis: *dice.pick(&CLOCK_STEPS_MS) });
            }
        }
    }

    /// Adds a fault and, if it does not end by itself, the step that ends it.
    fn add_to_link(&mut self, kind: LinkKind) {
        match kind {
            LinkKind::Partition => {
                let split = self.split();
                self.link(LinkFault::Partition(split, None));
                self.heal();
            }
            LinkKind::OneWay => {
                let (from, to) = self.two();
                self.link(LinkFault::OneWay(from, to, None));
                self.heal();
            }
            LinkKind::CutClients => {
                let who = self.victim();
                self.link(LinkFault::Cut(who, LinkEnd::Clients, None));
                self.heal();
            }
            LinkKind::Flap => {
                let (one, other) = self.two();
                let every = self.dice.millis(50..=900);
                let lasting = self.dice.millis(1_000..=5_000);
                self.link(LinkFault::Flap { one, other, every, lasting });
            }
            LinkKind::Swizzle => {
                let every = self.dice.millis(50..=800);
                self.link(LinkFault::Swizzle { every });
            }
            LinkKind::Reset => {
                let (one, other) = self.ends();
                self.link(LinkFault::Reset(one, other));
            }
            LinkKind::HalfOpen => {
                let (one, other) = self.ends();
                let is_one_way = self.dice.percent(60);
                self.link(LinkFault::HalfOpen { one, other, is_one_way });
            }
            LinkKind::Delay => self.degrade(|dice| {
                let least = dice.millis(5..=200);
                Degradation::Delay(least..=least * 3)
            }),
            LinkKind::Loss => self.degrade(|dice| Degradation::Loss(*dice.pick(&[1, 5, 20, 60]))),
            LinkKind::Bandwidth => {
                self.degrade(|dice| Degradation::Bandwidth(*dice.pick(&BANDWIDTHS)));
            }
            LinkKind::Clog => self.degrade(|_| Degradation::Clog),
        }
    }

    fn hit(&mut self, draw: fn(&mut Dice) -> MachineFault) {
        let who = self.victim();
        let fault = draw(&mut self.dice);
        self.step(Duration::ZERO, Action::Machine(who, fault));
    }

    fn link(&mut self, fault: LinkFault) {
        self.step(Duration::ZERO, Action::Link(fault));
    }

    fn degrade(&mut self, draw: fn(&mut Dice) -> Degradation) {
        let (one, other) = self.ends();
        let how = draw(&mut self.dice);
        let lasting = self.dice.millis(200..=4_000);
        self.link(LinkFault::Degrade { one, other, how, lasting });
    }

    fn stall_then_power_loss(&mut self) {
        let who = self.victim();
        let stalled = || Who::Named("stalled".to_owned());
        let lasting = self.dice.millis(100..=1_500);
        let blow = self.dice.millis(1..=1_500);
        let victim = if self.dice.percent(30) { Who::All } else { stalled() };
        self.step(Duration::ZERO, Action::Remember(who, "stalled".to_owned()));
        let stall = MachineFault::StallDisk { files: files(&mut self.dice), lasting };
        self.step(Duration::ZERO, Action::Machine(stalled(), stall));
        self.step(blow, Action::Machine(victim, MachineFault::PowerLoss));
        // The stalled member, often the leader, restarts before the other members.
        self.step(blow + Duration::from_millis(20), Action::Restart(stalled()));
        let after = blow + self.dice.millis(50..=2_000);
        self.step(after, Action::Restart(Who::All));
    }

    fn restart(&mut self, after_ms: RangeInclusive<u64>) {
        let after = self.dice.millis(after_ms);
        self.step(after, Action::Restart(Who::All));
    }

    fn heal(&mut self) {
        let after = self.dice.millis(200..=6_000);
        self.step(after, Action::Heal);
    }
}

/// Selects all files or only the log. If only the log stalls, the database may get ahead of the log.
fn files(dice: &mut Dice) -> String {
    if dice.percent(40) { "wal".to_owned() } else { String::new() }
}
