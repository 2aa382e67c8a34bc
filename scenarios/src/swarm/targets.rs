//! Draws the members and links that random faults hit.

use std::collections::BTreeSet;

use super::schedule::Schedule;
use crate::step::{LinkEnd, Split, Who};

impl Schedule {
    pub(super) fn victim(&mut self) -> Who {
        match self.dice.weighted(&[40, 20, 25, 15]) {
            0 => Who::Leader,
            1 if self.members > 1 => Who::Follower,
            1 | 2 => Who::Any,
            _ => Who::Member(1 + self.dice.index(self.members)),
        }
    }

    /// Draws two different sets of members, for the ends of a link.
    pub(super) fn two(&mut self) -> (Who, Who) {
        let first = 1 + self.dice.index(self.members);
        let step = 1 + self.dice.index(self.members.saturating_sub(1).max(1));
        let second = (first - 1 + step) % self.members + 1;
        let numbers = (Who::Member(first), Who::Member(second));
        let (one, other) = match self.dice.weighted(&[35, 25, 40]) {
            0 => (Who::Leader, Who::Followers),
            1 => (Who::Leader, Who::Follower),
            _ => numbers,
        };
        if self.dice.percent(50) { (one, other) } else { (other, one) }
    }

    pub(super) fn split(&mut self) -> Split {
        match self.dice.weighted(&[38, 22, 30, 10]) {
            0 => Split::MinorityWith(Who::Leader),
            1 => Split::MajorityWith(Who::Leader),
            2 => self.groups(),
            _ => Split::Ring,
        }
    }

    /// Splits the members into two or three random, non-empty groups.
    fn groups(&mut self) -> Split {
        let count = if self.members > 3 && self.dice.percent(30) { 3 } else { 2 };
        let mut places: Vec<usize> = (0..count).collect();
        for positions in count + 1..=self.members {
            // One draw selects both the group and the position. A second draw would shift all later draws.
            let drawn = self.dice.index(count * positions);
            places.insert(drawn % positions, drawn / positions);
        }
        let mut groups = vec![BTreeSet::new(); count];
        for (member, place) in (1..=self.members).zip(places) {
            groups[place].insert(member);
        }
        Split::Groups(groups)
    }

    /// Draws the ends of a link: two sets of members, or some members and all clients.
    pub(super) fn ends(&mut self) -> (LinkEnd, LinkEnd) {
        let is_clients = self.dice.percent(25) || self.members == 1;
        if is_clients {
            let who = if self.dice.percent(30) { Who::All } else { self.victim() };
            let ends = (LinkEnd::Members(who), LinkEnd::Clients);
            return if self.dice.percent(50) { ends } else { (ends.1, ends.0) };
        }
        let (one, other) = self.two();
        (LinkEnd::Members(one), LinkEnd::Members(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::step::{Action, LinkFault};
    use crate::swarm::plan;

    #[test]
    fn random_groups_can_isolate_each_member() {
        let plans = (0..2_000).map(plan).filter(|plan| plan.cluster.members == 3);
        let mut isolated: BTreeSet<usize> = BTreeSet::new();
        for step in plans.flat_map(|plan| plan.steps) {
            if let Action::Link(LinkFault::Partition(Split::Groups(groups), _)) = step.action {
                assert!(groups.iter().all(|group| !group.is_empty()), "{groups:?}");
                isolated.extend(groups.into_iter().filter(|group| group.len() == 1).flatten());
            }
        }
        assert_eq!(isolated, BTreeSet::from([1, 2, 3]));
    }
}
