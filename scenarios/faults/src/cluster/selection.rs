//! Finds the members and links that a step names.

use std::collections::BTreeSet;

use scenario_language::{LinkEnd, Pool, Split, Who};
use sim_random::dice::Dice;

use super::Cluster;
use super::links::{CLIENTS, Link};

impl Cluster {
    pub(super) fn select(&self, who: &Who, dice: &mut Dice) -> Vec<usize> {
        self.select_among(self.numbers().collect(), who, dice)
    }

    fn select_among(&self, among: Vec<usize>, who: &Who, dice: &mut Dice) -> Vec<usize> {
        let leader = self.leader();
        let those = |is_wanted: &dyn Fn(usize) -> bool| -> Vec<usize> {
            among.iter().copied().filter(|it| is_wanted(*it)).collect()
        };
        let mut draw = |count, pool| {
            let fits = |it| {
                self.member(it).process().is_some() && (pool == Pool::Members || Some(it) != leader)
            };
            dice.shuffled(those(&fits)).get(..count).unwrap_or_default().to_vec()
        };
        match who {
            Who::Member(number) => those(&|it| it == *number),
            Who::Listed(numbers) => those(&|it| numbers.contains(&it)),
            Who::Leader => those(&|it| Some(it) == leader),
            Who::Followers => those(&|it| Some(it) != leader),
            Who::All => among,
            Who::Follower => draw(1, Pool::Followers),
            Who::Any => draw(1, Pool::Members),
            Who::Several(amount, pool) => draw(amount.count(), *pool),
            Who::Except(who, spared) => {
                let spared = self.select(spared, dice);
                self.select_among(those(&|it| !spared.contains(&it)), who, dice)
            }
            // The parser refuses these.
            Who::Learner | Who::Named(_) | Who::Another(_) => Vec::new(),
        }
    }

    /// The links from `one` to `other`.
    pub(super) fn links_from(
        &self,
        one: &LinkEnd,
        other: &LinkEnd,
        dice: &mut Dice,
    ) -> BTreeSet<Link> {
        let [senders, receivers] = [one, other].map(|end| match end {
            LinkEnd::Members(who) => self.select(who, dice),
            LinkEnd::Clients => vec![CLIENTS],
        });
        let links = senders.iter().flat_map(|from| receivers.iter().map(|to| (*from, *to)));
        links.filter(|(from, to)| from != to).collect()
    }

    pub(super) fn links_across(&self, split: &Split, dice: &mut Dice) -> BTreeSet<Link> {
        let numbers = Vec::from_iter(self.numbers());
        let (size, place) = (numbers.len(), |it| numbers.partition_point(|other| *other < it));
        let all = numbers.iter().flat_map(|from| numbers.iter().map(|to| (*from, *to)));
        let mut group = |who, count| {
            let first = *self.select(who, dice).first()?;
            let others = dice.shuffled(self.numbers().filter(|it| *it != first).collect());
            Some([first].into_iter().chain(others).take(count).collect::<BTreeSet<_>>())
        };
        let groups = match split {
            Split::Groups(groups) => groups.clone(),
            Split::MinorityWith(who) => Vec::from_iter(group(who, size / 2)),
            Split::MajorityWith(who) => Vec::from_iter(group(who, size / 2 + 1)),
            Split::Ring => {
                return all
                    .filter(|(from, to)| (2..size - 1).contains(&place(*from).abs_diff(place(*to))))
                    .collect();
            }
        };
        all.filter(|(from, to)| groups.iter().any(|it| it.contains(from) != it.contains(to)))
            .collect()
    }
}

pub(super) fn both_ways(links: BTreeSet<Link>) -> BTreeSet<Link> {
    links.into_iter().flat_map(|(from, to)| [(from, to), (to, from)]).collect()
}
