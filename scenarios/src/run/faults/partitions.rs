//! Cuts links, for a given time or until they are healed.

use std::collections::BTreeSet;
use std::time::Duration;

use super::fault_log::Place;
use crate::dice::Dice;
use crate::run::cluster::links::{Link, both_directions};
use crate::run::steps::Steps;
use crate::step::{Split, Who};

impl Steps {
    /// Cuts `links` as one fault. After `lasting`, heals the links that no other active cut includes.
    pub(crate) fn cut(&self, links: Vec<Link>, text: String, lasting: Option<Duration>) {
        let (members, over) = (&self.members, self.over.clone());
        let fault = members.log.begin(Place::Network, None, text);
        members.links.hold(fault, &links);
        let Some(lasting) = lasting else { return };
        members.after(lasting, move |members| {
            if !over.is_raised() && members.log.lasts(fault) {
                members.log.end(fault);
                members.links.release(fault, |_| true);
            }
        });
    }

    pub(crate) async fn partition(
        &self,
        split: &Split,
        lasting: Option<Duration>,
        dice: &mut Dice,
    ) {
        let cut = |pairs: Vec<(usize, usize)>, split: &Split| {
            if pairs.is_empty() {
                self.members.steps.skip_current("the partition separated no members".to_owned());
            } else {
                self.cut(both_directions(pairs), format!("partition {split}"), lasting);
            }
        };
        let groups = match split {
            Split::Groups(groups) => {
                let is_there = |member: &usize| !self.members.cluster.is_gone(*member);
                let present =
                    |group: &BTreeSet<_>| group.iter().copied().filter(is_there).collect();
                Some(groups.iter().map(present).collect())
            }
            Split::Ring => return cut(across_ring(&self.members.all().collect::<Vec<_>>()), split),
            Split::MinorityWith(who) => {
                let size = (self.members.count() - 1) / 2;
                self.two_groups(who, size.max(1), dice).await
            }
            Split::MajorityWith(who) => {
                self.two_groups(who, self.members.count() / 2 + 1, dice).await
            }
        };
        if let Some(groups) = groups {
            cut(across_groups(&groups), &Split::Groups(groups));
        }
    }

    /// Splits the members into two groups. The first has `size` members: the one that `who` selects, and random others.
    /// Returns `None` if `who` selects no member.
    async fn two_groups(
        &self,
        who: &Who,
        size: usize,
        dice: &mut Dice,
    ) -> Option<Vec<BTreeSet<usize>>> {
        let chosen = *self.selector.resolve(who, dice).await.first()?;
        let mut rest: Vec<usize> = self.members.all().filter(|member| *member != chosen).collect();
        let mut group = BTreeSet::from([chosen]);
        while group.len() < size && !rest.is_empty() {
            let place = dice.index(rest.len());
            group.insert(rest.swap_remove(place));
        }
        Some(vec![group, rest.into_iter().collect()])
    }
}

/// All pairs of members that are not neighbours in a ring. A ring of three has none, so one pair of neighbours is used.
fn across_ring(all: &[usize]) -> Vec<(usize, usize)> {
    let count = all.len();
    let pairs = (0..count).flat_map(|one| (one + 1..count).map(move |other| (one, other)));
    let across = pairs.filter(|&(one, other)| {
        let apart = (other - one).min(count - (other - one));
        apart > 1 || (count == 3 && (one, other) == (0, 2))
    });
    across.map(|(one, other)| (all[one], all[other])).collect()
}

/// All pairs of members in different groups.
fn across_groups(groups: &[BTreeSet<usize>]) -> Vec<(usize, usize)> {
    let mut links = Vec::new();
    for (place, group) in groups.iter().enumerate() {
        for other in &groups[place + 1..] {
            links.extend(group.iter().flat_map(|one| other.iter().map(move |two| (*one, *two))));
        }
    }
    links
}
