//! Resolves the target of a step, such as `leader` or `any`, to member numbers.

use std::time::Duration;

use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::members::Members;
use crate::dice::Dice;
use crate::step::{Pool, Who};

/// The time that a step waits for a leader.
const LEADER_PATIENCE: Duration = Duration::from_secs(4);

impl Members {
    /// Selects members. The result is empty if no member matches, for example because there is no leader for too long.
    pub(super) async fn resolve(&self, who: &Who, dice: &mut Dice) -> Vec<usize> {
        let (plain, spared) = match who {
            Who::Except(who, spared) => (&**who, self.meant(spared, &[], dice).await),
            who => (who, Vec::new()),
        };
        let mut meant = self.meant(plain, &spared, dice).await;
        // A removed member's machine may belong to another member now.
        meant.retain(|member| !self.cluster.is_gone(*member) && !spared.contains(member));
        if matches!(who, Who::Except(_, one) if matches!(**one, Who::Leader | Who::Named(_)))
            && spared.is_empty()
        {
            // Without a leader, `all except leader` must not hit everyone.
            meant.clear();
        }
        if !matches!(plain, Who::All | Who::Followers | Who::Learner) {
            self.lock().singled_out.extend(&meant);
        }
        if meant.is_empty() {
            self.steps.spares(format!("there was no `{who}`"));
        }
        meant
    }

    /// Random choices avoid the `spared` members.
    async fn meant(&self, who: &Who, spared: &[usize], dice: &mut Dice) -> Vec<usize> {
        match who {
            Who::Member(member) => {
                Some(*member).filter(|it| *it <= self.cluster.size()).into_iter().collect()
            }
            Who::Learner => self.learners(),
            Who::All => self.all().collect(),
            Who::Named(name) => self.lock().names.get(name).copied().into_iter().collect(),
            Who::Listed(members) => members.range(..=self.cluster.size()).copied().collect(),
            Who::Leader => self.await_leader().await.into_iter().collect(),
            Who::Any => self.draw(1, Pool::Members, spared, dice).await,
            Who::Follower => self.draw(1, Pool::Followers, spared, dice).await,
            Who::Several(amount, pool) => self.draw(amount.count(), *pool, spared, dice).await,
            Who::Another(pool) => {
                let spared: Vec<_> =
                    self.lock().singled_out.iter().chain(spared).copied().collect();
                self.draw(1, *pool, &spared, dice).await
            }
            Who::Except(..) => unreachable!("a selection has at most one `except`"),
            Who::Followers => {
                let leader = self.await_leader().await;
                self.all().filter(|member| leader.is_some_and(|leader| leader != *member)).collect()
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
        let mut left: Vec<usize> = self.all().filter(|member| self.is_up(*member)).collect();
        left.retain(|member| Some(*member) != leader && !spared.contains(member));
        if left.len() < count {
            return Vec::new();
        }
        (0..count).map(|_| left.swap_remove(dice.index(left.len()))).collect()
    }

    async fn await_leader(&self) -> Option<usize> {
        let deadline = self.world.true_time() + LEADER_PATIENCE;
        while self.world.true_time() < deadline {
            if let Some(leader) = self.leader() {
                return Some(leader);
            }
            SimRuntime::sleep(Duration::from_millis(20)).await;
        }
        None
    }

    pub(super) fn remember(&self, name: &str, member: usize) {
        self.lock().names.insert(name.to_owned(), member);
    }
}
