//! Draws focused plans. Each has one focus, and only the clients and faults of that focus.
//!
//! A focused plan needs much less CPU time than a short or long plan. Some bugs also appear only without steady
//! traffic, because the next request would repair the wrong state.

use std::time::Duration;

use sim::Streams;

use super::patterns::{Pattern, Patterns};
use super::{
    Schedule, disk_calls, disk_loss, maintenance, mistakes, named_plan, preemption, short,
    small_limits, source, sped_up, speeds, workload,
};
use crate::dice::Dice;
use crate::plan::{Actor, ClusterPlan, Plan, Proxy, Step, Workload};

struct Draft {
    streams: Streams,
    dice: Dice,
    cluster: ClusterPlan,
    workload: Workload,
    steps: Vec<Step>,
    duration: Duration,
}

type Focus = fn(&mut Draft);

/// Each focus with its weight. Cheap plans weigh more, so that every focus gets a useful share of the CPU time.
const FOCUSES: [(Focus, u64); 22] = [
    (Draft::quorums, 44),
    (Draft::any_pattern, 15),
    (Draft::timed_faults, 9),
    (Draft::catch_up, 13),
    (Draft::storage, 26),
    (Draft::damage, 11),
    (Draft::damaged_blocks, 8),
    (Draft::lost_disks, 6),
    (Draft::history, 10),
    (Draft::history_reads, 12),
    (Draft::keys, 7),
    (Draft::watches, 3),
    (Draft::leases, 30),
    (Draft::slow_disks, 2),
    (Draft::mistake, 9),
    (Draft::membership, 8),
    (Draft::founders, 2),
    (Draft::backups, 5),
    (Draft::calls, 38),
    (Draft::maintenance, 12),
    (Draft::audit, 5),
    (Draft::takeover, 9),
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
    let focus = FOCUSES[dice.weighted(&FOCUSES.map(|(_, weight)| weight))].0;
    let mut draft = Draft {
        streams: *streams,
        dice,
        cluster,
        workload,
        steps: Vec::new(),
        duration: Duration::ZERO,
    };
    focus(&mut draft);
    let dice = Dice::new(source(streams, "focused maintenance"));
    draft.steps.extend(maintenance::draw_few(dice, draft.duration));
    draft.steps.extend(preemption::draw(Dice::new(source(streams, "preemption")), draft.duration));
    named_plan(draft.cluster, draft.workload, draft.duration, draft.steps)
}

impl Draft {
    fn quorums(&mut self) {
        self.perform(Patterns::rotate_quorums);
    }

    fn any_pattern(&mut self) {
        self.workload.clients = usize::from(self.dice.percent(30));
        self.cluster.add(Actor::Monitor);
        if self.dice.percent(15) {
            self.cluster.members = 5;
        }
        self.perform(Patterns::any);
    }

    fn timed_faults(&mut self) {
        (self.workload.clients, self.workload.watchers) = (1, self.dice.index(2));
        self.perform(|patterns| patterns.wait(8));
        let steps = Schedule::draw(self.dice.clone(), self.cluster.members, self.duration * 2);
        self.steps.extend(steps.into_iter().map(sped_up));
    }

    fn membership(&mut self) {
        self.cluster.members = 1 + self.dice.index(5);
        self.perform(Patterns::reshape);
    }

    fn founders(&mut self) {
        (self.cluster.members, self.cluster.late_founder) = (*self.dice.pick(&[3, 3, 5]), true);
        self.perform(Patterns::any);
    }

    fn backups(&mut self) {
        self.cluster.members = *self.dice.pick(&[1, 3]);
        [Actor::Callers, Actor::Undo].into_iter().for_each(|actor| self.cluster.add(actor));
        if self.cluster.members == 1 {
            return self.perform(|patterns| {
                patterns.wait(20);
                patterns.any();
                patterns.wait(20);
            });
        }
        self.perform_one_of(&[Patterns::rotate_quorums, Patterns::cut_off_for_long]);
    }

    /// The callers first get a period without faults.
    fn calls(&mut self) {
        self.cluster.members = *self.dice.pick(&[1, 3]);
        self.cluster.add(Actor::Callers);
        self.workload.users = *self.dice.pick(&[0, 1, 1, 2, 2]);
        let (cluster, workload) = (self.cluster.clone(), self.workload.clone());
        (self.cluster, self.workload) = short::add_features(&self.streams, cluster, workload, 30);
        if !self.cluster.json && self.dice.percent(20) {
            self.cluster.proxy = Some(Proxy::Grpc);
        }
        if self.cluster.members > 1 {
            self.cluster.snapshot_count = 20;
            return self.perform_one_of(&[
                Patterns::keep_behind,
                |patterns| {
                    patterns.wait(3);
                    patterns.return_from_afar();
                },
                |patterns| {
                    patterns.wait(3);
                    patterns.any();
                },
            ]);
        }
        self.perform_one_of(&[
            |patterns| patterns.wait(8),
            |patterns| {
                patterns.wait(3);
                patterns.hit_busy_member();
            },
            |patterns| {
                patterns.compact();
                patterns.wait(3);
            },
        ]);
    }

