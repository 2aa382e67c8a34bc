//! Draws the patterns in which members leave the quorum and return with diverging logs.

use super::Patterns;

impl Patterns {
    /// Takes a minority out of the cluster, and chooses another minority at each event. The logs and terms of the
    /// remaining members therefore often differ.
    pub(in crate::swarm) fn rotate_quorums(&mut self) {
        let changes_members = self.dice.percent(30);
        self.has_certain_fault = true;
        let mut name = self.remember(&["leader", "any"]);
        for turn in 0..self.dice.between(2..=5) {
            if turn > 0 {
                name = self.end_turn(changes_members);
                self.step("heal");
                self.step("restart all");
            }
            self.take_out(&name);
            for _ in 1..(self.members - 1) / 2 {
                let other = 1 + self.dice.index(self.members);
                self.take_out(&other.to_string());
            }
            self.use_quorum(&name, changes_members);
        }
        // The final checks begin with another quorum.
        let name = self.end_turn(changes_members);
        self.take_out(&name);
    }

    fn take_out(&mut self, name: &str) {
        let step = match self.dice.weighted(&[40, 25, 25, 5, 5]) {
            0 => format!("cut {name} from all"),
            1 => format!("kill {name}"),
            2 => format!("power-loss {name}"),
            3 => format!("one-way {name} -> all"),
            _ => format!("one-way all -> {name}"),
        };
        self.step(step);
    }

    fn use_quorum(&mut self, outsider: &str, changes_members: bool) {
        if self.dice.percent(40) {
            let puts = self.dice.between(1..=6);
            self.step(format!("send {puts} writes through {outsider}"));
        }
        self.maybe_write();
        if self.dice.percent(15) {
            self.step("send 1 reads through all");
        }
        if self.dice.percent(20) {
            // The events of the turn then follow each other slowly enough for other steps to come between them.
            let (who, lasting) = (self.pick(&["any", "all"]), self.long_time());
            self.step(format!("slow-disk {who} 50 times for {lasting}ms"));
        }
        if changes_members && self.dice.percent(50) {
            self.change_voters(outsider);
        }
    }

    /// Returns the name of the member that leaves next.
    fn end_turn(&mut self, changes_members: bool) -> String {
        let name = match self.dice.weighted(&[35, 25, 15, 25 * u64::from(changes_members)]) {
            0 => self.at_event(&["election", "election", "vote", "candidacy"]),
            1 => {
                self.wait(3);
                self.step("send 2 writes through all");
                self.at_event(&["append", "append", "commit"])
            }
            2 => {
                self.wait(3);
                return self.remember(&["leader", "any"]);
            }
            _ => self.at_event(&["joint-consensus"]),
        };
        if self.dice.percent(25) { self.remember(&["any"]) } else { name }
    }

    /// Cuts a member off until it needs a snapshot. Sends requests to that member while it catches up.
    pub(in crate::swarm) fn return_from_afar(&mut self) {
        let name = self.remember(&["leader", "follower"]);
        self.step(format!("cut {name} from all"));
        self.has_certain_fault = true;
        if self.dice.percent(40) {
            // A leader's log may then be longer than that of its successor.
            let puts = *self.dice.pick(&[5, 100]);
            self.step(format!("send {puts} writes through {name}"));
        }
        self.now += 2 * self.election;
        // openraft purges at least 64 entries at a time.
        let puts = self.dice.between(70..=100);
        self.step(format!("burst {puts}"));
        self.now += 4 * self.election;
        if self.dice.percent(30) {
            self.step("compact");
            self.wait(1);
        }
        self.step(format!("reset {name} - all except {name}"));
        self.step("heal");
        let lasting = 4 * self.election;
        if self.dice.percent(60) {
            self.step(format!("slow-disk {name} 20 times for {lasting}ms"));
        }
        let task = self.pick(&[
            "defragment",
            "defragment",
            "save-snapshot",
            "hash",
            "send 2 reads through",
            "send 2 writes through",
        ]);
        for _ in 0..self.dice.between(0..=12) {
            let after = self.dice.between(0..=lasting);
            self.later(after, format!("{task} {name}"));
        }
        match self.dice.weighted(&[50, 25, 25]) {
            0 => self.now += lasting,
            1 => self.hit_at(&["installation", "truncation"]),
            _ => self.hit_disk_call(&name),
        }
    }
}
