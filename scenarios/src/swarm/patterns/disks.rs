//! Draws the patterns with disk faults during writes. The member then restarts from the affected disk.

use super::Patterns;

impl Patterns {
    /// Cuts the power or fails a disk call during large writes. Data that was synced earlier stays intact.
    pub(in crate::swarm) fn interrupt_writes(&mut self) {
        let name = self.remember(&["leader", "any"]);
        for _ in 0..self.dice.between(1..=4) {
            self.write_sectors();
            self.now += self.dice.between(0..=15);
            if self.dice.percent(50) {
                self.step(format!("power-loss-in-write {name}"));
            } else {
                let (call, files) = (self.pick(&["write", "sync"]), self.pick(&["wal", "state"]));
                self.step(format!("fail-disk {name} {call} files {files}"));
            }
            self.now += self.election;
            self.step(format!("restart {name}"));
            self.now += self.long_time();
        }
        // Only a power loss shows which data a failed sync has lost.
        self.step(format!("send 1 writes through {name}"));
        self.wait(1);
        self.step(format!("power-loss {name}"));
    }

    /// Damages stored data. The member then reads it at a start, and may pass it on as the leader.
    pub(in crate::swarm) fn damage_data(&mut self) {
        let name = self.remember(&["leader", "follower", "follower"]);
        self.write_sectors();
        self.wait(1);
        if self.dice.percent(50) {
            // The member must then replay its log.
            self.step(format!("stall-disk {name} files state for {}ms", 2 * self.election));
        }
        let verb =
            self.pick(&["flip-bit", "flip-bit", "misdirect-write", "stray-write", "break-sector"]);
        let step = match self.pick(&["wal", "wal", "wal", "state", "state", ""]) {
            "" => format!("lose-disk {name}"),
            files => format!("{verb} {name} files {files}"),
        };
        self.write_sectors();
        self.now += self.dice.between(0..=40);
        self.step(step);
        self.wait(1);
        self.now += self.crash(&name);
        self.wait(2);
        match self.dice.below(3) {
            0 => self.step(format!("move-leader {name}")),
            1 => self.step(format!("replace-member {name}")),
            _ => {}
        }
        self.wait(2);
    }

    /// Damages rows that all members have stored. The member then reads them, while a fault may keep the others away.
    pub(in crate::swarm) fn damage_block(&mut self) {
        self.write_sectors();
        self.now += 2_000;
        let name = self.remember(&["leader", "follower"]);
        let verb = self.pick(&["flip-bit", "stray-write", "break-sector"]);
        self.step(format!("{verb} {name} files state-"));
        let (other, lasting) =
            (self.remember(&["any"]), self.any_time() * self.dice.between(1..=3));
        self.hit(&other, lasting);
        self.has_certain_fault = true;
        let task = self.pick(&["hash", "hash", "defragment", "save-snapshot"]);
        self.step(format!("{task} {name}"));
        self.now += lasting;
    }

    fn write_sectors(&mut self) {
        let (puts, bytes) = (self.dice.between(8..=24), self.dice.between(300..=6_000));
        self.step(format!("burst {puts} of {bytes} bytes"));
    }
}
