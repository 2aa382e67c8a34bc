//! Tracks which members can talk to each other, and since when.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::run::cluster::members::Members;
use crate::run::faults::fault_log::{Outage, Place};

/// All times are those of calls of [`Self::sample`].
#[derive(Debug, Default)]
pub(super) struct Contact {
    /// For each member that runs without a pause: its number of starts, and since when it runs.
    running: BTreeMap<usize, (u64, Duration)>,
    /// Since when each link has passed messages at full speed in both directions. The lower number comes first.
    links: BTreeMap<(usize, usize), Duration>,
    /// Since when each running member has had no path to a quorum. The time restarts when it reaches one more member.
    outnumbered: BTreeMap<usize, Duration>,
    /// For each member, the running members to which a path leads.
    groups: BTreeMap<usize, BTreeSet<usize>>,
    /// The last time at which a disk, a clock or a link was degraded.
    degraded_at: Duration,
}

impl Contact {
    pub(super) fn sample(&mut self, members: &Members) {
        let (now, all) = (members.world.true_time(), members.all().collect::<Vec<_>>());
        for member in &all {
            let is_paused = members.log.any_active(|fault, _| {
                fault.member == Some(*member) && fault.outage == Some(Outage::Paused)
            });
            let starts = members.status(*member).starts;
            if !members.is_up(*member) || is_paused {
                self.running.remove(member);
            } else if self.running.get(member).is_none_or(|(known, _)| *known != starts) {
                self.running.insert(*member, (starts, now));
            }
        }
        if members.log.any_active(|_, is_degradation| is_degradation) {
            self.degraded_at = now;
        }
        let is_slow = members
            .log
            .any_active(|fault, is_degradation| is_degradation && fault.place == Place::Network);
        let passes =
            |from, to| members.network().passes(members.host(from).id(), members.host(to).id());
        let mut paths = BTreeSet::new();
        for (one, other) in pairs(&all) {
            let (there, back) = (passes(one, other), passes(other, one));
            note(&mut self.links, (one, other), there && back && !is_slow, now);
            if (there || back) && members.is_up(one) && members.is_up(other) {
                paths.extend([(one, other), (other, one)]);
            }
        }
        self.regroup(&all, &paths, now);
    }

    fn regroup(&mut self, all: &[usize], paths: &BTreeSet<(usize, usize)>, now: Duration) {
        for member in all {
            let mut group = reachable(*member, paths);
            let holds = 2 * group.len() <= all.len() && self.running.contains_key(member);
            group.retain(|other| self.running.contains_key(other));
            // A further member may be a leader without a quorum. It still sends the entries that this member lacks.
            let earlier = self.groups.entry(*member).or_default();
            if !group.is_subset(earlier) {
                self.outnumbered.remove(member);
            }
            *earlier = group;
            note(&mut self.outnumbered, *member, holds, now);
        }
    }

    pub(super) fn running_since(&self, member: usize) -> Option<Duration> {
        self.running.get(&member).map(|(_, since)| *since)
    }

    /// Since when `other` has been running and could have answered `member`.
    pub(super) fn reachable_since(&self, member: usize, other: usize) -> Option<Duration> {
        let link = self.links.get(&(member.min(other), member.max(other)))?;
        Some(self.running_since(other)?.max(*link))
    }

    /// Since when both members have been running and connected, with nothing to slow them down.
    pub(super) fn connected_since(&self, one: usize, other: usize) -> Option<Duration> {
        Some(self.reachable_since(one, other)?.max(self.running_since(one)?).max(self.degraded_at))
    }

    /// Since when the member has been running without a path to a quorum, with nothing to slow it down.
    pub(super) fn outnumbered_since(&self, member: usize) -> Option<Duration> {
        let since = *self.outnumbered.get(&member)?;
        Some(since.max(self.running_since(member)?).max(self.degraded_at))
    }
}

/// Each pair once, in the order of `members`.
pub(super) fn pairs(members: &[usize]) -> impl Iterator<Item = (usize, usize)> {
    let later = |(place, one): (usize, &usize)| {
        let one = *one;
        members[place + 1..].iter().map(move |other| (one, *other))
    };
    members.iter().enumerate().flat_map(later)
}

fn note<K: Ord>(since: &mut BTreeMap<K, Duration>, key: K, holds: bool, now: Duration) {
    if holds {
        since.entry(key).or_insert(now);
    } else {
        since.remove(&key);
    }
}

fn reachable(member: usize, paths: &BTreeSet<(usize, usize)>) -> BTreeSet<usize> {
    let mut reached = BTreeSet::from([member]);
    while let Some((_, next)) =
        paths.iter().find(|(from, to)| reached.contains(from) && !reached.contains(to))
    {
        reached.insert(*next);
    }
    reached
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_without_a_quorum_restarts_only_when_a_member_gains_a_neighbour() {
        let all = [1, 2, 3, 4, 5];
        let running = all.map(|member| (member, (1, Duration::ZERO))).into();
        let mut contact = Contact { running, ..Contact::default() };
        let mut since = |second, neighbours: &[usize]| {
            let paths = neighbours.iter().flat_map(|it| [(1, *it), (*it, 1)]).collect();
            contact.regroup(&all, &paths, Duration::from_secs(second));
            contact.outnumbered_since(1).map(|since| since.as_secs())
        };
        assert_eq!([since(1, &[]), since(2, &[])], [Some(1); 2]);
        assert_eq!([since(3, &[2]), since(4, &[2]), since(5, &[])], [Some(3); 3]);
        assert_eq!([since(6, &[2, 3]), since(7, &[2])], [None, Some(7)]);
    }
}
