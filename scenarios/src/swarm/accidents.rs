//! Draws plans with accidents of volumes.
//!
//! A plan consists of rounds. In each round, some members are available, and the others are down or cut off. Accidents
//! happen between two rounds. A volume that was copied, detached or swapped returns a few rounds later.
//!
//! Raft's safety rests on the members that two quorums share. So some plans go in cycles of three rounds: all members,
//! one quorum, and another quorum. The accident of a cycle takes effect between the two quorums, on their common member.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{named_plan, small_limits, workload};
use crate::dice::Dice;
use crate::plan::{ClusterPlan, Plan, Workload};
use crate::step::{Accident, Action, LinkFault, MachineFault, Split, Step, VolumeDamage, Who};

/// A member must notice within ten election timeouts that it has no quorum. Some rounds last longer than that.
const LONG_ROUND_MS: u64 = 6_500;
const CYCLE: u64 = 3;
/// In a cycle, each round has time for an election or a repair, and for some requests.
const CYCLE_ROUND_MIN: Duration = Duration::from_millis(1_400);

#[derive(Debug, Clone, Copy)]
enum Kind {
    Loss,
    LateMount,
    Rollback,
    Clone,
    Swap,
    Damage(VolumeDamage),
}

/// Each kind with its weight. The kinds that need several rounds come more often.
const KINDS: [(Kind, u64); 11] = [
    (Kind::Loss, 3),
    (Kind::LateMount, 5),
    (Kind::Rollback, 4),
    (Kind::Clone, 1),
    (Kind::Swap, 1),
    (Kind::Damage(VolumeDamage::Bit), 1),
    (Kind::Damage(VolumeDamage::Block), 1),
    (Kind::Damage(VolumeDamage::LastBit), 3),
    (Kind::Damage(VolumeDamage::LastCut), 3),
    (Kind::Damage(VolumeDamage::LastBlock), 1),
    (Kind::Damage(VolumeDamage::Value), 3),
];

pub(super) fn plan(mut dice: Dice) -> Plan {
    let checks = dice.millis(300..=3_000);
    let cluster = ClusterPlan {
        members: 1 + dice.weighted(&[3, 3, 68, 4, 22]),
        snapshot_count: *dice.pick(&[1, 8, 20, 100]),
        election_timeout: Duration::from_millis(500),
        corruption_checks: if dice.percent(25) { checks } else { Duration::ZERO },
        self_repair: dice.percent(90),
        sizes: small_limits::draw(dice.clone()),
        ..ClusterPlan::default()
    };
    let workload = Workload {
        clients: 1 + dice.index(3),
        watchers: usize::from(dice.percent(30)),
        holders: usize::from(dice.percent(15)),
        keys: *dice.pick(&[2, 12, 40]),
        pace: Duration::from_millis(*dice.pick(&[60, 150, 400])),
        ..workload(&mut dice)
    };
    let (steps, duration) = steps(dice, cluster.members);
    named_plan(cluster, workload, duration, steps)
}

/// Draws rounds, and returns their steps and their end.
fn steps(mut dice: Dice, members: usize) -> (Vec<Step>, Duration) {
    let weights = KINDS.map(|(_, weight)| weight);
    let kinds = (0..=dice.index(3)).map(|_| KINDS[dice.weighted(&weights)].0).collect();
    let (count, rate) = (dice.between(3..=7), *dice.pick(&[30, 60, 90]));
    let (has_slow_disks, has_full_disks) = (dice.percent(40), dice.percent(25));
    let now = dice.millis(100..=1_000);
    let order = dice.shuffled((1..=members).collect());
    let is_cyclic = dice.percent(60);
    let has_pivot = is_cyclic || dice.percent(40);
    let (steps, returns, is_cut) = (Vec::new(), Vec::new(), false);
    let mut rounds = Rounds { dice, order, has_pivot, kinds, now, steps, returns, is_cut };
    if is_cyclic {
        (0..count / CYCLE).for_each(|_| rounds.cycle(has_full_disks));
        if has_full_disks {
            rounds.fill_repaired_disk();
        }
        return (rounds.steps, rounds.now);
    }
    for round in 0..count {
        let available = rounds.count([38, 55, 7], members);
        let (available, length) = rounds.limit_availability(available);
        rounds.return_volumes();
        if round == 0 || rounds.dice.percent(rate) {
            let (victims, is_first) = (rounds.count([65, 25, 10], 1), rounds.dice.percent(80));
            let (now, later) = rounds.accident(victims, is_first);
            now.into_iter().for_each(|action| rounds.add(action));
            let due = rounds.dice.between(1..=3);
            rounds.returns.extend(later.into_iter().map(|action| (due, action)));
        }
        let is_slow = has_slow_disks && rounds.dice.percent(60);
        rounds.start(available, is_slow);
        rounds.load(length, has_full_disks);
    }
    (rounds.steps, rounds.now)
}

