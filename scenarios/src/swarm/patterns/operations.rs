//! Draws the patterns that begin with an action of an operator or a client.

use super::Patterns;

/// A plan adds voters only up to this number, and removes them only above `VOTERS_MIN`.
const VOTERS_MAX: usize = 6;
const VOTERS_MIN: usize = 2;
/// More than a leader revokes in one batch, and enough that a new leader spreads out their deadlines.
const MANY_LEASES: u64 = 1_200;

impl Patterns {
    pub(in crate::swarm) fn change_membership(&mut self) {
        if self.dice.percent(30) {
            let (name, lasting) = (self.remember(&["leader", "follower"]), self.long_time());
            self.hit(&name, lasting);
            self.wait(2);
        }
        let who = self.pick(&["leader", "follower"]);
        self.change_voters(who);
        if self.dice.percent(75) {
            self.hit_at(&["joint-consensus"]);
        }
        self.wait(3);
    }

    /// Makes one or two membership changes without a fault.
    pub(in crate::swarm) fn reshape(&mut self) {
        for _ in 0..self.dice.between(1..=2) {
            let who = self.pick(&["leader", "follower", "follower"]);
            self.change_voters(who);
            self.maybe_write();
            // A cluster accepts a new voter only after its members have been connected for five seconds.
            self.now += self.dice.between(1_000..=7_000);
        }
    }

    /// Adds a voter, or removes or replaces `who`.
    pub(super) fn change_voters(&mut self, who: &str) {
        let adds = u64::from(self.voters < VOTERS_MAX);
        let removes = u64::from(self.voters > VOTERS_MIN);
        match self.dice.weighted(&[30 * adds, 25 * adds, 30 * removes, 15 * removes]) {
            0 => {
                self.voters += 1;
                self.step("add-member");
            }
            1 => self.try_learner(),
            2 => {
                self.voters -= 1;
                self.step(format!("remove-member {who}"));
            }
            _ => self.step(format!("replace-member {who}")),
        }
    }

    fn try_learner(&mut self) {
        self.step("add-learner");
        self.now += self.long_time();
        if self.dice.percent(50) {
            let (name, lasting) = (self.name(), self.long_time());
            let who = self.pick(&["learner", "learner", "follower"]);
            self.step(format!("remember {who} as {name}"));
            self.hit(&name, lasting);
            self.maybe_write();
            self.wait(1);
        }
        if self.dice.percent(30) {
            return self.step("remove-member learner");
        }
        self.voters += 1;
        self.step("promote learner");
    }

    /// A rolling restart. The operator does not always wait until a member has caught up.
    pub(super) fn restart_in_turn(&mut self) {
        for member in 1..=self.members {
            self.step(format!("shut-down {member}"));
            self.step(format!("restart {member}"));
            self.wait(2);
        }
    }

    pub(in crate::swarm) fn compact(&mut self) {
        self.maybe_write();
        self.wait(1);
        if self.dice.percent(50) {
            self.step("empty");
            self.wait(1);
        }
        let keep = self.pick(&["0", "0", "1", "5"]);
        self.step(format!("compact keep {keep}"));
        if self.dice.percent(50) {
            self.hit_at(&["compaction"]);
        } else {
            self.wait(3);
            self.now += self.crash("all");
        }
    }

    /// Compacts, or lets a member fail, while a watcher reads the history in small chunks.
    pub(in crate::swarm) fn overtake_history_reads(&mut self) {
        for _ in 0..self.dice.between(2..=4) {
            let puts = self.dice.between(5..=30);
            self.step(format!("burst {puts}"));
            self.wait(1);
            self.step(format!("preempt all for {}ms", 4 * self.election));
            let name = self.at_event(&["history-read"]);
            match self.dice.weighted(&[75, 15, 10]) {
                0 => self.step("compact keep 0"),
                1 => self.step(format!("defragment {name}")),
                _ => self.hit_disk_call(&name),
            }
            self.wait(1);
        }
    }

