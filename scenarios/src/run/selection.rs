//! Resolves the target of a step, such as `leader` or `any`, to member numbers.

use std::time::Duration;

use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::members::Members;
use crate::dice::Dice;
use crate::step::Who;

/// The time that a step waits for a leader.
const LEADER_PATIENCE: Duration = Duration::from_secs(4);

impl Members {
    /// Selects members. The result is empty if no member matches, for example because there is no leader for too long.
    pub(super) async fn resolve(&self, who: &Who, dice: &mut Dice) -> Vec<usize> {
        let mut meant = self.meant(who, dice).await;
        // A removed member's machine may belong to another member now.
        meant.retain(|member| !self.cluster.is_gone(*member));
        if meant.is_empty() {
            self.steps.spares(format!("there was no `{who}`"));
        }
        meant
    }

    async fn meant(&self, who: &Who, dice: &mut Dice) -> Vec<usize> {
        match who {
            Who::Member(member) => {
                Some(*member).filter(|it| *it <= self.cluster.size()).into_iter().collect()
            }
            Who::Learner => self.learners(),
            Who::All => self.all().collect(),
            Who::Named(name) => self.lock().names.get(name).copied().into_iter().collect(),
            Who::Any => {
                let up: Vec<usize> = self.all().filter(|member| self.is_up(*member)).collect();
                choose(&up, dice)
            }
            Who::Leader => self.await_leader().await.into_iter().collect(),
            Who::Follower => {
                let leader = self.await_leader().await;
                let follows = |member: &usize| self.is_up(*member) && Some(*member) != leader;
                let followers: Vec<usize> = self.all().filter(follows).collect();
                choose(&followers, dice)
            }
            Who::Followers => {
                let leader = self.await_leader().await;
                self.all().filter(|member| leader.is_some_and(|leader| leader != *member)).collect()
            }
        }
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

fn choose(members: &[usize], dice: &mut Dice) -> Vec<usize> {
    if members.is_empty() { Vec::new() } else { vec![*dice.pick(members)] }
}