struct Rounds {
    dice: Dice,
    /// All members. Accidents hit the first ones, and the last ones are unavailable.
    order: Vec<usize>,
    /// Whether one member stays first. It is then all that successive quorums have in common.
    has_pivot: bool,
    /// The kinds of accidents that the seed has enabled.
    kinds: Vec<Kind>,
    now: Duration,
    steps: Vec<Step>,
    /// The steps that attach saved volumes, each with the number of rounds until it is due.
    returns: Vec<(u64, Action)>,
    is_cut: bool,
}

impl Rounds {
    fn add(&mut self, action: Action) {
        self.steps.push(Step { at: self.now..=self.now, action });
    }

    fn reorder(&mut self) {
        if self.has_pivot && self.order.len() > 1 {
            let others = &mut self.order[1..];
            others.rotate_left(others.len() / 2);
        } else {
            self.order = self.dice.shuffled(std::mem::take(&mut self.order));
        }
    }

    /// Chooses between `first`, a quorum, and any number of members.
    fn count(&mut self, weights: [u64; 3], first: usize) -> usize {
        let (members, any) = (self.order.len(), 1 + self.dice.index(self.order.len()));
        [first, members / 2 + 1, any][self.dice.weighted(&weights)]
    }

    fn cycle(&mut self, has_full_disks: bool) {
        let (members, quorum) = (self.order.len(), self.order.len() / 2 + 1);
        let victims = self.count([75, 25, 0], 1);
        // A majority can decide alone, so the question is whether it waits for a slow member.
        let is_majority = victims >= quorum;
        let mut pending = Vec::new();
        for (round, count) in
            [members, quorum, if is_majority { members } else { quorum }].into_iter().enumerate()
        {
            let (available, length) = self.limit_availability(count);
            let mut due = Vec::new();
            if round == 0 {
                (due, pending) = self.accident(victims, true);
                if pending.is_empty() {
                    std::mem::swap(&mut due, &mut pending);
                }
            } else if round == 2 {
                due = std::mem::take(&mut pending);
            }
            let is_slow = is_majority && !due.is_empty() && self.dice.percent(70);
            due.into_iter().for_each(|action| self.add(action));
            self.start(available, is_slow);
            self.load(length.max(CYCLE_ROUND_MIN), has_full_disks);
        }
    }

    /// A repair leaves the old files on the disk of the member that the accidents have hit.
    fn fill_repaired_disk(&mut self) {
        let (all, length) = self.limit_availability(self.order.len());
        self.start(all, false);
        self.now += CYCLE_ROUND_MIN;
        let fault = MachineFault::FillDisk { lasting: length };
        self.add(Action::Machine(Who::Member(self.order[0]), fault));
        self.load(length, false);
    }

    /// Stops or cuts off all but `count` members. Returns the members that are to run, and the length of the round.
    fn limit_availability(&mut self, count: usize) -> (Vec<usize>, Duration) {
        if std::mem::take(&mut self.is_cut) {
            self.add(Action::Heal);
        }
        self.reorder();
        let (mut all, mut length) = (self.order.clone(), self.dice.millis(300..=2_000));
        if count < all.len() && self.dice.percent(30) {
            let groups = [&all[..count], &all[count..]].map(|it| it.iter().copied().collect());
            let splits = [Split::Groups(groups.into()), Split::MinorityWith(Who::Leader)];
            let split = self.dice.pick(&splits).clone();
            self.add(Action::Link(LinkFault::Partition(split, None)));
            self.is_cut = true;
            if self.dice.percent(25) {
                length = Duration::from_millis(LONG_ROUND_MS);
            }
            return (all, length);
        }
        let stopped = if self.dice.percent(20) { &all[..] } else { &all[count..] };
        if !stopped.is_empty() {
            let fault = self.dice.pick(&[MachineFault::Kill, MachineFault::PowerLoss]).clone();
            self.add(Action::Machine(listed(stopped), fault));
        }
        all.truncate(count);
        (all, length)
    }

