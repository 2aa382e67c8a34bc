//! Ends all faults.

use std::time::Duration;

use sim::disk::Faults;

use super::disk_call_faults;
use super::fault_log::Place;
use super::misdirected_writes;
use crate::run::cluster::links::Link;
use crate::run::cluster::members::Members;

/// Reconnects all cut links between members, and between members and clients.
pub(crate) fn heal_links(members: &Members) {
    members.links.heal_all();
    members.log.end_place(Place::Network, None);
}

/// Heals all links and restarts or resumes all members.
pub(crate) fn heal_everything(members: &Members) {
    heal_links(members);
    cure(members);
    for member in members.all() {
        members.processes.resume(member);
        if !members.disks.is_lost(member) {
            members.processes.restart(member);
        }
    }
}

/// Removes all faults of disks, threads and clocks, and restores the quality of all links. Wall clocks are corrected
/// too: a member whose clock is an hour ahead must refuse all signed tokens of other members, and would never serve
/// again. The machines of removed members are included, because new members may use them.
pub(crate) fn cure(members: &Members) {
    disk_call_faults::disarm(members);
    misdirected_writes::settle_writes(members);
    let machines = 1..=members.cluster.size();
    for member in machines.clone() {
        members.host(member).disk().set_faults(|faults| *faults = Faults::default());
        members.host(member).preempt_for(Duration::ZERO);
        members.host(member).set_clock_drift(0);
        members.host(member).set_wall_clock_right();
        let others = machines.clone().filter(|other| *other != member);
        others.for_each(|other| members.links.cure_link(Link::between(member, other)));
        members.links.cure_link(Link::to_clients(member));
        give_up_silent_clients(members, member);
    }
    members.log.end_curable();
}

/// Resets half-open connections between a member and its clients, in place of the TCP timeout: Linux takes about 15
/// minutes (tcp(7), `tcp_retries2`), longer than a run. Nothing else would close them, because a client may never
/// send, and a member probes idle clients only every two hours.
///
/// Half-open connections between members stay, because members must detect them on their own.
fn give_up_silent_clients(members: &Members, member: usize) {
    for (one, other) in members.links.machines(Link::to_clients(member)) {
        members.network().reset_half_open(one, other);
    }
}
