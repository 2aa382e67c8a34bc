//! Draws patterns: short sequences of steps that provoke an event in the cluster, and inject a fault at that event.
//!
//! Patterns are written in the scenario language, and parsed at the end.

mod disks;
mod faults;
mod operations;
mod quorums;

use std::time::Duration;

use self::faults::Fault;
use crate::dice::Dice;
use crate::plan::{ClusterPlan, Step, Workload};
use crate::script::parse;

pub(super) struct Patterns {
    dice: Dice,
    members: usize,
    has_leases: bool,
    /// Whether the cluster commits thousands of entries within seconds.
    is_fast: bool,
    /// About the time of an election, in milliseconds.
    election: u64,
    /// The kinds of faults that this plan uses.
    faults: Vec<Fault>,
    /// The time of the next step, in milliseconds.
    now: u64,
    steps: Vec<(u64, String)>,
    names: usize,
    /// The number of voters if all changes so far succeed.
    voters: usize,
    /// Whether a fault happens even if no awaited event does.
    has_certain_fault: bool,
}

pub(super) type Pattern = fn(&mut Patterns);

/// Each pattern with its weight, and whether it needs several members.
const PATTERNS: [(Pattern, u64, bool); 13] = [
    (Patterns::hit_busy_member, 12, false),
    (Patterns::interrupt_elections, 20, true),
    (Patterns::depose_leader, 12, true),
    (Patterns::interrupt_catch_up, 14, true),
    (Patterns::interrupt_start, 4, false),
    (Patterns::change_membership, 10, false),
    (Patterns::restart_in_turn, 3, false),
    (Patterns::compact, 8, false),
    (Patterns::flood_watchers, 4, false),
    (Patterns::end_leases, 4, false),
    (Patterns::mistime_clock, 3, false),
    (Patterns::reload, 1, false),
    (Patterns::raise_corrupt, 2, false),
];

impl Patterns {
    /// Returns the steps of a few patterns, and the time that they need.
    pub(super) fn draw(
        dice: Dice,
        cluster: &ClusterPlan,
        workload: &Workload,
    ) -> (Vec<Step>, Duration) {
        let mut patterns = Self::new(dice, cluster, workload);
        if cluster.quota > 0 {
            patterns.exceed_quota();
        }
        for _ in 0..patterns.dice.between(1..=3) {
            patterns.any();
            patterns.wait(2);
        }
        patterns.crash_any();
        patterns.wait(2);
        patterns.finish()
    }

    /// Like [`draw`](Self::draw), for one given pattern. A fault may still be active when the plan ends.
    pub(super) fn draw_one(
        dice: &mut Dice,
        cluster: &ClusterPlan,
        workload: &Workload,
        pattern: Pattern,
    ) -> (Vec<Step>, Duration) {
        let mut patterns = Self::new(dice.clone(), cluster, workload);
        pattern(&mut patterns);
        if !patterns.has_certain_fault {
            patterns.crash_any();
        }
        *dice = patterns.dice.clone();
        patterns.finish()
    }

    fn new(mut dice: Dice, cluster: &ClusterPlan, workload: &Workload) -> Self {
        let members = cluster.members;
        Self {
            faults: Fault::subset(&mut dice, members),
            members,
            has_leases: workload.holders + workload.lockers + workload.electors > 0,
            is_fast: cluster.is_fast(),
            election: (cluster.election_timeout + cluster.speeds.slack()).as_millis() as u64,
            now: dice.between(100..=600),
            steps: Vec::new(),
            names: 0,
            voters: members,
            has_certain_fault: false,
            dice,
        }
    }

    pub(super) fn any(&mut self) {
        let weights = PATTERNS.map(
            |(_, weight, needs_peers)| if needs_peers && self.members == 1 { 0 } else { weight },
        );
        PATTERNS[self.dice.weighted(&weights)].0(self);
    }

