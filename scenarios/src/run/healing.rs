//! Ends all faults.

use sim::disk::Faults;

use super::fault_log::Place;
use super::links::Link;
use super::members::Members;

impl Members {
    /// Reconnects all cut links between members, and between members and clients.
    pub(super) fn heal_links(&self) {
        self.cluster.heal_all();
        self.log.end_place(Place::Network, None);
    }

    /// Heals all links and restarts or resumes all members.
    pub(super) fn heal_everything(&self) {
        self.heal_links();
        self.cure();
        for member in self.all() {
            self.resume(member);
            if !self.disks.is_lost(member) {
                self.restart(member);
            }
        }
    }

    /// Removes all faults of disks and clocks, and restores the quality of all links. Wall clocks are corrected too: a
    /// member whose clock is an hour ahead must refuse all signed tokens of other members, and would never serve again.
    /// The machines of removed members are included, because new members may use them.
    pub(super) fn cure(&self) {
        self.disarm();
        self.settle_writes();
        let machines = 1..=self.cluster.size();
        for member in machines.clone() {
            self.host(member).disk().set_faults(|faults| *faults = Faults::default());
            self.host(member).set_clock_drift(0);
            self.host(member).set_wall_clock_right();
            let others = machines.clone().filter(|other| *other != member);
            others.for_each(|other| self.cure_link(Link::between(member, other)));
            self.cure_link(Link::to_clients(member));
            self.give_up_silent_clients(member);
        }
        self.log.end_curable();
    }

    /// Resets half-open connections between a member and its clients, in place of the TCP timeout: Linux takes about 15
    /// minutes (tcp(7), `tcp_retries2`), longer than a run. Nothing else would close them, because a client may never
    /// send, and a member probes idle clients only every two hours.
    ///
    /// Half-open connections between members stay, because members must detect them on their own.
    fn give_up_silent_clients(&self, member: usize) {
        for (one, other) in self.machines(Link::to_clients(member)) {
            self.network().reset_half_open(one, other);
        }
    }
}
