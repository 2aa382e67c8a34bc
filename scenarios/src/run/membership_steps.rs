//! Turns the membership steps of a plan into queued changes, which the simulated operator executes.

use super::members::Members;
use super::membership_changes::Order;
use super::steps::Steps;
use crate::dice::Dice;
use crate::step::{MembershipChange, MembershipChangeKind};

impl Steps {
    /// Queues the membership changes of a step. The operator executes them in the background.
    pub(super) async fn membership(&mut self, change: &MembershipChange, dice: &mut Dice) {
        match change {
            MembershipChange::Add => self.add(false),
            MembershipChange::AddLearner => self.add(true),
            MembershipChange::Promote(who) => {
                for member in self.members.resolve(who, dice).await {
                    self.changes.order(Order::Promote(member));
                }
            }
            MembershipChange::Remove(who) => {
                for member in self.members.resolve(who, dice).await {
                    if self.members.has_successor(member) {
                        self.members
                            .steps
                            .spares(format!("member {member} is being replaced already"));
                        continue;
                    }
                    self.changes.order(Order::Remove(member));
                }
            }
            MembershipChange::Replace(who) => {
                for member in self.members.resolve(who, dice).await {
                    // Losing more disks than the cluster tolerates destroys committed data, so no later result could be
                    // correct.
                    if !self.changes.is_idle() || !self.members.can_spare(member) {
                        self.members.steps.spares(format!("member {member} is needed first"));
                        continue;
                    }
                    self.members.lose_disk(member);
                    let newcomer = self.members.successor(member);
                    self.members.lock().successors.insert(newcomer.member, member);
                    let is_learner = self.members.is_learner(member);
                    self.changes.order(Order::Replace { member, newcomer, is_learner });
                }
            }
            MembershipChange::MoveLeader(who) => {
                for member in self.members.resolve(who, dice).await {
                    self.changes.order(Order::MoveLeader(member));
                }
            }
        }
    }

    fn add(&self, is_learner: bool) {
        let newcomer = self.members.newcomer();
        self.changes.order(Order::Add { newcomer, is_learner });
    }
}

impl Members {
    /// Whether the member has been replaced, or its replacement is pending.
    fn has_successor(&self, member: usize) -> bool {
        self.lock().successors.values().any(|replaced| *replaced == member)
    }

    /// Cancels the replacement of a member by `newcomer`. A later step may still remove or replace the old member.
    pub(super) fn keep(&self, newcomer: usize) {
        self.lock().successors.remove(&newcomer);
    }

    /// Counts a completed membership change.
    pub(super) fn changed(&self) {
        self.lock().changes += 1;
    }

    pub(super) fn ordered(&self, order: &Order, is_done: bool) {
        if is_done {
            self.changed();
            self.steps.strikes(kind(order));
        } else {
            self.steps.spares_kind(kind(order), "it was refused, or not known to be done");
        }
    }

    pub(super) fn dropped(&self, order: &Order) {
        self.steps.spares_kind(kind(order), "the operator did not come to it");
    }
}

fn kind(order: &Order) -> MembershipChangeKind {
    match order {
        Order::Add { is_learner: true, .. } => MembershipChangeKind::AddLearner,
        Order::Add { .. } => MembershipChangeKind::AddMember,
        Order::Remove(_) => MembershipChangeKind::RemoveMember,
        Order::Replace { .. } => MembershipChangeKind::ReplaceMember,
        Order::Promote(_) => MembershipChangeKind::Promote,
        Order::MoveLeader(_) => MembershipChangeKind::MoveLeader,
    }
}
