//! Draws focused plans. Each has one subject, and only the clients and faults of that subject.
//!
//! A focused plan needs much less CPU time than a short or long plan. Some bugs also appear only without steady
//! traffic, because the next request would repair the wrong state.

use std::time::Duration;

use sim::Streams;

use super::episodes::{Episode, Episodes};
use super::{
    Schedule, disk_calls, disk_loss, drills, mistakes, named_plan, preemption, small_limits,
    source, sped_up, speeds, workload,
};
use crate::dice::Dice;
use crate::plan::{ClusterPlan, Drill, Plan, Step, Workload};
use crate::run::lab_weight;

struct Draft {
    dice: Dice,
    cluster: ClusterPlan,
    workload: Workload,
    steps: Vec<Step>,
    duration: Duration,
}

type Subject = fn(&mut Draft);

/// Each subject with its weight.
const SUBJECTS: [(Subject, u64); 23] = [
    (Draft::quorums, 22),
    (Draft::any_episode, 12),
    (Draft::timed_faults, 6),
    (Draft::catch_up, 6),
    (Draft::storage, 12),
    (Draft::damage, 7),
    (Draft::lost_disks, 6),
    (Draft::history, 5),
    (Draft::history_reads, 3),
    (Draft::keys, 8),
    (Draft::watches, 3),
    (Draft::leases, 9),
    (Draft::users, 3),
    (Draft::slow_disks, 2),
    (Draft::drills, 17),
    (Draft::mistake, 4),
    (Draft::membership, 4),
    (Draft::founders, 2),
    (Draft::backups, 2),
    (Draft::requests, 6),
    (Draft::maintenance, 4),
    (Draft::audit, 2),
    (Draft::lab, 75),
];

pub(super) fn plan(streams: &Streams) -> Plan {
    let mut dice = Dice::new(source(streams, "focused"));
    let cluster = ClusterPlan {
        members: [2, 3, 4, 5][dice.weighted(&[3, 82, 6, 9])],
        snapshot_count: *dice.pick(&[1, 8, 20, 100, 100]),
        election_timeout: Duration::from_millis(500),
        sizes: small_limits::sizes(&mut dice),
        quick_end: true,
        ..ClusterPlan::default()
    };
    let workload = Workload {
        clients: 0,
        watchers: 0,
        keys: *dice.pick(&[1, 2, 4, 12]),
        pace: Duration::from_millis(200),
        ..workload(&mut dice)
    };
    let subject = SUBJECTS[dice.weighted(&SUBJECTS.map(|(_, weight)| weight))].0;
    let mut draft = Draft { dice, cluster, workload, steps: Vec::new(), duration: Duration::ZERO };
    subject(&mut draft);
    draft.steps.extend(preemption::draw(Dice::new(source(streams, "preemption")), draft.duration));
    named_plan(draft.cluster, draft.workload, draft.duration, draft.steps)
}

impl Draft {
    fn quorums(&mut self) {
        self.perform(Episodes::rotate_quorums);
    }

    fn any_episode(&mut self) {
        self.workload.clients = usize::from(self.dice.percent(30));
        if self.dice.percent(15) {
            self.cluster.members = 5;
        }
        self.perform(Episodes::any);
    }

    fn timed_faults(&mut self) {
        (self.workload.clients, self.workload.watchers) = (1, self.dice.index(2));
        self.perform(|episodes| episodes.wait(8));
        let steps = Schedule::draw(self.dice.clone(), self.cluster.members, self.duration * 2);
        self.steps.extend(steps.into_iter().map(sped_up));
    }

    fn membership(&mut self) {
        self.cluster.members = 1 + self.dice.index(5);
        self.perform(Episodes::reshape);
    }

    fn founders(&mut self) {
        (self.cluster.members, self.cluster.late_founder) = (*self.dice.pick(&[3, 3, 5]), true);
        self.perform(Episodes::any);
    }

    fn backups(&mut self) {
        (self.cluster.backups, self.workload.clients) = (true, 1);
        self.perform_one_of(&[Episodes::rotate_quorums, Episodes::cut_off_for_long]);
    }

    fn requests(&mut self) {
        self.cluster.members = *self.dice.pick(&[1, 3]);
        self.cluster.snapshot_count = 100;
        (self.cluster.tls, self.cluster.drills) = (self.dice.percent(25), vec![Drill::Oracle]);
        self.perform(|episodes| episodes.wait(1));
    }

    fn maintenance(&mut self) {
        (self.cluster.members, self.workload.watchers) = (1, self.dice.index(7));
        self.cluster.sizes.chunk_rows = Some(*self.dice.pick(&[1, 2, 7]));
        self.perform(Episodes::overlap_maintenance);
    }

    fn audit(&mut self) {
        (self.cluster.members, self.cluster.audit, self.workload.clients) = (1, true, 1);
        self.perform(|episodes| {
            episodes.wait(4);
            episodes.hit_busy_member();
        });
    }

    fn catch_up(&mut self) {
        self.cluster.members = 3;
        self.cluster.snapshot_count = *self.dice.pick(&[8, 20]);
        self.perform(Episodes::return_from_afar);
    }

