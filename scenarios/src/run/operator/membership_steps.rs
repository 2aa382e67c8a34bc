//! Turns the membership steps of a plan into queued changes, which the simulated operator executes.

use super::membership_changes::Order;
use crate::dice::Dice;
use crate::run::cluster::quorum;
use crate::run::faults::machine_faults;
use crate::run::steps::Steps;
use crate::step::MembershipChange;

impl Steps {
    /// Queues the membership changes of a step. The operator executes them in the background.
    pub(crate) async fn membership(&mut self, change: &MembershipChange, dice: &mut Dice) {
        match change {
            MembershipChange::Add => self.add(false),
            MembershipChange::AddLearner => self.add(true),
            MembershipChange::Promote(who) => {
                for member in self.selector.resolve(who, dice).await {
                    self.changes.order(Order::Promote(member));
                }
            }
            MembershipChange::Remove(who) => {
                for member in self.selector.resolve(who, dice).await {
                    if self.members.roster.has_successor(member) {
                        self.members
                            .steps
                            .skip_current(format!("member {member} is already being replaced"));
                        continue;
                    }
                    self.changes.order(Order::Remove(member));
                }
            }
            MembershipChange::Replace(who) => {
                for member in self.selector.resolve(who, dice).await {
                    // A replacement erases the member's disk. If the quorum needs that disk, even a correct store could
                    // lose committed writes.
                    if !self.changes.is_idle() || !quorum::can_spare(&self.members, member) {
                        self.members.steps.skip_current(format!(
                            "the quorum may need the data of member {member}"
                        ));
                        continue;
                    }
                    machine_faults::lose_disk(&self.members, member);
                    let newcomer = self.members.cluster.successor(member);
                    self.members.roster.plan_replacement(member, newcomer.member);
                    let is_learner = self.members.roster.is_learner(member);
                    self.changes.order(Order::Replace { member, newcomer, is_learner });
                }
            }
            MembershipChange::MoveLeader(who) => {
                for member in self.selector.resolve(who, dice).await {
                    self.changes.order(Order::MoveLeader(member));
                }
            }
        }
    }

    fn add(&self, is_learner: bool) {
        let newcomer = self.members.cluster.newcomer();
        self.changes.order(Order::Add { newcomer, is_learner });
    }
}
