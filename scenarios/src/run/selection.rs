//! Resolves the target of a step, such as `leader` or `any`, to member numbers or links.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::cluster::links::Link;
use super::cluster::members::Members;
use super::shared::Shared;
use crate::dice::Dice;
use crate::step::{LinkEnd, Pool, Who};

/// The time that a step waits for a leader.
const LEADER_PATIENCE: Duration = Duration::from_secs(4);

pub(super) struct Selector {
    members: Members,
    /// Maps each name that a `remember` step defined to its member.
    names: Shared<BTreeMap<String, usize>>,
    /// The members that earlier steps selected individually. `another member` and `another follower` skip them.
    singled_out: Shared<BTreeSet<usize>>,
}

impl Selector {
    pub(super) fn new(members: Members) -> Self {
        Self { members, names: Shared::default(), singled_out: Shared::default() }
    }

    /// Selects members. The result is empty if no member matches, for example because there is no leader for too long.
    pub(super) async fn resolve(&self, who: &Who, dice: &mut Dice) -> Vec<usize> {
        let (plain, spared) = match who {
            Who::Except(who, spared) => (&**who, self.meant(spared, &[], dice).await),
            who => (who, Vec::new()),
        };
        let mut meant = self.meant(plain, &spared, dice).await;
        // A removed member's machine may belong to another member now.
        meant.retain(|member| !self.members.cluster.is_gone(*member) && !spared.contains(member));
        if matches!(who, Who::Except(_, one) if matches!(**one, Who::Leader | Who::Named(_)))
            && spared.is_empty()
        {
            // The member to exclude is unknown. Selecting no member keeps `all except leader` from hitting all members.
            meant.clear();
        }
        if !matches!(plain, Who::All | Who::Followers | Who::Learner) {
            self.singled_out.lock().extend(&meant);
        }
        if meant.is_empty() {
            self.members.steps.skip_unmatched(who);
        }
        meant
    }

    /// Resolves a selection without `except`. Random selections never pick a member in `spared`.
    async fn meant(&self, who: &Who, spared: &[usize], dice: &mut Dice) -> Vec<usize> {
        match who {
            Who::Member(member) => {
                Some(*member).filter(|it| *it <= self.members.cluster.size()).into_iter().collect()
            }
            Who::Learner => self.members.roster.learners(),
            Who::All => self.members.all().collect(),
            Who::Named(name) => self.names.lock().get(name).copied().into_iter().collect(),
            Who::Listed(members) => {
                members.range(..=self.members.cluster.size()).copied().collect()
            }
            Who::Leader => self.await_leader().await.into_iter().collect(),
            Who::Any => self.draw(1, Pool::Members, spared, dice).await,
            Who::Follower => self.draw(1, Pool::Followers, spared, dice).await,
            Who::Several(amount, pool) => self.draw(amount.count(), *pool, spared, dice).await,
            Who::Another(pool) => {
                let spared: Vec<_> =
                    self.singled_out.lock().iter().chain(spared).copied().collect();
                self.draw(1, *pool, &spared, dice).await
            }
            Who::Except(..) => unreachable!("a selection has at most one `except`"),
            Who::Followers => {
                let leader = self.await_leader().await;
                self.members
                    .all()
                    .filter(|member| leader.is_some_and(|leader| leader != *member))
                    .collect()
            }
        }
    }

    /// Draws `count` running members, or none if there are too few.
    async fn draw(
        &self,
        count: usize,
        pool: Pool,
        spared: &[usize],
        dice: &mut Dice,
    ) -> Vec<usize> {
        let leader = match pool {
            Pool::Followers => self.await_leader().await,
            Pool::Members => None,
        };
        let mut left: Vec<usize> =
            self.members.all().filter(|member| self.members.is_up(*member)).collect();
        left.retain(|member| Some(*member) != leader && !spared.contains(member));
        if left.len() < count {
            return Vec::new();
        }
        (0..count).map(|_| left.swap_remove(dice.index(left.len()))).collect()
    }

    async fn await_leader(&self) -> Option<usize> {
        let deadline = self.members.world.true_time() + LEADER_PATIENCE;
        while self.members.world.true_time() < deadline {
            if let Some(leader) = self.members.leader() {
                return Some(leader);
            }
            SimRuntime::sleep(Duration::from_millis(20)).await;
        }
        None
    }

    pub(super) fn remember(&self, name: &str, member: usize) {
        self.names.lock().insert(name.to_owned(), member);
    }

    pub(super) fn forget(&self, name: &str) {
        self.names.lock().remove(name);
    }

    /// All pairs of a member from `one` and a different member from `other`.
    pub(super) async fn pairs(
        &self,
        one: &Who,
        other: &Who,
        dice: &mut Dice,
    ) -> Vec<(usize, usize)> {
        let ones = self.resolve(one, dice).await;
        let others = self.resolve(other, dice).await;
        let all = ones.iter().flat_map(|one| others.iter().map(move |other| (*one, *other)));
        all.filter(|(one, other)| one != other).collect()
    }

    /// All links from one end to the other. If the ends overlap, a link occurs in both directions.
    pub(super) async fn links(&self, one: &LinkEnd, other: &LinkEnd, dice: &mut Dice) -> Vec<Link> {
        let ones = self.link_end(one, dice).await;
        let others = self.link_end(other, dice).await;
        let all = ones.iter().flat_map(|one| others.iter().map(|other| (*one, *other)));
        let links = all.filter(|(one, other)| one != other);
        links.map(|(one, other)| Link::between(one, other)).collect()
    }

    async fn link_end(&self, end: &LinkEnd, dice: &mut Dice) -> Vec<usize> {
        match end {
            LinkEnd::Members(who) => self.resolve(who, dice).await,
            LinkEnd::Clients => vec![0],
        }
    }

    /// Like [`Self::links`], but with each link only once.
    pub(super) async fn both_ways(
        &self,
        one: &LinkEnd,
        other: &LinkEnd,
        dice: &mut Dice,
    ) -> Vec<Link> {
        let mut seen = BTreeSet::new();
        let mut links = self.links(one, other, dice).await;
        links.retain(|link| seen.insert(link.slot()));
        links
    }
}