    fn return_volumes(&mut self) {
        for (rounds, action) in std::mem::take(&mut self.returns) {
            match rounds {
                1 => self.add(action),
                _ => self.returns.push((rounds - 1, action)),
            }
        }
    }

    /// Returns the steps with which an accident of `count` members begins, and those with which it ends.
    fn accident(&mut self, count: usize, is_first: bool) -> (Vec<Action>, Vec<Action>) {
        let members = self.order.len();
        let order =
            if is_first { self.order.clone() } else { self.dice.shuffled(self.order.clone()) };
        let who = listed(&order[..count]);
        let [one, other] = [order[members - 1], order[0]].map(Who::Member);
        // The time makes the names unique, also when rounds are added to an earlier plan.
        let [name, second] = ["a", "b"].map(|letter| format!("{letter}{}", self.now.as_millis()));
        let step = |who: &Who, accident: fn(String) -> Accident, name: &String| {
            Action::Accident(who.clone(), accident(name.clone()))
        };
        let (copy, detach, attach) = (Accident::Copy, Accident::Detach, Accident::Attach);
        match *self.dice.pick(&self.kinds) {
            Kind::Loss => (vec![step(&who, detach, &name)], vec![]),
            Kind::LateMount => (vec![step(&who, detach, &name)], vec![step(&who, attach, &name)]),
            Kind::Rollback => (vec![step(&who, copy, &name)], vec![step(&who, attach, &name)]),
            Kind::Clone => (vec![step(&one, copy, &name), step(&other, attach, &name)], vec![]),
            Kind::Swap => (
                vec![
                    step(&one, detach, &name),
                    step(&other, detach, &second),
                    step(&one, attach, &second),
                    step(&other, attach, &name),
                ],
                vec![step(&one, attach, &name), step(&other, attach, &second)],
            ),
            Kind::Damage(damage) => (vec![Action::Accident(who, Accident::Damage(damage))], vec![]),
        }
    }

    /// Starts the members together, or one after the other. One of them may take long to load its data.
    fn start(&mut self, mut members: Vec<usize>, is_slow: bool) {
        if is_slow {
            let slow = listed(&members.split_off(members.len() - 1));
            let (times, lasting) = (*self.dice.pick(&[200, 1_000]), self.dice.millis(500..=2_000));
            self.add(Action::Machine(slow.clone(), MachineFault::Kill));
            self.add(Action::Machine(slow.clone(), MachineFault::SlowDisk { times, lasting }));
            self.add(Action::Restart(slow));
            self.now += self.dice.millis(0..=400);
        }
        if !members.is_empty() && self.dice.percent(60) {
            return self.add(Action::Restart(listed(&members)));
        }
        for member in self.dice.shuffled(members) {
            self.add(Action::Restart(Who::Member(member)));
            self.now += self.dice.millis(1..=300);
        }
    }

    /// Lets the round pass, perhaps with bursts of writes or a full disk.
    fn load(&mut self, length: Duration, has_full_disks: bool) {
        let end = self.now + length;
        self.now += Duration::from_millis(self.dice.below(length.as_millis() as u64));
        if has_full_disks && self.dice.percent(50) {
            let who = Who::Member(*self.dice.pick(&self.order));
            let lasting = self.dice.millis(100..=1_500);
            self.add(Action::Machine(who, MachineFault::FillDisk { lasting }));
        }
        if self.dice.percent(25) {
            let puts = self.dice.between(4..=40);
            self.add(Action::Burst { puts, bytes: 0 });
        }
        // The last writes of a round are only in the logs when the next accident happens.
        if self.dice.percent(60) {
            self.now = self.now.max(end - self.dice.millis(10..=40));
            self.add(Action::Burst { puts: 2, bytes: 0 });
        }
        self.now = end;
    }
}

fn listed(members: &[usize]) -> Who {
    match members {
        [member] => Who::Member(*member),
        _ => Who::Listed(members.iter().copied().collect::<BTreeSet<_>>()),
    }
}
