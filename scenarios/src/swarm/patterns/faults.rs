//! Draws the faults of patterns, and the steps that end them.

use super::Patterns;
use crate::dice::Dice;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// The process ends through this step, and restarts later.
    End(&'static str),
    Pause,
    StallLog,
    PowerLossOfAll,
    Isolate,
    Minority,
    Mute,
    Deaf,
    Clog,
}

const OF_MACHINES: [Fault; 7] = [
    Fault::End("kill"),
    Fault::End("power-loss"),
    Fault::End("power-loss-in-write"),
    Fault::End("shut-down"),
    Fault::Pause,
    Fault::StallLog,
    Fault::PowerLossOfAll,
];
const OF_LINKS: [Fault; 5] =
    [Fault::Isolate, Fault::Minority, Fault::Mute, Fault::Deaf, Fault::Clog];

impl Fault {
    /// Draws a few kinds of faults. A kind may occur twice.
    pub(super) fn subset(dice: &mut Dice, members: usize) -> Vec<Self> {
        let links: &[Self] = if members > 1 { &OF_LINKS } else { &[] };
        let all = [&OF_MACHINES, links].concat();
        (0..dice.between(1..=5)).map(|_| *dice.pick(&all)).collect()
    }
}

impl Patterns {
    /// The duration of a fault that outlasts an election, in milliseconds.
    pub(super) fn long_time(&mut self) -> u64 {
        self.dice.between(self.election * 3 / 2..=self.election * 4)
    }

    pub(super) fn any_time(&mut self) -> u64 {
        if self.dice.percent(30) {
            self.dice.between(1..=self.election / 2)
        } else {
            self.long_time()
        }
    }

    /// Injects one of the plan's faults for `lasting` milliseconds.
    pub(super) fn hit(&mut self, name: &str, lasting: u64) {
        self.ask_during_fault(name, lasting);
        let fault = *self.dice.pick(&self.faults);
        self.inject(fault, name, lasting);
    }

    /// Takes a member out of the cluster's sight, although it keeps its state.
    pub(super) fn hide(&mut self, name: &str, lasting: u64) {
        let fault = *self.dice.pick(&[Fault::Pause, Fault::Isolate, Fault::Minority, Fault::Deaf]);
        self.inject(fault, name, lasting);
    }

    fn inject(&mut self, fault: Fault, name: &str, lasting: u64) {
        let span = format!("for {lasting}ms");
        match fault {
            Fault::End(verb) => {
                self.step(format!("{verb} {name}"));
                self.later(lasting, format!("restart {name}"));
            }
            Fault::PowerLossOfAll => {
                self.step("power-loss all");
                let first = self.dice.between(1..=lasting);
                self.later(first, format!("restart {name}"));
                self.later(lasting, "restart all");
            }
            Fault::Pause => self.step(format!("pause {name} {span}")),
            Fault::StallLog => self.step(format!("stall-disk {name} files wal {span}")),
            Fault::Isolate => self.step(format!("cut {name} from all {span}")),
            Fault::Minority => self.step(format!("partition minority {name} {span}")),
            Fault::Mute => self.step(format!("one-way {name} -> all {span}")),
            Fault::Deaf => self.step(format!("one-way all -> {name} {span}")),
            Fault::Clog => self.step(format!("clog {name} - all {span}")),
        }
    }

    /// Ends a member's process. Returns the milliseconds until its restart.
    pub(super) fn crash(&mut self, name: &str) -> u64 {
        let (verb, down) =
            (self.pick(&["kill", "power-loss"]), self.dice.between(1..=self.election));
        self.step(format!("{verb} {name}"));
        self.later(down, format!("restart {name}"));
        down
    }

    /// Interrupts a call with which a member replaces a file.
    pub(super) fn hit_disk_call(&mut self, name: &str) {
        let verb = self.pick(&["power-loss-in", "fail-disk"]);
        let call = self.pick(&["sync-directory", "rename", "remove", "create", "sync files wal"]);
        self.step(format!("{verb} {name} {call}"));
        self.now += self.long_time();
        self.step(format!("restart {name}"));
    }
}