    /// Starts several tasks that read or remove the history at almost the same time, on a slow disk.
    pub(in crate::swarm) fn overlap_maintenance(&mut self) {
        for _ in 0..self.dice.between(1..=3) {
            let puts = self.dice.between(10..=40);
            self.step(format!("burst {puts}"));
            self.wait(2);
            // Later hashes of the same revision must be equal to this one.
            self.step("hash all");
            self.wait(1);
            let (times, keep) = (self.pick(&["2", "10", "40"]), self.pick(&["0", "1", "5"]));
            self.step(format!("slow-disk all {times} times for {}ms", 2 * self.election));
            let spread = *self.dice.pick(&[10, 50, 300]);
            for task in
                [&format!("compact keep {keep}"), "defragment all", "save-snapshot any", "hash all"]
            {
                let delay = self.dice.between(0..=spread);
                if task.starts_with("compact") || self.dice.percent(60) {
                    self.later(delay, task);
                }
            }
            self.now += 2 * self.election;
        }
    }

    pub(in crate::swarm) fn interrupt_defragmentation(&mut self) {
        let name = self.remember(&["any"]);
        self.wait(2);
        self.step(format!("defragment {name}"));
        self.hit_disk_call(&name);
    }

    /// Cuts members off for longer than the periods of background jobs. Clients still reach them.
    pub(in crate::swarm) fn cut_off_for_long(&mut self) {
        self.wait(3);
        let (name, lasting) =
            (self.remember(&["leader", "any"]), self.election * self.dice.between(6..=12));
        self.step(format!("partition minority {name} for {lasting}ms"));
        self.has_certain_fault = true;
        self.now += lasting;
    }

    /// Lets one member lag behind the others, but not enough for an election.
    pub(in crate::swarm) fn keep_behind(&mut self) {
        self.wait(2);
        let (delay, lasting) =
            (self.dice.between(2..=40), self.election * self.dice.between(3..=8));
        let name = self.remember(&["follower"]);
        self.step(format!("delay {name} - all by {delay}ms..{}ms for {lasting}ms", 2 * delay));
        self.now += lasting;
    }

    /// Writes until the members have purged their logs a few times, without any fault.
    pub(in crate::swarm) fn keep_busy(&mut self) {
        // A new cluster may change its leader during the first five election times.
        self.now += 5 * self.election;
        for _ in 0..4 {
            self.step("send 20 writes through all");
            self.now += self.election;
        }
    }

    /// Writes more bytes than the queue of a watch stream holds.
    pub(in crate::swarm) fn flood_watchers(&mut self) {
        let (puts, bytes) = (self.dice.between(10..=60), self.dice.between(10_000..=40_000));
        self.step(format!("burst {puts} of {bytes} bytes"));
        self.wait(2);
        if self.dice.percent(50) {
            // With previous values, the events of this revision exceed the size of a message.
            self.step("empty");
            self.wait(1);
        }
        if self.dice.percent(40) {
            self.step("compact keep 1");
        }
    }

    pub(super) fn end_leases(&mut self) {
        if !self.has_leases || self.dice.percent(30) {
            self.has_leases = true;
            let seconds = self.dice.between(1..=3);
            let leases = if self.is_fast && self.dice.percent(20) { MANY_LEASES } else { 40 };
            self.step(format!("grant {leases} leases for {seconds}s"));
            self.now += 1_000 * seconds - 500;
        }
        self.hit_at(&["lease-end"]);
    }

    pub(super) fn mistime_clock(&mut self) {
        let who = self.pick(&["leader", "leader", "any"]);
        let step = match self.dice.percent(60) {
            true => {
                format!("step-clock {who} {}", self.pick(&["-3600000", "-1000", "1000", "3600000"]))
            }
            false => format!("drift {who} {}", self.pick(&["-100000", "100000"])),
        };
        self.step(step);
        self.wait(4);
    }

    pub(super) fn exceed_quota(&mut self) {
        self.step("fill 120");
        self.wait(2);
        self.outlast_alarm();
        for step in ["empty", "compact", "disarm any"] {
            self.step(step);
            self.wait(1);
        }
    }

    pub(super) fn raise_corrupt(&mut self) {
        // The alarm forbids revocations, so leases would outlive their TTL.
        if self.has_leases {
            return;
        }
        self.step("raise-corrupt any");
        self.wait(1);
        self.outlast_alarm();
        self.step("disarm any");
    }

    /// An alarm must stay active through a fault.
    fn outlast_alarm(&mut self) {
        self.step("list-alarms all");
        self.hit_at(&["append", "commit"]);
        self.wait(4);
        self.maybe_write();
        self.wait(1);
    }

    pub(super) fn reload(&mut self) {
        let who = self.pick(&["all", "leader"]);
        let settings = self.pick(&["quota 1000000000", "auto-compaction 1m", "quota 1 broken"]);
        self.step(format!("reload {who} {settings}"));
    }
}
