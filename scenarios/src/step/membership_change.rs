//! Defines the membership changes that a plan can contain.
//!
//! `run/operator/membership_steps.rs` queues them for the simulated operator.

use std::fmt::{self, Display, Formatter};

use scenario_language::{Cursor, Parsed, Scope, Who, named};

named! {
    pub enum MembershipChangeKind {
        AddMember = "add-member",
        AddLearner = "add-learner",
        Promote = "promote",
        RemoveMember = "remove-member",
        ReplaceMember = "replace-member",
        MoveLeader = "move-leader",
    }
}

/// One membership change. The affected members are selected when the change is queued, which may be some time before it
/// is executed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembershipChange {
    /// Adds a voter on a new machine, under the next unused member number.
    Add,
    /// Adds a learner on a new machine, under the next unused member number.
    AddLearner,
    /// Promotes learners to voters.
    Promote(Who),
    /// Removes members permanently.
    Remove(Who),
    /// Erases the disks of members, removes these members, and adds new members with new numbers on the same machines.
    Replace(Who),
    /// Transfers the leadership.
    MoveLeader(Who),
}

impl MembershipChange {
    pub fn kind(&self) -> MembershipChangeKind {
        match self {
            Self::Add => MembershipChangeKind::AddMember,
            Self::AddLearner => MembershipChangeKind::AddLearner,
            Self::Promote(_) => MembershipChangeKind::Promote,
            Self::Remove(_) => MembershipChangeKind::RemoveMember,
            Self::Replace(_) => MembershipChangeKind::ReplaceMember,
            Self::MoveLeader(_) => MembershipChangeKind::MoveLeader,
        }
    }

    /// Whether the change counts as a fault, because it removes members.
    pub fn hurts(&self) -> bool {
        match self {
            Self::Remove(_) | Self::Replace(_) => true,
            Self::Add | Self::AddLearner | Self::Promote(_) | Self::MoveLeader(_) => false,
        }
    }

    /// The maximum number of members that the change adds. Replacing `all` adds as many as there are members.
    pub fn numbers(&self, members: usize) -> usize {
        match self {
            Self::Add | Self::AddLearner => 1,
            Self::Replace(who) => who.count_max(members),
            Self::Promote(_) | Self::Remove(_) | Self::MoveLeader(_) => 0,
        }
    }

    /// Parses everything that follows the name of the step.
    pub(crate) fn parse(
        kind: MembershipChangeKind,
        scope: &Scope<'_>,
        line: &mut Cursor<'_>,
    ) -> Parsed<Self> {
        Ok(match kind {
            MembershipChangeKind::AddMember => Self::Add,
            MembershipChangeKind::AddLearner => Self::AddLearner,
            MembershipChangeKind::Promote => Self::Promote(scope.who(line)?),
            MembershipChangeKind::RemoveMember => Self::Remove(scope.who(line)?),
            MembershipChangeKind::ReplaceMember => Self::Replace(scope.who(line)?),
            MembershipChangeKind::MoveLeader => Self::MoveLeader(scope.who(line)?),
        })
    }
}

impl Display for MembershipChange {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        out.write_str(self.kind().name())?;
        match self {
            Self::Add | Self::AddLearner => Ok(()),
            Self::Promote(who) | Self::Remove(who) | Self::Replace(who) | Self::MoveLeader(who) => {
                write!(out, " {who}")
            }
        }
    }
}