    pub(super) fn any_for_leases(&mut self) {
        let patterns: [Pattern; 5] = [
            Self::end_leases,
            Self::mistime_clock,
            Self::change_membership,
            Self::depose_leader,
            Self::interrupt_elections,
        ];
        let suitable = if self.members == 1 { &patterns[..3] } else { &patterns };
        self.dice.pick(suitable)(self);
    }

    /// Any awaited event may fail to happen, and a run without a fault is inconclusive.
    fn crash_any(&mut self) {
        let last = self.remember(&["leader", "any"]);
        self.crash(&last);
    }

    fn finish(mut self) -> (Vec<Step>, Duration) {
        self.steps.sort_by_key(|(at, _)| *at);
        let end = self.steps.last().map_or(0, |(at, _)| *at).max(self.now);
        let lines: Vec<String> =
            self.steps.iter().map(|(at, step)| format!("at {at}ms {step}")).collect();
        let script = format!(
            "# Patterns.\nmembers {}\nduration {end}ms\n{}",
            self.members,
            lines.join("\n")
        );
        let plan =
            parse("patterns", &script).unwrap_or_else(|error| panic!("{error} in\n{script}"));
        (plan.steps, plan.duration)
    }

    fn step(&mut self, text: impl Into<String>) {
        self.later(0, text);
    }

    fn later(&mut self, millis: u64, text: impl Into<String>) {
        self.steps.push((self.now + millis, text.into()));
    }

    /// Lets up to this many election times pass.
    pub(super) fn wait(&mut self, elections: u64) {
        self.now += self.dice.between(1..=elections * self.election);
    }

    fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        self.dice.pick::<&str>(choices)
    }

    /// A new name: `a` to `z`, then `aa` to `zz`, and so on.
    fn name(&mut self) -> String {
        let (length, letter) = (1 + self.names / 26, self.names % 26);
        self.names += 1;
        "abcdefghijklmnopqrstuvwxyz"[letter..=letter].repeat(length)
    }

    /// Names the member of one of these selections.
    fn remember(&mut self, selections: &[&'static str]) -> String {
        let who = if self.members == 1 { "any" } else { self.pick(selections) };
        let name = self.name();
        self.step(format!("remember {who} as {name}"));
        name
    }

    /// Waits for one of these events, and names its member.
    fn at_event(&mut self, events: &[&'static str]) -> String {
        let (event, name) = (self.pick(events), self.name());
        self.step(format!("await {event} as {name} within {}ms", 3 * self.election));
        if self.dice.percent(30) {
            // A sync or a message may complete first.
            self.now += self.dice.between(1..=10);
        }
        name
    }

    /// Injects a fault at one of these events. The fault usually hits the member of the event.
    fn hit_at(&mut self, events: &[&'static str]) {
        let mut name = self.at_event(events);
        if self.dice.percent(30) {
            name = self.remember(&["leader", "leader", "follower"]);
        }
        let lasting = self.any_time();
        self.hit(&name, lasting);
    }

    pub(super) fn hit_busy_member(&mut self) {
        for _ in 0..self.dice.between(1..=3) {
            self.maybe_write();
            if self.dice.percent(25) {
                // A write of several sectors can be torn.
                self.step("burst 8 of 3000 bytes");
            }
            self.hit_at(&["append", "append", "commit", "read-round", "snapshot"]);
            self.wait(3);
        }
    }

    /// Takes out one leader or candidate after the other, so that the logs diverge.
    fn interrupt_elections(&mut self) {
        if self.dice.percent(25) {
            // The member crashes while it stores its term, its vote or the first entries.
            let (name, lasting) =
                (self.remember(&["leader", "any"]), self.dice.between(50..=2 * self.election));
            self.step(format!("stall-disk {name} files wal for {lasting}ms"));
            let (verb, crash) =
                (self.pick(&["kill", "power-loss"]), self.dice.between(1..=lasting));
            self.later(crash, format!("{verb} {name}"));
            self.later(lasting, format!("restart {name}"));
        }
        if self.dice.percent(30) {
            self.step("move-leader follower");
        } else {
            let (leader, lasting) = (self.remember(&["leader"]), self.long_time());
            self.hit(&leader, lasting);
        }
        for _ in 0..self.dice.between(1..=4) {
            self.maybe_write();
            let mut name = self.at_event(&["election", "election", "vote", "candidacy"]);
            if self.dice.percent(35) {
                self.maybe_write();
                name = self.at_event(&["append", "commit", "truncation", "read-round"]);
            }
            let lasting = self.any_time();
            self.hit(&name, lasting);
            self.now += self.dice.between(0..=lasting);
        }
    }

    /// Replaces the leader without its knowledge, and asks all members for the data that its successor has written.
    fn depose_leader(&mut self) {
        let (leader, lasting) = (self.remember(&["leader"]), self.long_time());
        self.step(format!("send 2 reads through {leader}"));
        let mut successor = lasting * 3 / 4;
        match self.dice.below(3) {
            0 => {
                self.step("move-leader follower");
                self.now += self.dice.between(1..=15);
                successor = self.dice.between(20..=self.election / 2);
            }
            1 => drop(self.at_event(&["read-round"])),
            _ => {}
        }
        self.hide(&leader, lasting);
        self.has_certain_fault = true;
        self.later(successor, format!("send 1 writes through all except {leader}"));
        for _ in 0..3 {
            successor = self.dice.between(successor..=lasting.min(successor + self.election / 2));
            self.later(successor, "send 1 reads through all");
        }
        self.now += lasting;
    }

    /// Lets a member fall behind the leader's log, and disturbs its return.
    fn interrupt_catch_up(&mut self) {
        let behind = self.remember(&["follower", "follower", "leader"]);
        let lasting = self.election * self.dice.between(3..=4);
        self.hit(&behind, lasting);
        self.has_certain_fault = true;
        self.maybe_write();
        // openraft purges at least 64 entries at a time.
        let puts = self.dice.between(70..=150);
        self.later(self.election * 3 / 2, format!("burst {puts}"));
        if self.dice.percent(30) {
            self.later(lasting - 1, "compact");
        }
        if self.dice.percent(25) {
            let leader = self.remember(&["leader"]);
            self.now += lasting - 1;
            self.crash(&leader);
            self.now += 1;
        } else {
            self.now += lasting;
        }
        if self.dice.percent(30) {
            for _ in 0..self.dice.between(1..=8) {
                let after = self.dice.between(0..=self.election);
                self.later(after, format!("defragment {behind}"));
            }
        }
        match self.dice.weighted(&[45, 25, 30]) {
            0 => self.hit_at(&["installation", "installation", "purge", "truncation"]),
            1 => self.hit_disk_call(&behind),
            _ => self.wait(2),
        }
    }

    pub(super) fn interrupt_start(&mut self) {
        let name = self.remember(&["leader", "any"]);
        self.now += self.crash(&name);
        self.hit_at(&["start"]);
    }

    /// Sends requests to a member during its fault, which lasts `lasting` milliseconds. The ordinary clients would
    /// rarely do that, because they wait for an earlier request or have moved on.
    fn ask_during_fault(&mut self, name: &str, lasting: u64) {
        if self.dice.percent(30) {
            let puts = *self.dice.pick(&[1, 3, 10, 30]);
            self.later(1, format!("send {puts} writes through {name}"));
        }
        if self.dice.percent(40) {
            // A stale read needs a newer write on the other members.
            let read = self.dice.between(lasting / 2..=lasting);
            let write = self.dice.between(read / 2..=read);
            self.later(write, format!("send 1 writes through all except {name}"));
            self.later(read, format!("send 2 reads through {name}"));
        }
    }

    /// Sometimes sends a few writes at once, which the next fault may leave uncommitted.
    fn maybe_write(&mut self) {
        if self.dice.percent(40) {
            let puts = self.dice.between(1..=4);
            self.step(format!("send {puts} writes through all"));
        }
    }
}