    fn takeover(&mut self) {
        self.cluster.members = *self.dice.pick(&[1, 3, 3, 3, 5]);
        self.workload.clients = self.dice.index(2);
        self.cluster.add(Actor::Takeover);
        self.perform(|patterns| patterns.wait(1));
    }

    fn maintenance(&mut self) {
        (self.cluster.members, self.workload.watchers) = (1, self.dice.index(7));
        self.cluster.sizes.chunk_rows = Some(*self.dice.pick(&[1, 2, 7]));
        self.perform(Patterns::overlap_maintenance);
    }

    fn audit(&mut self) {
        (self.cluster.members, self.cluster.audit, self.workload.clients) = (1, true, 1);
        self.perform(|patterns| {
            patterns.wait(4);
            patterns.hit_busy_member();
        });
    }

    fn catch_up(&mut self) {
        self.cluster.members = 3;
        self.cluster.snapshot_count = *self.dice.pick(&[8, 20]);
        self.perform(Patterns::return_from_afar);
    }

    fn storage(&mut self) {
        self.cluster.members = 1;
        (self.workload.clients, self.workload.pace) = (1, Duration::from_millis(50));
        self.cluster.sizes.pending_bytes = self.dice.percent(20).then_some(500);
        self.perform_one_of(&[
            Patterns::hit_busy_member,
            Patterns::compact,
            Patterns::interrupt_start,
            Patterns::interrupt_writes,
            Patterns::interrupt_writes,
            Patterns::interrupt_defragmentation,
        ]);
        let steps = disk_calls::draw(self.dice.clone(), self.duration * 2);
        self.steps.extend(steps.into_iter().map(sped_up));
    }

    fn damage(&mut self) {
        self.cluster.members = 3;
        self.perform(Patterns::damage_data);
    }

    fn damaged_blocks(&mut self) {
        (self.cluster.members, self.cluster.self_repair) = (3, true);
        self.perform(Patterns::damage_block);
    }

    fn lost_disks(&mut self) {
        (self.cluster.members, self.cluster.self_repair) = (*self.dice.pick(&[3, 3, 4, 5]), true);
        self.workload.clients = self.dice.index(2);
        self.perform(|patterns| {
            patterns.any();
            patterns.wait(6);
        });
        self.steps.extend(disk_loss::in_turn(&mut self.dice, self.duration));
    }

    /// Watchers start at revisions near the compacted one.
    fn history(&mut self) {
        self.cluster.members = 1;
        (self.workload.clients, self.workload.watchers) = (self.dice.index(2), 6);
        self.perform(|patterns| {
            patterns.compact();
            patterns.wait(4);
        });
    }

    fn history_reads(&mut self) {
        (self.cluster.members, self.workload.watchers) = (1, 6);
        self.cluster.sizes.chunk_rows = Some(*self.dice.pick(&[1, 2, 7]));
        self.perform(Patterns::overtake_history_reads);
    }

    fn keys(&mut self) {
        self.cluster.members = *self.dice.pick(&[1, 1, 1, 3]);
        self.workload.clients = 1 + self.dice.index(3);
        self.workload.watchers = self.dice.index(3);
        self.workload.pace = Duration::from_millis(*self.dice.pick(&[10, 30]));
        self.cluster.tls = self.dice.percent(8);
        self.perform(|patterns| patterns.wait(2));
    }

    fn watches(&mut self) {
        self.workload.clients = 1;
        (self.workload.watchers, self.workload.slow_watchers) = (1, self.dice.index(5));
        self.cluster.max_request_bytes = *self.dice.pick(&[0, 64 << 10]);
        if self.dice.percent(50) {
            (self.cluster.members, self.cluster.snapshot_count) = (3, 20);
            self.perform(|patterns| {
                patterns.flood_watchers();
                patterns.return_from_afar();
            });
        } else {
            self.cluster.members = 1;
            self.perform(Patterns::flood_watchers);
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
        self.perform(|patterns| {
            patterns.wait(4);
            patterns.any_for_leases();
        });
    }

    /// Until the first fault, the cluster must keep its leader.
    fn slow_disks(&mut self) {
        (self.cluster.members, self.cluster.snapshot_count) = (3, 20);
        speeds::slowest_disks(&mut self.dice, &mut self.cluster);
        self.perform(Patterns::keep_busy);
    }

    fn mistake(&mut self) {
        self.cluster.members = *self.dice.pick(&[1, 3, 3, 3]);
        self.cluster.mistake = Some(*self.dice.pick(mistakes::possible(self.cluster.members)));
        self.workload.clients = 1;
        match self.cluster.members {
            1 => self.perform(Patterns::change_membership),
            _ => self.perform(|patterns| patterns.wait(2)),
        }
    }

    fn perform_one_of(&mut self, patterns: &[Pattern]) {
        let pattern = *self.dice.pick(patterns);
        self.perform(pattern);
    }

    fn perform(&mut self, pattern: Pattern) {
        (self.steps, self.duration) =
            Patterns::draw_one(&mut self.dice, &self.cluster, &self.workload, pattern);
    }
}