    fn storage(&mut self) {
        self.cluster.members = 1;
        (self.workload.clients, self.workload.pace) = (1, Duration::from_millis(50));
        self.cluster.sizes.pending_bytes = self.dice.percent(20).then_some(500);
        self.perform_one_of(&[
            Episodes::hit_busy_member,
            Episodes::compact,
            Episodes::interrupt_start,
            Episodes::interrupt_writes,
            Episodes::interrupt_writes,
            Episodes::interrupt_defragmentation,
        ]);
        let steps = disk_calls::draw(self.dice.clone(), self.duration * 2);
        self.steps.extend(steps.into_iter().map(sped_up));
    }

    fn damage(&mut self) {
        self.cluster.members = 3;
        self.perform(Episodes::damage_data);
    }

    fn lost_disks(&mut self) {
        (self.cluster.members, self.cluster.self_repair) = (*self.dice.pick(&[3, 3, 4, 5]), true);
        self.workload.clients = self.dice.index(2);
        self.perform(|episodes| {
            episodes.any();
            episodes.wait(6);
        });
        self.steps.extend(disk_loss::in_turn(&mut self.dice, self.duration));
    }

    /// Watchers start at revisions near the compacted one.
    fn history(&mut self) {
        self.cluster.members = 1;
        (self.workload.clients, self.workload.watchers) = (self.dice.index(2), 6);
        self.perform(|episodes| {
            episodes.compact();
            episodes.wait(4);
        });
    }

    fn history_reads(&mut self) {
        (self.cluster.members, self.workload.watchers) = (1, 6);
        self.cluster.sizes.chunk_rows = Some(*self.dice.pick(&[1, 2, 7]));
        self.perform(Episodes::overtake_history_reads);
    }

    fn keys(&mut self) {
        self.cluster.members = *self.dice.pick(&[1, 1, 1, 3]);
        self.workload.clients = 1 + self.dice.index(3);
        self.workload.watchers = self.dice.index(3);
        self.workload.pace = Duration::from_millis(*self.dice.pick(&[10, 30]));
        self.cluster.tls = self.dice.percent(8);
        self.perform(|episodes| episodes.wait(2));
    }

    fn watches(&mut self) {
        self.workload.clients = 1;
        (self.workload.watchers, self.workload.slow_watchers) = (1, self.dice.index(5));
        self.cluster.max_request_bytes = *self.dice.pick(&[0, 64 << 10]);
        if self.dice.percent(50) {
            (self.cluster.members, self.cluster.snapshot_count) = (3, 20);
            self.perform(|episodes| {
                episodes.flood_watchers();
                episodes.return_from_afar();
            });
        } else {
            self.cluster.members = 1;
            self.perform(Episodes::flood_watchers);
        }
    }

    fn leases(&mut self) {
        self.cluster.members = *self.dice.pick(&[1, 3, 3, 3]);
        let clients = 2 + self.dice.index(2);
        match self.dice.weighted(&[60, 25, 15]) {
            0 => self.workload.holders = clients,
            1 => self.workload.lockers = clients,
            _ => self.workload.electors = clients,
        }
        self.workload.watchers = self.dice.index(2);
        self.perform(|episodes| {
            episodes.wait(4);
            episodes.any_for_leases();
        });
    }

    fn users(&mut self) {
        self.cluster.members = *self.dice.pick(&[1, 1, 3]);
        self.cluster.audit = self.dice.percent(30);
        self.workload.users = self.dice.between(1..=2);
        self.workload.pace = Duration::from_millis(50);
        match self.dice.below(6) {
            0 => self.workload.holders = 2,
            1 => self.workload.lockers = 2,
            2 => self.workload.electors = 2,
            _ => {}
        }
        self.perform(|episodes| episodes.wait(4));
    }

    /// Until the first fault, the cluster must keep its leader.
    fn slow_disks(&mut self) {
        (self.cluster.members, self.cluster.snapshot_count) = (3, 20);
        speeds::slowest_disks(&mut self.dice, &mut self.cluster);
        self.perform(Episodes::keep_busy);
    }

    fn drills(&mut self) {
        self.cluster.members = 1 + self.dice.weighted(&[15, 8, 65, 4, 8]);
        self.workload.clients = self.dice.index(2);
        drills::draw_cheap(&mut self.dice, &mut self.cluster);
        self.perform(|episodes| episodes.wait(1));
    }

    /// The drill starts a cluster of its own, so the run before it is as small as possible.
    fn lab(&mut self) {
        let drill = Drill::IN_LAB[self.dice.weighted(&Drill::IN_LAB.map(lab_weight))];
        (self.cluster.members, self.cluster.drills) = (1, vec![drill]);
        self.perform(|episodes| episodes.wait(1));
    }

    fn mistake(&mut self) {
        self.cluster.members = *self.dice.pick(&[1, 3, 3, 3]);
        self.cluster.mistake = Some(*self.dice.pick(mistakes::possible(self.cluster.members)));
        self.workload.clients = 1;
        match self.cluster.members {
            1 => self.perform(Episodes::change_membership),
            _ => self.perform(|episodes| episodes.wait(2)),
        }
    }

    fn perform_one_of(&mut self, episodes: &[Episode]) {
        let episode = *self.dice.pick(episodes);
        self.perform(episode);
    }

    fn perform(&mut self, episode: Episode) {
        (self.steps, self.duration) =
            Episodes::draw_one(&mut self.dice, &self.cluster, &self.workload, episode);
    }
}
